//! Etcd buckets in backups, exports and loads.

use serde_json::json;

use super::{ETCD, Gateway, address, all_at, encoded, number, of_nodes, with_ports};
use crate::backups::{Target, assert_has, back_up, moment, refused, run};

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_restore_to_a_moment_goes_on_above_all_revisions_and_makes_watchers_list_again() {
    let target = Target::new();
    let cluster = with_ports(target.cluster(3, ""));
    let mut client = Gateway::at(&cluster[0], "k8s");
    client.put("a", "1");
    client.ask("lease/grant", &json!({"ID": 7, "TTL": 9_000}));
    back_up(&cluster);
    client.ask(
        "kv/put",
        &json!({"key": encoded("b"), "value": encoded("2"), "lease": 7}),
    );
    let then = client.kvs(0);
    let until = moment();
    client.ask("kv/deleterange", &all_at(0));
    let last = client.put("c", "3");
    let mut watcher = Gateway::at(&cluster[1], "k8s").watch(last + 1);

    run(
        &cluster,
        &format!("restore latest --bucket k8s --replace --until {until} --yes"),
    );
    assert_eq!(client.kvs(0), then);
    assert!(number(&watcher.next()["result"]["compact_revision"]) > last);
    assert_has(&watcher.next().to_string(), "replaced by a restore");
    let resumed = Gateway::at(&cluster[1], "k8s").watch(last + 1).next();
    assert!(number(&resumed["result"]["compact_revision"]) > last, "{resumed}");
    assert!(client.put("d", "4") > last);
    client.ask("lease/revoke", &json!({"ID": 7}));
    assert_eq!(client.pairs(0), "a=1 d=4");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_load_copies_keys_with_their_revisions_and_leases() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut source = Gateway::at(&cluster[0], "k8s");
    for lease in [7, 8] {
        source.ask("lease/grant", &json!({"ID": lease, "TTL": 9_000}));
    }
    let put = |number: u32| json!({"request_put": {"key": encoded(&format!("k{number}")), "lease": number % 2 * 7}});
    source.ask("kv/txn", &json!({"success": Vec::from_iter((0..2_500).map(put))}));
    source.put("long", &"x".repeat(1_500_000));
    let last = source.put("k0", "again");
    cluster.make_bucket("copy", ETCD);
    let line = format!("load copy --from etcd://{}", address(node, "k8s"));
    let mut copy = Gateway::at(node, "copy");

    assert_eq!(run(&cluster, &format!("{line} --check"))["records"], 2_501);
    assert_eq!(copy.pairs(0), "");
    let summary = json!({"records": 2_501, "leases": 2, "revision": last, "later_revisions": 0});
    assert_eq!(run(&cluster, &line), summary);
    assert_eq!(copy.kvs(0), source.kvs(0));
    assert_eq!(copy.ask("lease/timetolive", &json!({"ID": 8}))["grantedTTL"], "9000");
    assert!(copy.put("new", "1") > last);
    copy.ask("lease/revoke", &json!({"ID": 7}));
    assert_eq!(copy.kvs(0).len(), 1_252);

    for line in [&line, &format!("{line} --check")] {
        assert_has(
            &refused(&cluster, line),
            "nothing was loaded: the bucket has been written to",
        );
    }
    assert_has(&refused(&cluster, &line.replace("copy", "strong")), "--api etcd");
    let at_http_port = format!("load copy --from etcd://{}", node.http_address());
    assert_has(&refused(&cluster, &at_http_port), "name its port for clients");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_snapshot_that_is_not_read_holds_up_none_of_another_bucket() {
    let cluster = of_nodes(1);
    cluster.make_bucket("copy", ETCD);
    let mut client = Gateway::at(&cluster[0], "k8s");
    (0..24).for_each(|key| _ = client.put(&key.to_string(), &"x".repeat(1_000_000)));
    let mut stalled = client.snapshot();
    let mut other = Gateway::at(&cluster[0], "copy");
    other.put("a", "1");
    other.snapshot();
    // The node would have made way by cutting the first client off.
    (0..80).for_each(|_| assert!(stalled.next()["result"]["blob"].is_string()));
}

#[test]
fn an_export_has_a_snapshot_of_each_etcd_bucket_which_an_import_or_a_load_takes() {
    let cluster = of_nodes(1);
    let mut client = Gateway::at(&cluster[0], "k8s");
    client.ask("lease/grant", &json!({"ID": 7, "TTL": 9_000}));
    client.ask("kv/put", &json!({"key": encoded("leased"), "lease": 7}));
    let last = ["1", "2"].map(|value| client.put("a", value))[1];
    let then = client.kvs(0);
    run(&cluster, "bucket set k8s --history 2h");
    let folder = cluster.dir.path().join("export");
    let file = folder.join("k8s.db");
    let import = format!("import --all {}", folder.display());
    assert_eq!(
        run(&cluster, &format!("export --all {}", folder.display())),
        json!({"records": 2})
    );
    assert_eq!(run(&cluster, &import), json!({"records": 0, "skipped": 2}));

    run(&cluster, "bucket drop k8s --yes");
    assert_eq!(run(&cluster, &import), json!({"records": 2}));
    assert_eq!(cluster[0].json("/v1/buckets/k8s")["history"], 7_200);
    assert_eq!(client.kvs(0), then);
    assert!(client.put("b", "1") > last);
    client.ask("lease/revoke", &json!({"ID": 7}));
    assert_eq!(client.pairs(0), "a=2 b=1");

    cluster.make_bucket("copy", ETCD);
    let whole = std::fs::read(&file).expect("it is there");
    std::fs::write(&file, &whole[..whole.len() - 5_000]).expect("written");
    assert_has(
        &refused(&cluster, &format!("load copy {}", file.display())),
        "cut short",
    );
    run(&cluster, &format!("export k8s -o {}", file.display()));
    assert_has(&refused(&cluster, &import), "of another export");
    let packed = folder.join("k8s.db.gz");
    run(&cluster, &format!("export k8s -o {}", packed.display()));
    run(&cluster, &format!("load copy {}", packed.display()));
    assert_eq!(Gateway::at(&cluster[0], "copy").kvs(0), client.kvs(0));
    assert_has(&refused(&cluster, "bucket set strong --history 2h"), "'api' etcd");
}
