//! Retries, restarts, and what is answered while nodes are away.

use serde_json::{Value, json};

use super::{WAIT, call, increment, of_item, send, verdict, with_orders};
use crate::harness::{Answer, Cluster, Node, eventually};

/// The leader of the tables' bucket and the two other nodes, once all three are healthy.
pub(super) fn roles(cluster: &Cluster) -> [usize; 3] {
    cluster.roles("ddb.")
}

fn attempt(node: &Node, id: &str, header: (&str, &str)) -> Answer {
    let headers = [("amz-sdk-invocation-id", id), header];
    send(node, "UpdateItem", &headers, increment().to_string().as_bytes())
}

fn new_count(answer: Answer) -> Value {
    answer.expect(200).json()["Attributes"]["n"]["N"].take()
}

fn read(node: &Node, is_consistent: bool) -> Answer {
    call(node, "GetItem", &of_item(json!({ "ConsistentRead": is_consistent })))
}

fn count(node: &Node) -> Value {
    let mut found = Value::Null;
    eventually("the item is read", WAIT, || {
        let answer = read(node, true);
        found = answer.json()["Item"]["n"]["N"].take();
        answer.status == 200
    });
    found
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_retry_at_another_node_counts_once_though_the_leader_is_killed_and_all_restart() {
    let mut cluster = with_orders(3, "");
    let [leader, second, third] = roles(&cluster);
    let first = attempt(&cluster[leader], "one", ("amz-sdk-request", "attempt=1; max=3"));
    assert_eq!(new_count(first), "1");
    cluster[leader].kill();
    eventually("the retry is answered", WAIT, || {
        let retry = attempt(&cluster[second], "one", ("amz-sdk-request", "attempt=2; max=3"));
        retry.status < 500 && new_count(retry) == "1"
    });
    assert_eq!(count(&cluster[third]), "1");
    assert_eq!(
        new_count(attempt(&cluster[third], "two", ("amz-sdk-retry", "0/0/"))),
        "2"
    );
    cluster[second].kill();
    cluster[third].kill();
    cluster.start_all();
    assert_eq!(count(&cluster[leader]), "2");
    assert_eq!(
        new_count(attempt(&cluster[leader], "two", ("amz-sdk-retry", "1/20/"))),
        "2"
    );
    assert_eq!(new_count(call(&cluster[leader], "UpdateItem", &increment())), "3");
}

/// The SDK for PHP spells its headers differently, and that for Ruby sends no number or counts from 0. If their
/// attempts are not recognised, each adds 1.
#[test]
fn retries_of_the_sdks_for_php_and_ruby_count_once() {
    let cluster = with_orders(1, "");
    let add = |headers: &[(&str, &str)]| {
        new_count(send(
            &cluster[0],
            "UpdateItem",
            headers,
            increment().to_string().as_bytes(),
        ))
    };
    for retry in ["0/0", "1/25", "2/50"] {
        assert_eq!(add(&[("aws-sdk-invocation-id", "php"), ("aws-sdk-retry", retry)]), "1");
    }
    let ruby = ("user-agent", "aws-sdk-ruby3/3.168.1 ruby/3.1.2");
    for _ in 0..3 {
        assert_eq!(add(&[ruby, ("amz-sdk-invocation-id", "legacy")]), "2");
    }
    for number in ["attempt=0; max=3", "attempt=1; max=3"] {
        let id = ("amz-sdk-invocation-id", "standard");
        assert_eq!(add(&[ruby, id, ("amz-sdk-request", number)]), "3");
    }
    for expected in ["4", "5"] {
        assert_eq!(add(&[("amz-sdk-invocation-id", "of an unknown client")]), expected);
    }
}

#[test]
fn without_retry_once_each_attempt_is_applied() {
    let cluster = with_orders(1, "[dynamodb]\nretry_once = false");
    for number in ["1", "2"] {
        let header = ("amz-sdk-request", &*format!("attempt={number}"));
        assert_eq!(new_count(attempt(&cluster[0], "one", header)), number);
    }
}

/// Kills all but a follower, reads there at once, and says how many calls that has taken.
fn read_alone(cluster: &mut Cluster) -> (usize, u64) {
    let [leader, other, follower] = roles(cluster);
    // A write does not wait for this follower. So writes go on until it is known to have applied the first one.
    let write = || drop(call(&cluster[follower], "UpdateItem", &increment()).expect(200));
    let copy = |node: usize, field: &str| {
        let status = cluster[node].json("/v1/status");
        let mut groups = status["groups"].as_array()?.iter();
        groups.find(|group| group["bucket"] == "ddb.")?["copy"][field].as_u64()
    };
    write();
    let first = copy(leader, "committed");
    let mut writes = 1;
    eventually("the follower has applied a write", WAIT, || {
        let has_applied = copy(follower, "stored") >= first;
        write();
        writes += 1;
        has_applied
    });
    cluster[other].kill();
    cluster[leader].kill();
    let calls = || {
        let metrics = cluster[follower].get("/metrics");
        let failed = metrics.metric("torc_requests_total{operation=\"call\",outcome=\"failed\"}");
        assert_eq!(failed, 0.0, "the client has seen no failure");
        metrics.metric("torc_request_duration_seconds_count{operation=\"call\"}") as u64
    };
    let before = calls();
    let found = read(&cluster[follower], false).expect(200).json()["Item"]["n"]["N"].take();
    let count = found.as_str().and_then(|count| count.parse::<u32>().ok());
    assert!(count.is_some_and(|count| (1..=writes).contains(&count)), "{found}");
    (follower, calls() - before)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn without_a_leader_only_reads_that_may_be_stale_are_answered() {
    let mut cluster = with_orders(3, "");
    let (follower, calls) = read_alone(&mut cluster);
    assert_eq!(calls, 2, "it has asked the leader first");
    let node = &cluster[follower];
    assert_eq!(verdict(&read(node, true)), "503 ServiceUnavailable");
    eventually("a write is known not to be applied", WAIT, || {
        let answer = attempt(node, "late", ("amz-sdk-request", "attempt=2"));
        answer.status == 503 && answer.text().contains("an earlier one may have been")
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn with_stale_reads_a_follower_does_not_ask_the_leader() {
    let (_, calls) = read_alone(&mut with_orders(3, "[dynamodb]\nstale_reads = true"));
    assert_eq!(calls, 1);
}
