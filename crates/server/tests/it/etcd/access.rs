//! Users and grants at the etcd ports of a secured cluster. `cargo xtask etcd kubernetes` shows a client certificate.

use serde_json::json;

use super::{Gateway, all_at, putting, with_ports};
use crate::backups::assert_has;
use crate::harness::{Cluster, Settings};

fn logged_in(cluster: &Cluster, name: &str, key: &str) -> Gateway {
    let mut client = Gateway::at(&cluster[0], "k8s");
    let response = client.ask("auth/authenticate", &json!({"name": name, "password": key}));
    client.token = response["token"].as_str().map(str::to_owned);
    client
}

#[test]
fn a_password_is_a_users_key_and_its_grants_hold_until_they_are_revoked() {
    let cluster = with_ports(Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    }));
    let users = [("writer", "write:k8s"), ("reader", "read:k8s"), ("other", "write:copy")];
    let [writers, readers, others] = users.map(|(name, grant)| cluster.create_user(name, &[grant]));
    let stranger = || Gateway::at(&cluster[0], "k8s");
    assert_has(&stranger().refusal("kv/range", &all_at(0)), "user name is empty");
    let wrong = json!({"name": "writer", "password": readers});
    assert_has(
        &stranger().refusal("auth/authenticate", &wrong),
        "authentication failed",
    );
    assert_has(
        &logged_in(&cluster, "other", &others).refusal("kv/range", &all_at(0)),
        "permission denied",
    );

    let mut writer = logged_in(&cluster, "writer", &writers);
    let mut reader = logged_in(&cluster, "reader", &readers);
    let revision = writer.put("a", "1");
    let hidden_write = json!({"failure": [{"request_put": putting("a", "2")}]});
    for (path, request) in [
        ("kv/put", putting("a", "2")),
        ("kv/txn", hidden_write),
        ("kv/compaction", json!({ "revision": revision })),
        ("lease/grant", json!({"TTL": 5})),
    ] {
        assert_has(&reader.refusal(path, &request), "permission denied");
    }
    assert_eq!(reader.pairs(0), "a=1");

    logged_in(&cluster, "reader", &readers).snapshot();
    let is_audited = || cluster[0].log().contains("etcd Snapshot in k8s");
    crate::harness::eventually("it is logged", std::time::Duration::from_secs(30), is_audited);

    let mut watcher = reader.watch(revision);
    assert_eq!(watcher.events(1), "a=1");
    assert!(cluster[0].ask("DELETE", "/v1/users/reader", &[], b"").status < 300);
    writer.put("a", "secret");
    assert_eq!(watcher.next()["error"]["message"], "etcdserver: invalid auth token");
}
