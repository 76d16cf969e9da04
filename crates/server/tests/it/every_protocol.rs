//! All five protocols on three nodes, each of which is killed in turn. Plain `cargo test` runs this, so every request
//! is repeated until it is answered: the nodes are unoptimised, and the machine may be busy.

use std::time::Duration;

use serde_json::json;

use crate::dynamodb::{call, new_table, of_item};
use crate::etcd::{self, ETCD, Gateway};
use crate::harness::{Answer, Cluster, Node, Reply, Settings, eventually};
use crate::memcached::talk;

const WAIT: Duration = Duration::from_secs(120);

#[test]
fn what_a_node_has_acknowledged_in_any_protocol_is_read_at_another_after_its_kill() {
    let mut cluster = Cluster::configure(&Settings {
        top: "partitions = 8\nmemcached.bucket = \"strong\"",
        ..Settings::default()
    });
    etcd::give_ports(&cluster);
    cluster.start_all();
    cluster.await_voters();
    cluster.make_bucket("k8s", ETCD);
    http_answer(|| call(&cluster[0], "CreateTable", &new_table("Orders")));
    for at in 0..3 {
        let value = at.to_string();
        write(&cluster[at], &value);
        cluster.nodes.iter().for_each(await_three_voters);
        cluster[at].kill();
        check(&cluster[(at + 1) % 3], &value);
        cluster[at].start();
        cluster[at].await_ready();
    }
}

/// A group may be founded with two voters, and would then stop with either.
fn await_three_voters(node: &Node) {
    eventually("the three consistent buckets have three voters", WAIT, || {
        let status = node.json("/v1/status");
        let groups = status["groups"].as_array().expect("a list").iter();
        let voters = groups.filter_map(|group| group["voters"].as_array());
        voters.filter(|voters| voters.len() == 3).count() == 3
    });
}

fn write(node: &Node, value: &str) {
    http_answer(|| node.ask("PUT", "/v1/kv/redis/http", &[], value.as_bytes())).expect(204);
    assert_eq!(redis_reply(node, &format!("SET redis {value}")), Reply::ok());
    assert_eq!(memcached_reply(node, &format!("set cached 0 0 1|{value}|")), "STORED|");
    let item = json!({"TableName": "Orders", "Item": {"id": {"S": "a"}, "n": {"N": value}}});
    http_answer(|| call(node, "PutItem", &item)).expect(200);
    Gateway::at(node, "k8s").put("etcd", value);
}

fn check(node: &Node, value: &str) {
    assert_eq!(http_answer(|| node.get("/v1/kv/redis/http")).text(), value);
    assert_eq!(redis_reply(node, "GET redis").text(), value);
    assert_eq!(
        memcached_reply(node, "get cached|"),
        format!("VALUE cached 0 1|{value}|END|")
    );
    let request = of_item(json!({"ConsistentRead": true}));
    assert_eq!(
        http_answer(|| call(node, "GetItem", &request)).json()["Item"]["n"]["N"],
        value
    );
    assert_eq!(Gateway::at(node, "k8s").pairs(0), format!("etcd={value}"));
}

pub fn http_answer(ask: impl Fn() -> Answer) -> Answer {
    first_answer(ask, |answer| answer.status >= 500)
}

pub fn redis_reply(node: &Node, command: &str) -> Reply {
    first_answer(
        || node.database(1).call(command),
        |reply| matches!(reply, Reply::Error(_)),
    )
}

pub fn memcached_reply(node: &Node, command: &str) -> String {
    first_answer(
        || talk(node, command).expect("the port is open"),
        |reply| reply.starts_with("SERVER_ERROR"),
    )
}

/// Only failures are repeated, so a stale or missing value fails the test.
fn first_answer<T>(ask: impl Fn() -> T, is_failure: impl Fn(&T) -> bool) -> T {
    let mut answer = None;
    eventually("the node answers", WAIT, || {
        answer = Some(ask()).filter(|answer| !is_failure(answer));
        answer.is_some()
    });
    answer.expect("the wait is over")
}
