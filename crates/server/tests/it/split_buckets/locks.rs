//! What a transaction's locks do to other clients. `b` is in the first of two groups, `a` and `d` in the second. A
//! stalled node may spoil a trial, which is then repeated.

use std::thread::sleep;

use super::*;
use crate::harness::command;

const TRIALS_TIME: Duration = Duration::from_secs(180);

/// Gives up with `None` after a few seconds.
fn until(holds: impl Fn() -> bool) -> Option<()> {
    let holds_soon = |_| {
        sleep(Duration::from_millis(20));
        holds()
    };
    (0..150).any(holds_soon).then_some(())
}

fn send(cluster: &Cluster, node: usize, words: &[&str]) -> Resp {
    let mut redis = cluster[node].database(1);
    let words = words.iter().map(|word| word.as_bytes());
    redis.send_raw(&command(&Vec::from_iter(words))).expect("sent");
    redis
}

/// Repeats a trial until it succeeds. It gets a node that leads neither group and that it may kill, and another.
fn succeeds(what: &str, trial: impl Fn(&mut Cluster, usize, usize) -> Option<()>) {
    let mut cluster = start(3, 2, "");
    eventually(what, TRIALS_TIME, || {
        if let Some(dead) = (0..3).find(|node| !cluster[*node].is_running()) {
            cluster[dead].start();
            cluster.await_ready();
        }
        cluster[0].database(1).insist(&[b"DEL", b"a", b"b", b"d"]);
        let groups = cluster[0].groups();
        let leads = |node: usize| groups.iter().any(|group| group["leader"] == cluster[node].name);
        let coordinator = (0..3).find(|node| !leads(*node)).expect("two nodes lead at most");
        trial(&mut cluster, coordinator, (coordinator + 1) % 3).is_some()
    });
}

/// A script keeps its locks until it is stopped after 4 s. Answers its connection.
fn lock_b_and_d(cluster: &Cluster, coordinator: usize) -> Option<Resp> {
    let script = send(cluster, coordinator, &["EVAL", "while true do end", "2", "b", "d"]);
    let locks_at = |node: usize| {
        let metrics = cluster[node].get("/metrics").text();
        let is_locked = |line: &&str| line.starts_with(r#"torc_raft_locks{bucket="strong""#) && !line.ends_with(" 0");
        metrics.lines().filter(is_locked).count()
    };
    until(|| locks_at((coordinator + 1) % 3) + locks_at((coordinator + 2) % 3) == 2)?;
    Some(script)
}

/// They would expire after 1.5 s at the earliest.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn locks_end_with_the_process_of_their_node() {
    succeeds("a locked key is written", |cluster, coordinator, other| {
        let _script = lock_b_and_d(cluster, coordinator)?;
        cluster[coordinator].kill();
        let answer = cluster[other].ask("PUT", "/v1/kv/strong/b?timeout_ms=1000", &[], b"1");
        (answer.status < 300).then_some(())
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_blocked_client_keeps_its_turn_while_a_lock_holds_it_up() {
    succeeds(
        "the first client gets the first element",
        |cluster, coordinator, other| {
            let waiters = |cluster: &Cluster| -> u64 {
                let groups = cluster.nodes.iter().flat_map(|node| node.groups());
                groups.filter_map(|group| group["waiters"].as_u64()).sum()
            };
            until(|| waiters(cluster) == 0)?;
            let mut first = send(cluster, other, &["BLPOP", "b", "a", "30"]);
            until(|| waiters(cluster) == 2)?;
            let mut second = send(cluster, other, &["BLPOP", "a", "30"]);
            until(|| waiters(cluster) == 3)?;
            let _script = lock_b_and_d(cluster, coordinator)?;
            (cluster[other].database(1).call("RPUSH a 1 2") == Reply::Integer(2)).then_some(())?;
            sleep(Duration::from_millis(200));
            cluster[coordinator].kill();
            let replies = [first.reply().ok()?.text(), second.reply().ok()?.text()];
            (replies == ["a 1", "a 2"]).then_some(())
        },
    );
}
