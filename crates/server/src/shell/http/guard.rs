//! What a secured node does with an HTTP request before it reads the body: it asks for TLS, for a user's key, and for
//! the grant (a right such as `write:carts`) that the route needs.

use http::Method;
use http::request::Parts;
use torc_core::access::{Credential, Grant, Identity, Rights};
use torc_frontends::http as frontend;
use torc_frontends::http::{Admitted, Code, Credentials, Problem};
use torc_host::config::Allow;

use crate::shell::clients::Client;
use crate::shell::security::audit::Refusal;
use crate::shell::shared::SharedState;

/// A request that has passed the checks.
pub struct Passed {
    pub who: Identity,
    pub is_audited: bool,
    /// The request is one of the few that need no key. Its connection is closed after the reply, since an
    /// unauthenticated connection would soon be cut off by a timer anyway.
    pub is_last: bool,
}

/// The request as the audit log names it. The query is left out, since it may have a key.
pub fn action(head: &Parts) -> String {
    format!("{} {}", head.method, frontend::path_for_log(head.uri.path()))
}

/// Decides from a request's head who sends it, and whether it may go on.
///
/// # Errors
/// 401 or 403. The refusal is in the audit log.
pub fn check(shared: &SharedState, client: &Client, head: &Parts, target: &str) -> Result<Passed, Problem> {
    let security = &shared.security;
    let unauthenticated = Identity::keyless(Rights::Unauthenticated);
    let refused = |refusal, who: &Identity, problem: Problem| {
        (security.audit).refused(refusal, who, client.address(), &action(head), &problem.message);
        problem
    };
    let is_public = target == "/metrics"
        && matches!(head.method, Method::GET | Method::HEAD)
        && shared.config.allows(Allow::PublicMetrics);
    let lacks_tls = security.lacks_tls(client);
    // A key that has crossed the network in the clear is not even looked at.
    let who = match lacks_tls {
        true => unauthenticated.clone(),
        false => identify(shared, client, head)?,
    };
    let is_unauthenticated = who.rights == Rights::Unauthenticated;
    if is_unauthenticated && is_public {
        return Ok(Passed {
            who: Identity::keyless(Rights::Granted([Grant::Monitor].into())),
            is_audited: false,
            is_last: true,
        });
    }
    let admitted = frontend::admit(&head.method, target, &who.rights).map_err(|problem| match problem.code {
        _ if lacks_tls => {
            let text = "this node takes only TLS from other machines: use https:// on the same port, with the \
                certificate that `torc tls ca` prints. If you have sent a key, replace it";
            refused(
                Refusal::PlainText,
                &unauthenticated,
                Problem::new(Code::TlsRequired, text),
            )
        }
        Code::Unauthenticated => refused(Refusal::NoKey, &who, problem),
        _ => refused(Refusal::Forbidden, &who, problem),
    })?;
    if !is_unauthenticated {
        client.caller.stop_authentication_timer();
    }
    if admitted != Admitted::Probe && !is_public {
        security.record_served(client, &who);
        client.requests.add_one();
    }
    Ok(Passed {
        who,
        is_audited: admitted == Admitted::Audited,
        is_last: is_unauthenticated,
    })
}

fn identify(shared: &SharedState, client: &Client, head: &Parts) -> Result<Identity, Problem> {
    let security = &shared.security;
    let keyless = client.caller.identity();
    if matches!(keyless.credential, Credential::Account(_)) {
        return Ok(Identity::clone(&keyless));
    }
    let credentials = frontend::credentials(&head.headers).inspect_err(|problem| {
        (security.audit).refused(
            Refusal::WrongKey,
            &keyless,
            client.address(),
            &action(head),
            &problem.message,
        );
    })?;
    let Some(Credentials { user, key }) = credentials else {
        return Ok(Identity::clone(&keyless));
    };
    let user = user.as_ref().map(|user| user.expose());
    security.authenticate(client, user, key.expose(), || action(head)).ok_or_else(|| {
        let text = "the key is wrong: it is unknown or revoked, or belongs to another user than the one named; `torc \
            user key add` makes a new one";
        Problem::new(Code::Unauthenticated, text)
    })
}
