//! Pipelines over scattered keys, in a bucket whose groups work on them side by side.

use super::{run, start};
use crate::harness::{Cluster, Reply, Resp, command};

fn ordered_by_key() -> Cluster {
    let cluster = start(1, 8, "");
    run(&cluster, "bucket set strong --pipeline-order key");
    cluster
}

/// Sends the commands at once, and gives their replies.
fn pipeline(redis: &mut Resp, lines: &[String]) -> Vec<Reply> {
    let encoded = |line: &String| command(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    redis.send_raw(&Vec::from_iter(lines.iter().flat_map(encoded))).unwrap();
    lines.iter().map(|_| redis.reply().unwrap()).collect()
}

/// The sum of the lengths of all groups' logs.
fn entries(cluster: &Cluster) -> f64 {
    let metrics = cluster[0].get("/metrics").text();
    let lines = metrics
        .lines()
        .filter(|line| line.starts_with(r#"torc_raft_committed_index{bucket="strong""#));
    lines
        .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
        .sum()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_pipeline_takes_a_few_commits_in_each_group_and_keeps_the_order_of_each_key() {
    let cluster = ordered_by_key();
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"FLUSHDB"]);
    let lines = Vec::from_iter((0..800).map(|at| format!("INCR k{}", at % 40)));
    let before = entries(&cluster);
    let replies = pipeline(&mut redis, &lines);
    assert_eq!(replies, Vec::from_iter((0..800).map(|at| Reply::Integer(1 + at / 40))));
    // In the connection's order nearly every command is an entry.
    let logged = entries(&cluster) - before;
    assert!((8.0..200.0).contains(&logged), "{logged} entries");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn barriers_see_all_commands_before_them_and_none_after() {
    let cluster = ordered_by_key();
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"RPUSH", b"list", b"0", b"1", b"2", b"3", b"4", b"5", b"6", b"7"]);
    let keys = Vec::from_iter((0..8).map(|at| format!("k{at}")));
    let script = format!("EVAL return{{redis.call('MGET','{}')}} 1 k0", keys.join("','"));
    let reads = [
        format!("MGET {}", keys.join(" ")),
        "SORT list BY nosort GET k*".into(),
        script,
    ];
    let increments = || keys.iter().map(|key| format!("INCR {key}"));
    let lines = reads.iter().flat_map(|read| increments().chain([read.clone()]));
    let replies = pipeline(&mut redis, &Vec::from_iter(lines.chain(increments())));
    for (round, read) in (1..).zip(&reads) {
        let seen = replies[9 * round - 1].text();
        assert_eq!(
            Vec::from_iter(seen.split_whitespace()),
            [&round.to_string(); 8],
            "{read}"
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn long_replies_come_in_order_and_no_write_between_them_runs_twice() {
    let cluster = ordered_by_key();
    let mut redis = cluster[0].database(1);
    let value = |at: usize| vec![b'a' + at as u8; [10, 40_000, 900_000][at % 3]];
    for at in 0..24 {
        redis.insist(&[b"SET", format!("v{at}").as_bytes(), &value(at)]);
    }
    let lines = (0..24).flat_map(|at| [format!("GETDEL v{at}"), format!("INCR n{}", at % 4)]);
    let replies = pipeline(&mut redis, &Vec::from_iter(lines));
    for (at, pair) in replies.chunks(2).enumerate() {
        assert!(pair[0] == Reply::bulk(value(at)), "the reply for v{at} is another");
        assert_eq!(pair[1], Reply::Integer(1 + at as i64 / 4));
    }
}
