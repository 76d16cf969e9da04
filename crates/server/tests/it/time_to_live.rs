//! Time to live: fixed once, told to readers, over for all nodes at once, and not undone by a restart.

use std::time::Duration;

use crate::harness::{Cluster, Node, Reply, Settings, eventually};

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_value_is_gone_at_every_node_once_its_time_is_over_and_stays_gone() {
    let mut cluster = Cluster::of_three();
    for bucket in ["default", "redis"] {
        let target = format!("/v1/kv/{bucket}/short");
        cluster[0]
            .ask("PUT", &format!("{target}?w=3&ttl=4"), &[], b"v")
            .expect(204);
        let mut expiries: Vec<String> = cluster
            .nodes
            .iter()
            .map(|node| {
                let answer = node.get(&target).expect(200);
                answer.header("torc-expires").expect("Torc-Expires").to_owned()
            })
            .collect();
        expiries.dedup();
        assert_eq!(expiries.len(), 1, "one expiry, fixed once: {expiries:?}");
        for node in &cluster.nodes {
            eventually("the value is gone", Duration::from_secs(15), || {
                node.get(&target).status == 404
            });
        }
        assert!(
            cluster[1].get(&target).header("torc-context").is_some(),
            "an expired value is a tombstone and has a context"
        );
    }
    cluster[0]
        .ask("PUT", "/v1/kv/default/long?w=3&ttl=600", &[], b"v")
        .expect(204);
    let before = cluster[0].get("/v1/kv/default/long").expect(200);
    cluster.stop_all();
    cluster.start_all();
    for bucket in ["default", "redis"] {
        cluster[2]
            .get(&format!("/v1/kv/{bucket}/short?r=3&strict=true"))
            .expect(404);
    }
    let after = cluster[1].get("/v1/kv/default/long").expect(200);
    assert_eq!(after.header("torc-expires"), before.header("torc-expires"));
}

/// If the node let others stamp but counted times to live from its own clock, values would expire before they are
/// acknowledged.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_whose_clock_is_an_hour_behind_counts_from_its_peers_time() {
    let mut cluster = Cluster::configure(&Settings::default());
    let file = std::fs::read_to_string(&cluster[1].config).expect("its configuration");
    std::fs::write(&cluster[1].config, file + "[clock]\noffset_ms = -3600000\n").expect("its configuration");
    cluster.nodes.iter_mut().for_each(Node::start);
    for at in [0, 2] {
        cluster[at].await_ready();
    }
    eventually("n2 knows of its clock", Duration::from_secs(20), || {
        cluster[1].get("/readyz").text().contains("clock")
    });
    // Two connections, since the node has two threads.
    for mut client in [cluster[1].resp(), cluster[1].resp()] {
        eventually("n2 passes writes on", Duration::from_secs(20), || {
            client.call("SET set v EX 600") == Reply::ok()
        });
        assert_eq!(client.call("SET expire v"), Reply::ok());
        assert_eq!(client.call("EXPIRE expire 600"), Reply::Integer(1));
        cluster[1]
            .ask("PUT", "/v1/kv/redis/http?ttl=600", &[], b"v")
            .expect(204);
        for key in ["set", "expire", "http"] {
            for left in [&mut cluster[0].resp(), &mut client].map(|at| at.call(&format!("TTL {key}"))) {
                assert!(matches!(left, Reply::Integer(570..=600)), "{key}: {left:?}");
            }
        }
    }
}

#[test]
fn every_new_key_gets_the_ttl_of_a_new_bucket() {
    let cluster = Cluster::start(&Settings {
        tables: "[[buckets]]\nname = \"listed\"\nconflict = \"lww\"\nttl_seconds = 1000\n",
        buckets: &[
            ("values", r#"{"conflict":"merge","ttl":1000,"ttl_for":"values"}"#),
            ("merge", r#"{"conflict":"merge","ttl":1000}"#),
            ("lww", r#"{"conflict":"lww","ttl":1000}"#),
            ("consistent", r#"{"mode":"consistent","ttl":1000,"ttl_for":"all"}"#),
        ],
        ..Settings::default()
    });
    let writes = [
        "HSET k f 1",
        "HSET k f 1 g 2",
        "APPEND k 1",
        "SETRANGE k 1 1",
        "SET k 1 KEEPTTL",
        "HINCRBY k f 1",
        "SADD k 1",
    ];
    for (bucket, writes, first_ttl) in [
        ("values", &writes[..], -1..=-1),
        ("merge", &writes[..], 900..=1_000),
        ("lww", &writes[..5], 900..=1_000),
        ("listed", &writes[..5], 900..=1_000),
        ("consistent", &writes[..], 900..=1_000),
    ] {
        let mut client = cluster[0].database(0);
        assert_eq!(client.call(&format!("TORC.USE {bucket}")).text(), "OK");
        let mut ttl_after = |lines: &[&str]| {
            for line in lines {
                assert!(!matches!(client.call(line), Reply::Error(_)), "{bucket}: {line}");
            }
            match client.call("TTL k") {
                Reply::Integer(seconds) => seconds,
                other => panic!("{other:?}"),
            }
        };
        for write in writes {
            let ttl = ttl_after(&["DEL k", write]);
            assert!(first_ttl.contains(&ttl), "{bucket}: {write} gave {ttl}");
            let ttl = ttl_after(&["EXPIRE k 500", write]);
            assert!((400..=500).contains(&ttl), "{bucket}: {write} changed the ttl to {ttl}");
            assert_eq!(ttl_after(&["PERSIST k", write]), -1, "{bucket}: {write}");
        }
    }
}
