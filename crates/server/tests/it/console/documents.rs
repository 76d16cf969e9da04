//! The routes behind the console, and the verdict of `torc status`.

use serde_json::{Value, json};

use super::{WAIT, small};
use crate::harness::{Cluster, Node, Settings, done, eventually, on_a_terminal, torc};

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn total(stats: &Value, field: &str) -> u64 {
    list(&stats["samples"])
        .iter()
        .filter_map(|sample| sample[field].as_u64())
        .sum()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_samples_of_another_node_count_each_of_its_requests_once() {
    let mut cluster = Cluster::start(&small(3));
    for _ in 0..20 {
        cluster[1].ask("PUT", "/v1/kv/redis/k", &[], b"v").expect(204);
    }
    cluster[1].get("/v1/inspect/redis/k").expect(200);
    cluster[2].kill();
    eventually("the link is down", WAIT, || {
        cluster[1].json("/v1/status")["queues"]["peers"]
            .to_string()
            .contains("\"up\":false")
    });
    cluster[1].get("/v1/kv/redis/k?r=3&strict=true").expect(503);
    let stats = || cluster[0].json("/v1/stats?node=n2");
    eventually("the samples are taken", WAIT, || {
        total(&stats(), "requests") >= 21 && list(&stats()["samples"]).len() > 2
    });
    let all = stats();
    assert_eq!(
        (total(&all, "requests"), total(&all, "failed"), &all["name"]),
        (21, 1, &json!("n2"))
    );
    let timed = list(&all["samples"]).iter().flat_map(|sample| list(&sample["latency"]));
    assert_eq!(timed.filter_map(Value::as_u64).sum::<u64>(), 21);
    assert_eq!(total(&cluster[0].json("/v1/stats"), "requests"), 0);
    assert_eq!(
        list(&cluster[0].json("/v1/stats?samples=2&node=n2")["samples"]).len(),
        2
    );
    cluster[0].get("/v1/stats?node=n3").expect(503);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_last_slow_requests_name_only_keys_that_the_user_may_read() {
    let cluster = Cluster::secured(&Settings {
        top: "partitions = 16\nslow_ms = 5",
        ..small(1)
    });
    let node = &cluster[0];
    let key = cluster.create_user("ana", &["monitor", "read:strong"]);
    node.faults(r#"{"fsync":"slow","fsync_ms":6}"#);
    for _ in 0..130 {
        node.ask("PUT", "/v1/kv/redis/secret", &[], b"v").expect(204);
    }
    node.ask("PUT", "/v1/kv/strong/a%20b", &[], b"v").expect(204);
    let named = |slow: &Value| {
        [0, 1].map(|at| [&slow["requests"][at]["bucket"], &slow["requests"][at]["key"]].map(Value::clone))
    };
    let all = node.json("/v1/slow");
    assert_eq!(json!(named(&all)), json!([["strong", "a%20b"], ["redis", "secret"]]));
    assert_eq!(list(&all["requests"]).len(), 128);
    assert!(all["requests"][0]["took_ms"].as_u64() >= Some(5), "{all}");
    let own = node.ask_as(&key, "GET", "/v1/slow?node=n1", b"").expect(200).json();
    assert_eq!(json!(named(&own)), json!([["strong", "a%20b"], ["redis", null]]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_partitions_are_where_the_ring_says_and_show_their_moves() {
    let mut cluster = Cluster::start(&small(3));
    done(&torc(&cluster, &["cluster", "wait"]));
    for (bucket, query, count) in [("default", "", 64), ("strong", "?bucket=strong", 1)] {
        let all = cluster[0].json(&format!("/v1/partitions{query}"));
        let of_key = cluster[0].json(&format!("/v1/ring?bucket={bucket}&key=cart"));
        let row = json!({ "partition": of_key["partition"], "homes": of_key["homes"] });
        assert!(
            list(&all["partitions"]).len() == count && list(&all["partitions"]).contains(&row),
            "{all}"
        );
    }
    cluster[0].get("/v1/partitions?bucket=nope").expect(404);
    cluster.add().start();
    cluster[3].await_ready();
    done(&torc(&cluster, &["cluster", "wait"]));
    cluster
        .nodes
        .iter()
        .for_each(|node| node.admin("transfers", r#"{"paused":true}"#));
    cluster[0]
        .ask("POST", "/v1/cluster/changes", &[], br#"{"leave":["n4"]}"#)
        .expect(200);
    eventually("the moves are shown", WAIT, || {
        let all = cluster[0].json("/v1/partitions");
        let mut moves = list(&all["partitions"]).iter().map(|row| &row["moves"][0]);
        moves.any(|first| first["gives"] == "n4" && first["stage"] == "copying")
    });
}

fn status_on_a_terminal(node: &Node, flags: &[&str]) -> String {
    on_a_terminal(&[&["status", "--addr", &node.http_address()], flags].concat())
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_terminal_gets_a_verdict_and_a_pipe_every_value() {
    let mut cluster = Cluster::start(&small(3));
    eventually("all is well", WAIT, || {
        status_on_a_terminal(&cluster[0], &[]).starts_with("n1 is healthy.\n")
    });
    assert!(status_on_a_terminal(&cluster[0], &[]).lines().count() < 12);
    let verbose = status_on_a_terminal(&cluster[0], &["--verbose"]);
    assert!(
        verbose.starts_with("n1 ") && verbose.contains("\nstore.cache.hits "),
        "{verbose}"
    );
    let piped = done(&torc(&cluster, &["status"]));
    assert!(piped.lines().count() > 80 && !piped.contains("healthy"), "{piped}");
    cluster[1].faults(r#"{"cut":["n1"]}"#);
    eventually("a peer that only others hear is told of", WAIT, || {
        status_on_a_terminal(&cluster[0], &[]).contains("- node 'n2' does not answer this one")
    });
    (1..3).for_each(|at| cluster[at].kill());
    eventually("the loss is told", WAIT, || {
        let told = status_on_a_terminal(&cluster[0], &[]);
        let wanted = [
            "n1 needs attention:",
            "- no connection to node 'n3'",
            "- no majority",
            "0 of 2 in reach",
        ];
        wanted.iter().all(|words| told.contains(words))
    });
}
