//! The Redis commands of a merging bucket.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Cluster, Reply, Settings, done, eventually, torc};

/// Three nodes whose database 2 is the merging bucket `votes`.
pub(super) fn with_votes() -> Cluster {
    let cluster = Cluster::start(&Settings {
        buckets: &[("votes", r#"{"conflict":"merge"}"#)],
        ..Settings::default()
    });
    done(&torc(&cluster, &["cluster", "set-database", "2", "votes"]));
    for node in &cluster.nodes {
        eventually("the node knows the database", Duration::from_secs(30), || {
            node.database(2).call("SPOP s").text().contains("'votes'")
        });
    }
    cluster
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn pipelines_at_all_nodes_count_exactly_and_the_counts_outlast_a_crash() {
    const EACH: i64 = 300;
    let mut cluster = with_votes();
    let replies_to = |line: &dyn Fn(i64) -> String| {
        let mut clients = Vec::from_iter(cluster.nodes.iter().map(|node| node.database(2)));
        for client in &mut clients {
            let lines = String::from_iter((0..EACH).map(line));
            client.send_raw(lines.as_bytes()).expect("it is sent");
        }
        let mut numbers = Vec::new();
        for client in &mut clients {
            numbers.extend((0..EACH).map(|_| match client.reply().expect("a reply") {
                Reply::Integer(number) => number,
                other => panic!("{other:?}"),
            }));
        }
        numbers.sort_unstable();
        numbers
    };
    for line in ["INCR n\r\n", "HINCRBY h f 1\r\n"] {
        assert_eq!(replies_to(&|_| line.into()), Vec::from_iter(1..=3 * EACH));
    }
    let added = replies_to(&|member| format!("SADD s {member}\r\n"));
    assert_eq!(added.iter().sum::<i64>(), EACH);

    cluster.kill_all();
    cluster.start_all();
    let mut client = cluster[1].database(2);
    eventually("all is there", Duration::from_secs(30), || {
        ["GET n", "HGET h f", "SCARD s"].map(|line| client.call(line).text()) == ["900", "900", "300"]
    });
    assert_eq!(client.call("INCR n"), Reply::Integer(901));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn http_runs_counters_and_sets_in_a_merging_bucket_only() {
    let cluster = with_votes();
    let commands = json!({"commands": [["INCRBY", "n", 2], ["SADD", "s", "a", "b"], ["SMEMBERS", "s"], ["SPOP", "s"]]});
    let replies_of = |bucket: &str| {
        let target = format!("/v1/redis/{bucket}");
        let headers = [("Content-Type", "application/json")];
        let answer = cluster[0].ask("POST", &target, &headers, commands.to_string().as_bytes());
        let answer: Value = serde_json::from_str(&answer.text()).expect("JSON");
        answer["replies"].as_array().expect("replies").clone()
    };
    let merged = replies_of("votes");
    assert_eq!(merged[..3], [json!(2), json!(2), json!(["a", "b"])]);
    assert!(merged[3].to_string().contains("WRONGMODE"), "{merged:?}");
    for reply in &replies_of("redis")[..3] {
        assert!(reply.to_string().contains("--conflict merge"), "{reply}");
    }
}
