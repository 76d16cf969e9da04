//! What a command reads and writes in a large key. `docs/internals/counts.md` shows what these tests print.
#![allow(clippy::disallowed_macros, reason = "the tests print what they measure")]

use torc_redis::{Memory, RedisReplies, Reply};
use torc_txn::Ending;

use crate::collections::{call, run};

const ROUNDS: usize = 100;

/// For each type: how it is filled, and commands with the number of paths that they may read.
/// `#` is a number below the length, `@` a value of 100 bytes.
type Case = (&'static str, &'static str, &'static [(&'static str, usize)]);
#[rustfmt::skip]
const CASES: &[Case] = &[
    ("rpush k", " @", &[("lpush k @", 1), ("rpush k @", 1), ("lpop k", 1), ("rpop k", 1), ("lindex k #", 1)]),
    ("hset k", " field# @", &[("hget k field#", 1), ("hset k field# @", 1), ("hset k new# @", 1), ("hscan k 0", 2)]),
    ("sadd k", " member#", &[("sadd k new#", 1), ("spop k", 1), ("sinter k small", 1)]),
    ("zadd k", " # member#", &[
        ("zadd k # new#", 2), ("zrank k member#", 2), ("zcount k # +inf", 2), ("zrevrange k 0 9", 2), ("zpopmin k", 2),
    ]),
];

fn filled(pattern: &str, number: usize) -> String {
    pattern.replace('#', &number.to_string()).replace('@', &"v".repeat(100))
}

fn fill(command: &str, element: &str, length: usize) -> Memory {
    let mut memory = Memory::new(None);
    for start in (0..length).step_by(5000) {
        let elements: String = (start..start + 5000).map(|number| filled(element, number)).collect();
        assert!(run(&mut memory, &format!("{command}{elements}")).starts_with(':'));
    }
    memory
}

fn measure(length: usize, path_records: usize) {
    for (command, element, lines) in CASES {
        let mut memory = fill(command, element, length);
        run(&mut memory, "sadd small member1");
        for (line, paths) in *lines {
            let reads_before = memory.reads;
            let mut writes = 0;
            let mut bytes = 0;
            for round in 0..ROUNDS {
                let done = call(&mut memory, &filled(line, round * 9973 % length));
                let Ending::Answered(replies) = done.ending else {
                    panic!("{line}")
                };
                assert!(
                    !matches!(replies.decode().unwrap()[0], Reply::Error(_) | Reply::Nil),
                    "{line}"
                );
                for (name, record) in done.writes {
                    writes += 1;
                    bytes += name.len() + record.map_or(0, |record| record.len());
                }
            }
            let [reads, writes, bytes] =
                [memory.reads - reads_before, writes, bytes].map(|sum| (sum + ROUNDS / 2) / ROUNDS);
            println!("{line}: reads {reads}, writes {writes}, bytes {bytes}");
            // Beside the paths: the head, the stored answer and the bucket's root.
            let records_max = paths * path_records + 3;
            // A sorted set that was filled in order has small, full leaves, so most of these ZADDs split one.
            let splits = usize::from(line.starts_with("zadd"));
            assert!(reads <= records_max && writes <= records_max + splits, "{line}");
            assert!(bytes <= paths * (path_records + 1) * 1200, "{line}");
        }
    }
}

#[test]
fn a_command_touches_only_its_paths() {
    measure(5000, 2);
}

#[test]
#[ignore = "takes minutes: cargo xtask ci collection-costs"]
fn a_command_touches_only_its_paths_among_a_million() {
    measure(1_000_000, 4);
}

#[test]
fn a_trim_that_keeps_little_does_not_read_the_rest() {
    let mut memory = fill("rpush k", " #", 5000);
    run(&mut memory, "expire k 100");
    memory.reads = 0;
    assert!(call(&mut memory, "ltrim k 2000 2001").writes.len() < 6 && memory.reads < 6);
    assert_eq!(run(&mut memory, "lrange k 0 -1"), "[2000 2001]");
    assert_eq!(run(&mut memory, "ttl k"), ":100");
}
