//! What a restore of everything leaves out, and users that are restored later.

use std::process::Output;

use torc_core::access::USERS_MAX;

use super::*;
use crate::harness::{TOKEN, write_secret};

fn secured(target: &Target) -> Cluster {
    let key = target.0.path().join("key");
    write_secret(&key, TOKEN);
    Cluster::secured(&Settings {
        nodes: 1,
        top: &target.settings(&format!("backup.key_file = {key:?}")),
        ..Settings::default()
    })
}

fn as_root(cluster: &Cluster, line: &str) -> Output {
    let words = Vec::from_iter(line.split(' '));
    cluster.torc_as(cluster[0].key.as_ref().expect("a key"), &words)
}

/// The ID of a backup with the users `root` and `shop`, and the key of `shop`.
fn backup_with_shop(target: &Target) -> (String, String) {
    let old = secured(target);
    let shop = old.create_user("shop", &["write:strong"]);
    let job = done(&as_root(&old, "--json backup now"));
    (id_of(&serde_json::from_str(&job).expect("JSON")), shop)
}

/// The users were left out without a word, and came back only with a second restore of the buckets.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_restore_of_all_says_what_it_leaves_out_and_users_return_later_alone() {
    let target = Target::new();
    let (id, shop) = backup_with_shop(&target);
    let new = secured(&target);
    new.make_bucket("later", "{}");
    for flag in ["", " --json"] {
        let told = done(&as_root(&new, &format!("restore {id} --all --replace --yes{flag}")));
        assert_has(&told, &format!("1 of the backup's users; `torc restore {id} --users`"));
        assert_has(&told, "stay as they are: later.");
    }
    new[0].ask("PUT", "/v1/kv/strong/since", &[], b"1").expect(204);
    let unclear = as_root(&new, &format!("restore {id} --users --replace --yes"));
    assert_has(&err(&unclear), "--all");
    let unclear = json!({"backup": id, "users": true, "replace": true});
    new[0].at_socket("POST", "/v1/restore", &unclear).expect(400);
    new[0].ask_as(&shop, "GET", "/v1/kv/strong/since", b"").expect(401);

    let told = done(&as_root(&new, &format!("restore {id} --users --yes")));
    assert_has(&told, "not the backup's: root.");
    new[0].ask_as(&shop, "GET", "/v1/kv/strong/since", b"").expect(200);
}

/// The limit was met only after the buckets had been replaced.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn users_beyond_the_limit_are_refused_before_a_bucket_is_replaced() {
    let target = Target::new();
    let (id, _) = backup_with_shop(&target);
    let new = secured(&target);
    for number in 1..USERS_MAX {
        let user = json!({"name": format!("u{number}"), "grants": ["monitor"]});
        new[0].at_socket("POST", "/v1/users", &user).expect(201);
    }
    new[0].ask("PUT", "/v1/kv/strong/since", &[], b"1").expect(204);
    let refusal = as_root(&new, &format!("restore {id} --all --replace --users --yes"));
    assert_has(&err(&refusal), "can have 1024");
    new[0].get("/v1/kv/strong/since").expect(200);
}
