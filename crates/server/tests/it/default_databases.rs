//! Database 0 without the setting `redis`: consistent in a new cluster, and unchanged in an existing one.

use crate::harness::{Cluster, Reply, Settings};

fn one_node() -> Settings<'static> {
    Settings {
        nodes: 1,
        ..Settings::default()
    }
}

#[test]
fn database_0_of_a_new_cluster_has_counters_locks_queues_and_scripts() {
    let cluster = Cluster::with_default_databases(&one_node());
    let mut redis = cluster[0].resp();
    redis.insist(&[b"SET", b"n", b"41"]);
    assert_eq!(redis.call("INCR n"), Reply::Integer(42));
    assert_eq!(redis.call("SET lock a NX"), Reply::ok());
    assert_eq!(redis.call("SET lock b NX").text(), "nil");
    assert_eq!(redis.call("LPUSH jobs a"), Reply::Integer(1));
    assert_eq!(
        redis.call("EVAL return(redis.call('INCR',KEYS[1])) 1 n"),
        Reply::Integer(43)
    );
    assert_eq!(cluster[0].json("/v1/buckets/default")["conflict"], "siblings");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_existing_cluster_keeps_its_available_database_0_and_no_node_warns() {
    let mut cluster = Cluster::start(&Settings {
        top: r#"buckets = [{ name = "redis", value_bytes_max = 9000 }, { name = "strong", n = 3 }]"#,
        ..one_node()
    });
    assert_eq!(cluster[0].resp().call("SET k kept"), Reply::ok());
    cluster.stop_all();
    cluster.add();
    cluster.nodes.iter().for_each(|node| node.set("redis", ""));
    cluster.start_all();
    for node in &cluster.nodes {
        assert_eq!(node.json("/v1/buckets/redis")["mode"], "available");
        assert_eq!(node.resp().call("GET k"), Reply::bulk("kept"));
        let log = node.log();
        assert!(!log.contains("is ignored") && !log.contains("[[buckets]]"), "{log}");
    }
}
