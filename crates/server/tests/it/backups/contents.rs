//! What a backup holds, and what a restore makes of it.

use std::process::Command;

use serde_json::json;

use super::*;
use crate::harness::{TORC, write_secret};

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn three_nodes_are_restored_into_five_and_into_one_with_other_partitions() {
    let target = Target::new();
    let old = target.cluster(3, "");
    old.make_bucket("carts", r#"{"n":2,"ttl":86400}"#);
    for value in ["tea", "milk"] {
        old[0]
            .ask("PUT", "/v1/kv/carts/7?sort=a&w=all", &[], value.as_bytes())
            .expect(204);
    }
    fill(&old[0], 0..1_500, 0);
    for line in ["HSET h f 1 g 2", "SET lasting 1 EX 86400", "SET brief 1 PX 1"] {
        [0, 1]
            .iter()
            .for_each(|database| drop(old[1].database(*database).call(line)));
    }
    for line in ["RPUSH l a b", "ZADD z 1 a", "XADD x 1-1 f v", "XGROUP CREATE x g 0"] {
        old[1].database(1).call(line);
    }
    old[2].database(5).insist(&[b"SET", b"fifth", b"5"]);
    assert_eq!(
        old[0].database(1).call("CONFIG SET notify-keyspace-events Kx"),
        Reply::ok()
    );
    create_orders(&old[0]);
    put_order(&old[0], "a");
    let context = old[0].get("/v1/kv/carts/7?sort=a").expect(300).context().to_owned();
    let token = old[0].database(1).call("TORC.LOCK lock 1 me").text();
    let id = back_up(&old);
    let buckets = ["carts", "redis", "strong", "db.5", "ddb.Orders"];
    let before = buckets.map(|bucket| exported(&old, bucket));
    assert_eq!(before.each_ref().map(BTreeSet::len), [1, 1_504, 1_505, 1, 1]);
    drop(old);

    for (nodes, partitions) in [(5, 32), (1, 8)] {
        let new = target.cluster(nodes, &format!("partitions = {partitions}"));
        assert_has(
            &refused(&new, "restore latest --all --replace --yes"),
            "this cluster has no verified backup",
        );
        assert_has(&refused(&new, &format!("restore {id} --all --yes")), "add --replace");
        assert_has(
            &refused(&new, &format!("restore {id} --all --replace")),
            "nothing was changed",
        );
        run(&new, &format!("restore {id} --all --replace --yes"));
        buckets
            .iter()
            .zip(&before)
            .for_each(|(bucket, before)| assert_same(&exported(&new, bucket), before));
        let node = &new[usize::from(nodes) - 1];
        let mut strong = new[0].database(1);
        assert_eq!(
            (orders(node, "Orders"), node.database(5).call("GET fifth").text()),
            (vec!["a".into()], "5".into())
        );
        assert_eq!(node.json("/v1/buckets/carts")["ttl"], 86_400);
        assert_has(&strong.call("CONFIG GET notify-keyspace-events").text(), "xK");
        assert!(matches!(strong.call("TTL lasting"), Reply::Integer(86_000..=86_400)));
        assert_eq!(strong.call("DBSIZE"), Reply::Integer(1_505));
        let later = strong.call("TORC.LOCK lock 1 me").text();
        assert!(later.parse::<u64>().expect("a token") > token.parse().expect("a token"));
        let stale = node.ask("PUT", "/v1/kv/carts/7?sort=a", &[("torc-context", &context)], b"x");
        assert_eq!(stale.expect(400).json()["error"], "bad_context");
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_later_backup_holds_what_has_changed_and_nothing_deleted_returns() {
    let target = Target::new();
    let cluster = target.cluster(3, "");
    fill(&cluster[0], 0..10_000, 0);
    let first = back_up(&cluster);
    fill(&cluster[0], (0..10_000).step_by(100), 1);
    for database in [0, 1] {
        assert_eq!(cluster[0].database(database).call("DEL k1 k2"), Reply::Integer(2));
    }
    cluster
        .nodes
        .iter()
        .for_each(|node| node.faults(r#"{"reap_age_ms":1000}"#));
    eventually("the tombstones are collected", SOON, || {
        cluster
            .nodes
            .iter()
            .for_each(|node| node.admin("reaping", r#"{"run_now":true}"#));
        cluster[0].get("/v1/records/redis/k1").status == 404
    });
    let second = back_up(&cluster);
    let [later, full] = listed(&cluster).try_into().expect("two");
    let bytes = |backup: &Value| backup["content"]["bytes"].as_u64().expect("a size");
    assert!(
        later["content"]["base"] == first && bytes(&later) * 20 < bytes(&full),
        "{later} {full}"
    );
    let changed = ["redis", "strong"].map(|bucket| (bucket, exported(&cluster, bucket)));

    for database in [0, 1] {
        assert_eq!(cluster[0].database(database).call("FLUSHDB"), Reply::ok());
    }
    fill(&cluster[0], [5], 2);
    back_up(&cluster);
    for (bucket, before) in changed {
        run(
            &cluster,
            &format!("restore {second} --bucket {bucket} --as old-{bucket} --yes"),
        );
        assert_same(&exported(&cluster, &format!("old-{bucket}")), &before);
        run(
            &cluster,
            &format!("restore latest --bucket {bucket} --as new-{bucket} --yes"),
        );
        assert_eq!(done(&torc(&cluster, &format!("list new-{bucket}"))), "k5\n");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn users_return_only_from_an_encrypted_backup_and_only_if_asked_for() {
    let target = Target::new();
    let keys = Target::new();
    write_secret(&keys.0.path().join("key"), "0123456789abcdef0123");
    let top = target.settings(&format!("backup.key_file = {:?}", keys.0.path().join("key")));
    let secured = || {
        Cluster::secured(&Settings {
            nodes: 1,
            top: &top,
            ..Settings::default()
        })
    };
    let job = |cluster: &Cluster, path: &str, body: Value| {
        cluster[0].at_socket("POST", path, &body).expect(202);
        let mut job = Value::Null;
        eventually("the job ends", SOON, || {
            job = cluster[0].json("/v1/backup")["jobs"][0].take();
            assert_ne!(job["state"], "failed", "{job}");
            job["state"] == "done"
        });
        id_of(&job)
    };
    let old = secured();
    let shop = old.create_user("shop", &["write:strong", "monitor"]);
    old[0].ask_as(&shop, "PUT", "/v1/kv/strong/visible", b"1").expect(204);
    old[0].ask_as(&shop, "POST", "/v1/backup", b"").expect(403);
    let id = job(&old, "/v1/backup", json!({}));
    for file in target.files("") {
        let text = String::from_utf8_lossy(&std::fs::read(file).expect("a file")).into_owned();
        assert!(!text.contains("visible") && !text.contains("strong"));
    }

    let new = secured();
    let mut request = json!({ "backup": id, "all": true, "replace": true });
    job(&new, "/v1/restore", request.clone());
    new[0].ask_as(&shop, "GET", "/v1/kv/strong/visible", b"").expect(401);
    request["users"] = true.into();
    assert_eq!(
        new[0].at_socket("POST", "/v1/restore/plan", &request).json()["users"],
        json!(["shop"])
    );
    job(&new, "/v1/restore", request);
    new[0].ask_as(&shop, "GET", "/v1/kv/strong/visible", b"").expect(200);
    new[0]
        .ask_as(old[0].key.as_deref().expect("a key"), "GET", "/v1/buckets", b"")
        .expect(401);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_drill_of_the_manual_passes_only_with_the_right_values() {
    let page = include_str!("../../../../../docs/operations/backup.md");
    let drill = page
        .split("## A drill")
        .nth(1)
        .and_then(|rest| rest.split("```sh\n").nth(1)?.split("```").next());
    let target = Target::new();
    let cluster = target.cluster(3, "");
    let folder = Path::new(TORC).parent().expect("a folder").display();
    let paste = |lines: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", lines]).env("TORC_ADDR", cluster[0].http_address());
        (shell.env("PATH", format!("{folder}:/usr/bin:/bin")).output()).expect("sh starts")
    };
    let drill = drill.expect("a block");
    assert_has(&done(&paste(drill)), "The drill has passed.");
    let wrong = paste(&drill.replace("answer 42", "answer 41"));
    assert!(!String::from_utf8_lossy(&wrong.stdout).contains("has passed"));
}
