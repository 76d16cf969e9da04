//! Retries with a request id: answered as the first time, applied once, at any node and after a restart.

use std::time::Duration;

use crate::harness::{Cluster, eventually};

const ID: (&str, &str) = ("torc-request-id", "order-1");

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_repeated_write_is_answered_as_the_first_time_at_any_node_and_after_a_restart() {
    let mut cluster = Cluster::of_three();
    let target = "/v1/kv/default/order?w=3";
    let first = cluster[0].ask("PUT", target, &[ID], b"tea").expect(204);
    assert_eq!(first.header("torc-request-id"), Some("order-1"));
    let repeat = |cluster: &Cluster, node: usize| {
        let answer = cluster[node].ask("PUT", target, &[ID], b"tea").expect(204);
        assert_eq!(answer.context(), first.context(), "at node {node}");
    };
    (0..3).for_each(|node| repeat(&cluster, node));
    // 200 and not 300: it stands there once.
    assert_eq!(cluster[1].get("/v1/kv/default/order?r=3").expect(200).text(), "tea");

    let seen = [("torc-context", first.context())];
    cluster[1].ask("PUT", target, &seen, b"tea, milk").expect(204);
    repeat(&cluster, 2);
    let now = cluster[0].get("/v1/kv/default/order?r=3").expect(200).text();
    assert_eq!(now, "tea, milk", "a late repeat brought back what was overwritten");

    cluster.stop_all();
    cluster.start_all();
    (0..3).for_each(|node| repeat(&cluster, node));
    assert_eq!(
        cluster[2].get("/v1/kv/default/order?r=3").expect(200).text(),
        "tea, milk"
    );
}

pub fn an_id_stands_for_one_value_of_one_key(cluster: &Cluster) {
    cluster[0]
        .ask("PUT", "/v1/kv/default/first?w=3", &[ID], b"tea")
        .expect(204);
    for node in &cluster.nodes {
        let other = node
            .ask("PUT", "/v1/kv/default/first?w=3", &[ID], b"coffee")
            .expect(409)
            .json();
        assert_eq!(
            (&other["error"], &other["outcome"]),
            (&"request_id_reused".into(), &"not_applied".into()),
            "{other}"
        );
    }
    cluster[1]
        .ask("PUT", "/v1/kv/default/second?w=3", &[ID], b"coffee")
        .expect(204);
    assert_eq!(cluster[2].get("/v1/kv/default/first?r=3").expect(200).text(), "tea");
    assert_eq!(cluster[2].get("/v1/kv/default/second?r=3").expect(200).text(), "coffee");
    let nonsense = [("torc-request-id", "no spaces")];
    cluster[0]
        .ask("PUT", "/v1/kv/default/third", &nonsense, b"v")
        .expect(400);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_log_says_whose_slow_request_it_was_and_of_which_key() {
    for top in ["slow_ms = 50\nshards = 1", "slow_ms = 50\nshards = 2"] {
        let cluster = Cluster::of(1, top);
        cluster[0].faults(r#"{"fsync":"slow","fsync_ms":100}"#);
        cluster[0].ask("PUT", "/v1/kv/default/order", &[ID], b"tea").expect(204);
        cluster[0].resp().call("MSET first 1 second 2");
        // Another thread writes the log, so a line may come after its answer.
        eventually("both are logged", Duration::from_secs(10), || {
            cluster[0].log().contains("key=\"fi…(5 bytes)\"")
        });
        let log = cluster[0].log();
        let lines: Vec<&str> = log.lines().filter(|line| line.contains("slow request")).collect();
        let has = |words: &[&str]| lines.iter().any(|line| words.iter().all(|word| line.contains(word)));
        let put = [
            "client=127.0.0.1:",
            "operation=\"put\"",
            "bucket=\"default\"",
            "key=\"or…(5 bytes)\"",
        ];
        assert!(has(&put) && has(&["request_id=\"order-1\""]), "{log}");
        assert!(
            has(&["client=127.0.0.1:", "bucket=\"redis\"", "key=\"fi…(5 bytes)\""]),
            "{log}"
        );
    }
}
