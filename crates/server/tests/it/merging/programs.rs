//! Transactions and scripts on one key of a merging bucket, from clients at all nodes.

use std::thread;

use super::commands::with_votes;
use crate::harness::{Reply, Resp};

/// Counts in a window that begins with its first hit.
const LIMITER: &str = "local hits = redis.call('INCR', KEYS[1]) \
    if hits == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end return {hits, redis.call('TTL', KEYS[1])}";

fn text_of(client: &mut Resp, words: &[&str]) -> String {
    let words = Vec::from_iter(words.iter().map(|word| word.as_bytes()));
    client.try_call(&words).expect("a reply").text()
}

#[test]
fn scripts_count_exactly_and_a_transaction_drains_each_increment_once() {
    const EACH: i64 = 60;
    let cluster = with_votes();
    let mut job = cluster[0].database(2);
    let mut drain = || {
        ["MULTI", "GET n", "DEL n"].iter().for_each(|line| _ = job.call(line));
        let Reply::Array(replies) = job.call("EXEC") else {
            panic!("EXEC has failed")
        };
        replies[0].text().parse().unwrap_or(0)
    };
    let counting = Vec::from_iter(cluster.nodes.iter().map(|node| {
        let mut client = node.database(2);
        thread::spawn(move || {
            let name = text_of(&mut client, &["SCRIPT", "LOAD", LIMITER]);
            let mut hits = Vec::new();
            for _ in 0..EACH {
                assert!(matches!(client.call("INCR n"), Reply::Integer(_)));
                match &client.call(&format!("EVALSHA {name} 1 window 1000")) {
                    Reply::Array(pair) if let [Reply::Integer(hit), Reply::Integer(900..=1_000)] = pair[..] => {
                        hits.push(hit)
                    }
                    other => panic!("{other:?}"),
                }
            }
            hits
        })
    }));
    let mut drained: i64 = 0;
    while !counting.iter().all(thread::JoinHandle::is_finished) {
        drained += drain();
    }
    assert_eq!(drained + drain(), 3 * EACH);
    let mut hits = Vec::from_iter(
        counting
            .into_iter()
            .flat_map(|thread| thread.join().expect("it has counted")),
    );
    hits.sort_unstable();
    assert_eq!(hits, Vec::from_iter(1..=3 * EACH));
}

#[test]
fn a_script_reads_its_key_and_one_that_could_lock_writes_nothing() {
    let cluster = with_votes();
    let mut client = cluster[0].database(2);
    client.call("HSET hash a 1 b 2");
    let mut run = |command: &str, key: &str, script: &str| text_of(&mut client, &[command, script, "1", key]);
    let counted = "redis.call('INCR', KEYS[1])";
    for (rest, error) in [
        ("redis.pcall('SET', KEYS[1], 1)", "WRONGMODE this 'set'"),
        ("redis.pcall('SET', KEYS[1], 1, 'NX')", "WRONGMODE this 'set'"),
        ("redis.pcall('DEL', KEYS[1])", "WRONGMODE this 'del'"),
        ("redis.pcall('HINCRBY', KEYS[1], 'f', 1)", "WRONGMODE this 'hincrby'"),
        ("redis.pcall('PEXPIRE', KEYS[1], 0)", "WRONGMODE an expiry in the past"),
        ("redis.pcall('GET', 'other')", "WRONGMODE this 'get'"),
        ("error('no')", "ERR"),
        (
            "while true do end",
            "ERR in an available bucket a script or a transaction may work for about 20 ms",
        ),
    ] {
        let reply = run("EVAL", "k", &format!("{counted} {rest}"));
        assert!(reply.contains(error), "{rest}: {reply}");
    }
    assert!(run("EVAL_RO", "k", counted).contains("read-only"));
    assert_eq!(run("EVAL_RO", "k", "return redis.call('EXISTS', KEYS[1])"), "0");
    let sum = "return redis.call('HGET', KEYS[1], 'b') + #redis.call('HGETALL', KEYS[1])";
    assert_eq!(run("EVAL", "hash", sum), "6");
    assert!(client.call("EVALSHA 00 1 k").text().contains("NOSCRIPT"));
}

#[test]
fn an_increment_counts_after_a_deletion_of_its_hash_in_the_same_transaction() {
    let cluster = with_votes();
    let mut client = cluster[0].database(2);
    for line in [
        "MULTI",
        "HINCRBY h f 5",
        "DEL h",
        "HINCRBY h f 3",
        "HINCRBY h f 4",
        "EXEC",
    ] {
        assert!(!matches!(client.call(line), Reply::Error(_)), "{line}");
    }
    assert_eq!(client.call("HGET h f").text(), "7");
}
