//! Retries, restarts, and what is answered while nodes are away.

use serde_json::{Value, json};

use super::{WAIT, call, increment, of_item, send, verdict, with_orders};
use crate::harness::{Answer, Cluster, Node, done, eventually, torc};

/// The pool's leader and the two other nodes, once all three are sound.
pub(super) fn roles(cluster: &Cluster) -> [usize; 3] {
    done(&torc(cluster, &["cluster", "wait", "--timeout", "40"]));
    let status = cluster[0].json("/v1/status");
    let mut groups = status["groups"].as_array().expect("groups").iter();
    let pool = groups.find(|group| group["bucket"] == "ddb.").expect("the pool");
    let leader = cluster.nodes.iter().position(|node| pool["leader"] == node.name);
    [0, 1, 2].map(|at| (leader.expect("a leader") + at) % 3)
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

fn count(node: &Node, is_consistent: bool) -> Value {
    let mut found = Value::Null;
    eventually("the item is read", WAIT, || {
        let answer = read(node, is_consistent);
        found = answer.json()["Item"]["n"]["N"].take();
        answer.status == 200
    });
    found
}

#[test]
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
    assert_eq!(count(&cluster[third], true), "1");
    assert_eq!(
        new_count(attempt(&cluster[third], "two", ("amz-sdk-retry", "0/0/"))),
        "2"
    );
    cluster[second].kill();
    cluster[third].kill();
    cluster.start_all();
    assert_eq!(count(&cluster[leader], true), "2");
    assert_eq!(
        new_count(attempt(&cluster[leader], "two", ("amz-sdk-retry", "1/20/"))),
        "2"
    );
    assert_eq!(new_count(call(&cluster[leader], "UpdateItem", &increment())), "3");
}

#[test]
fn without_retry_once_each_attempt_is_applied() {
    let cluster = with_orders(1, "[dynamodb]\nretry_once = false");
    for number in ["1", "2"] {
        let header = ("amz-sdk-request", &*format!("attempt={number}"));
        assert_eq!(new_count(attempt(&cluster[0], "one", header)), number);
    }
}

#[test]
fn a_node_without_a_majority_answers_only_reads_that_may_be_stale() {
    let mut cluster = with_orders(3, "[dynamodb]\nstale_reads = true");
    let [leader, eager, patient] = roles(&cluster);
    call(&cluster[leader], "UpdateItem", &increment()).expect(200);
    eventually("a follower has it", WAIT, || count(&cluster[eager], false) == "1");
    eventually("so has the other", WAIT, || count(&cluster[patient], false) == "1");
    let failed_calls = |node: &Node| {
        let metrics = node.get("/metrics").text();
        !metrics.contains("torc_requests_total{operation=\"call\",outcome=\"failed\"} 0\n")
    };
    cluster[patient].stop();
    cluster[patient].variables = vec![("TORC_DYNAMODB_STALE_READS", "false".into())];
    cluster[leader].kill();
    assert_eq!(count(&cluster[eager], false), "1");
    assert!(!failed_calls(&cluster[eager]), "it has not waited for the leader");

    cluster[patient].start();
    cluster[patient].await_ready();
    assert_eq!(count(&cluster[patient], true), "1");
    cluster[eager].kill();
    let node = &cluster[patient];
    assert_eq!(verdict(&read(node, true)), "503 ServiceUnavailable");
    assert_eq!(read(node, false).expect(200).json()["Item"]["n"]["N"], "1");
    eventually("a write is known not to be applied", WAIT, || {
        let answer = attempt(node, "late", ("amz-sdk-request", "attempt=2"));
        answer.status == 503 && answer.text().contains("an earlier one may have been")
    });
}
