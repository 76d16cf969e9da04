//! Watches begin at any revision that was handed out, and lock nothing. Of two groups, the first has the key `b`, and
//! the second has `a`.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::*;
use crate::harness::{Answer, Node, TORC};
use crate::watches::{Events, value_in};

/// Repeats a request until it is served.
fn served(node: &Node, method: &str, target: &str, body: &str) -> Answer {
    let mut answer = None;
    eventually("it is served", SOON, || {
        answer = Some(node.ask(method, target, &[], body.as_bytes())).filter(|answer| answer.status < 500);
        answer.is_some()
    });
    answer.expect("it was served")
}

fn put(node: &Node, key: &str, value: &str) -> String {
    let answer = served(node, "PUT", &format!("/v1/kv/strong/{key}"), value).expect(204);
    answer.header("etag").expect("a revision").trim_matches('"').into()
}

fn read(node: &Node, target: &str) -> String {
    let answer = served(node, "GET", target, "");
    answer.header("torc-revision").expect("a revision").into()
}

fn watch(node: &Node, query: &str, headers: &[(&str, &str)]) -> Events {
    let mut events = None;
    eventually("the watch begins", SOON, || {
        events = Events::try_at(node, query, headers);
        events.is_some()
    });
    events.expect("it has begun")
}

/// Each value once, up to this one.
fn values_until(events: &mut Events, last: &str) -> Vec<String> {
    let mut values = Vec::<String>::new();
    while values.last().is_none_or(|value| value != last) {
        values.push(String::from_utf8(value_in(&events.commit())).expect("text"));
    }
    values.dedup();
    values
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_watch_from_any_revision_shows_what_follows_in_a_group_that_counts_behind() {
    let cluster = start(1, 2, "");
    let node = &cluster[0];
    drop(watch(node, "", &[]));
    for source in ["read", "absent", "write", "listing"] {
        let mut redis = node.database(1);
        (0..20).for_each(|_| redis.insist(&[b"SET", b"b", b"busy"]));
        let revision = match source {
            "read" => read(node, "/v1/kv/strong/b"),
            "absent" => read(node, "/v1/kv/strong/%7Bb%7Dabsent"),
            "write" => put(node, "b", "busy"),
            _ => read(node, "/v1/keys/strong"),
        };
        let written = Vec::from_iter((0..5).map(|count| format!("{source} {count}")));
        written[..4].iter().for_each(|value| drop(put(node, "a", value)));
        let mut events = watch(node, &format!("?key=a&from={revision}"), &[]);
        put(node, "a", &written[4]);
        let seen = values_until(&mut events, &written[4]);
        assert!(seen.ends_with(&written), "from {revision} of a {source}: {seen:?}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_id_goes_on_exactly_and_a_revision_soon_shows_nothing_old() {
    let cluster = start(1, 2, "");
    let node = &cluster[0];
    let mut events = watch(node, "?key=a", &[]);
    put(node, "a", "seen");
    values_until(&mut events, "seen");
    // A put that was repeated has two events.
    put(node, "a", "last seen");
    values_until(&mut events, "last seen");
    let id = events.last_id.clone();
    drop(events);
    put(node, "a", "missed");
    let mut events = watch(node, "?key=a", &[("last-event-id", &id)]);
    assert_eq!(events.last_id, id);
    assert!(!values_until(&mut events, "missed").contains(&"seen".into()));
    drop(events);

    let written: u64 = put(node, "a", "old").parse().expect("a number");
    eventually("a checkpoint covers the write", SOON, || {
        let events = watch(node, &format!("?from={}", read(node, "/v1/kv/strong/b")), &[]);
        let (start, _) = events.last_id.split_once('@').expect("an id");
        start.parse::<u64>().expect("a number") >= written
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn watches_and_listings_of_an_idle_bucket_log_next_to_nothing() {
    let cluster = start(1, 2, "");
    let node = &cluster[0];
    put(node, "a", "1");
    put(node, "b", "2");
    let _first = watch(node, "", &[]);
    let entries = || (node.get("/metrics")).metric(r#"torc_raft_committed_index{bucket="strong",first_slot="8192"}"#);
    // The log also gets entries as time passes, so a slow round proves nothing.
    eventually("a round logs fewer entries than it has watches", SOON, || {
        let before = entries();
        for _ in 0..20 {
            let page = served(node, "GET", "/v1/keys/strong", "").json();
            assert_eq!(page["items"].as_array().expect("keys").len(), 2);
            watch(
                node,
                &format!("?from={}", page["revision"].as_str().expect("text")),
                &[],
            );
            watch(node, "", &[]);
        }
        entries() - before < 20.0
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn torc_watch_says_when_its_node_is_gone_and_when_it_is_back() {
    let mut cluster = start(1, 2, "");
    drop(watch(&cluster[0], "", &[]));
    let from = put(&cluster[0], "b", "0");
    put(&cluster[0], "a", "before");
    let mut command = Command::new(TORC);
    command.args([
        "--addr",
        &cluster[0].http_address(),
        "watch",
        "strong",
        "a",
        "--from",
        &from,
    ]);
    let mut child = (command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()).expect("torc starts");
    let changes = BufReader::new(child.stdout.take().expect("a pipe"));
    let notes = BufReader::new(child.stderr.take().expect("a pipe"));
    let mut changes = changes.lines().map_while(Result::ok);
    let mut notes = notes.lines().map_while(Result::ok);
    assert!(changes.any(|line| line.ends_with("before")));
    cluster[0].kill();
    assert!(notes.any(|line| line.contains("the watch is interrupted")));
    cluster[0].start();
    assert!(notes.any(|line| line.contains("the watch goes on at")));
    put(&cluster[0], "a", "after");
    assert!(changes.any(|line| line.ends_with("after")));
    child.kill().expect("a child of ours");
    child.wait().expect("a child of ours");
}
