//! A bucket without settings begins whole, and keeps all that it has through its first split. Of two groups, the first
//! has the key `b`, and the second has `a`.

use super::*;
use crate::backups::{Target, back_up, moment};
use crate::harness::command;
use crate::watches::{Events, value_in};

const LIBRARY: &[u8] = b"#!lua name=l\nredis.register_function('seven', function() return 7 end)";
const ELEMENTS: usize = 40;

fn element(number: usize) -> String {
    format!("{number:0500}")
}

/// Writes what a split must keep. The list was renamed, so its elements lie in another slot than its key.
pub fn fill(redis: &mut Resp) {
    redis.insist(&[b"MSET", b"a", b"1", b"b", b"2"]);
    redis.insist(&[b"FUNCTION", b"LOAD", LIBRARY]);
    (0..ELEMENTS).for_each(|number| redis.insist(&[b"RPUSH", b"{b}list", element(number).as_bytes()]));
    for line in [
        "RENAME {b}list {a}list",
        "HSETEX {a}hash EX 2000000000 FIELDS 1 f v",
        "HSETEX {b}hash EX 2000000000 FIELDS 1 f v",
        "SET lease 1 EX 2000000000",
        "SCRIPT LOAD return(1)",
    ] {
        redis.insist(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    }
}

pub fn check(redis: &mut Resp) {
    let elements = Vec::from_iter((0..ELEMENTS).map(element)).join(" ");
    assert!(redis.call("LRANGE {a}list 0 -1").text() == elements);
    let sha = redis.call("SCRIPT LOAD return(1)").text();
    for (line, due) in [
        ("MGET a b lease", "1 2 1"),
        ("HGET {a}hash f", "v"),
        ("HGET {b}hash f", "v"),
        ("FCALL seven 1 a", "7"),
        (&format!("EVALSHA {sha} 1 a"), "1"),
        ("DBSIZE", "6"),
    ] {
        assert_eq!(redis.call(line).text(), due, "{line}");
    }
    for line in ["TTL lease", "HTTL {a}hash FIELDS 1 f", "HTTL {b}hash FIELDS 1 f"] {
        let left: u64 = redis.call(line).text().parse().expect("seconds");
        assert!((1_000_000..=2_000_000_000).contains(&left), "{line}: {left}");
    }
}

/// Splits a bucket in place, and checks it. The list must then be read without a transaction.
pub fn split_and_check(cluster: &Cluster, bucket: &str) {
    run(cluster, &format!("bucket set {bucket} --groups 4"));
    eventually("it is split", SOON, || {
        run(cluster, &format!("bucket show {bucket}"))
            .matches(" serving: ")
            .count()
            == 4
    });
    let mut redis = cluster[0].resp_in(bucket);
    check(&mut redis);
    let transactions = || cluster[0].get("/metrics").metric("torc_raft_transactions_total");
    let before = transactions();
    assert_eq!(redis.call("LINDEX {a}list 7").text(), element(7));
    assert_eq!(transactions(), before);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_watch_a_blocked_client_and_a_lock_outlast_it() {
    let cluster = Cluster::of(3, "partitions = 32");
    let mut redis = cluster[0].database(1);
    fill(&mut redis);
    let token = |redis: &mut Resp| {
        let token = redis.call("TORC.LOCK {a}lock 60000 me").text();
        assert_eq!(redis.call(&format!("TORC.UNLOCK {{a}}lock {token}")), Reply::Integer(1));
        token.parse::<u64>().expect("a token")
    };
    let before = token(&mut redis);
    let mut events = Events::try_at(&cluster[1], "?key=%7Ba%7Dwatched", &[]).expect("it is served");
    let mut blocked = cluster[2].database(1);
    blocked
        .send_raw(&command(&[b"BLPOP", b"{a}queue", b"0"]))
        .expect("it is sent");
    assert_eq!(cluster[0].json("/v1/buckets/strong")["split"], false);

    split_and_check(&cluster, "strong");
    assert!(token(&mut redis) > before);
    redis.insist(&[b"RPUSH", b"{a}queue", b"job"]);
    assert_eq!(blocked.reply().expect("it is served").text(), "{a}queue job");
    redis.insist(&[b"SET", b"{a}watched", b"after"]);
    assert_eq!(value_in(&events.commit()), b"after");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_restored_bucket_splits_also_if_it_was_restored_from_before_its_own_split() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SET", b"a", b"0"]);
    back_up(&cluster);
    fill(&mut redis);
    let whole = moment();
    back_up(&cluster);
    run(&cluster, "restore latest --bucket strong --as copy --yes");
    assert_eq!(cluster[0].json("/v1/buckets/copy")["split"], false);
    check(&mut cluster[0].resp_in("copy"));
    split_and_check(&cluster, "copy");

    split_and_check(&cluster, "strong");
    back_up(&cluster);
    redis.insist(&[b"SET", b"a", b"later"]);
    run(
        &cluster,
        &format!("restore latest --bucket strong --as early --until {whole} --yes"),
    );
    split_and_check(&cluster, "early");
    run(&cluster, "restore latest --bucket strong --as late --yes");
    check(&mut cluster[0].resp_in("late"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_delayed_flush_outlasts_it_and_can_follow_it() {
    let cluster = Cluster::of(1, "partitions = 32");
    let mut redis = cluster[0].database(1);
    let flush_in = |redis: &mut Resp, line: &[u8]| {
        redis.insist(&[b"MSET", b"a", b"1", b"b", b"2"]);
        redis.insist(&[b"TORC.MCWRITE", line, b""]);
        assert_eq!(redis.call("DBSIZE"), Reply::Integer(2));
    };
    flush_in(&mut redis, b"flush_all 5");
    run(&cluster, "bucket set strong --groups 2");
    cluster.await_groups(|count| count == 2);
    eventually("it is flushed", SOON, || redis.call("DBSIZE") == Reply::Integer(0));
    flush_in(&mut redis, b"flush_all 3");
    eventually("it is flushed again", SOON, || {
        redis.call("DBSIZE") == Reply::Integer(0)
    });
}
