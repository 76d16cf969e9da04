//! JSON schemas of the bodies about users and certificate authorities.

use serde_json::Value;

use crate::http::openapi::schemas::{list, object, text, truth, whole};

/// The schemas by name.
pub(super) fn all() -> Vec<(&'static str, Value)> {
    let texts = || list(&text());
    let key = object(&[("id", text()), ("created", text())], &[]);
    let user = object(&[("name", text()), ("grants", texts()), ("keys", list(&key))], &[]);
    let member = object(&[("name", text()), ("address", text())], &[("obstacle", text())]);
    let lacking = [
        ("host", text()),
        ("tls", truth()),
        ("connections", whole()),
        ("idle_seconds", whole()),
    ];
    let node = [
        ("node", text()),
        ("secured", truth()),
        ("cluster_secured", truth()),
        ("allow", texts()),
        ("tokens", texts()),
        ("own_certificate", truth()),
        ("lacking", list(&object(&lacking, &[("user", text())]))),
    ];
    let expiries = [
        ("peer_certificate_expires", text()),
        ("client_certificate_expires", text()),
    ];
    vec![
        ("Users", object(&[("users", list(&user))], &[])),
        (
            "NewUser",
            object(&[("name", text())], &[("grants", texts()), ("key", text())]),
        ),
        ("NewKey", object(&[], &[("key", text())])),
        ("GrantChange", object(&[], &[("add", texts()), ("remove", texts())])),
        (
            "UserChanged",
            object(
                &[("unaware", texts())],
                &[("user", user), ("key_id", text()), ("key", text())],
            ),
        ),
        ("Rotation", object(&[], &[("finish", truth())])),
        (
            "Rotated",
            object(&[("authorities", whole()), ("unaware", texts())], &[]),
        ),
        ("SecureRequest", object(&[], &[("epoch", whole())])),
        (
            "SecurePlan",
            object(&[("epoch", whole()), ("members", list(&member))], &[]),
        ),
        ("NodeSecurity", object(&node, &expiries)),
    ]
}
