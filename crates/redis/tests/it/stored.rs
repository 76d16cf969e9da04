//! What consumer groups, expiring fields and a bucket's size leave on disk and in exports. Every later release must
//! read `stored.txt`, so never change a line of it.

use bytes::Bytes;
use torc_redis::{Memory, Reply};

use crate::lines::tell;

const READS: &str = "XPENDING s g - + 9 -> [[1-1 ann 0 1] [2-1 bob 0 5]]
    XRANGE s - + -> [[1-1 [f a]] [2-1 [f b]] [4-1 [f d]]]
    XSETID s 9-0 ENTRIESADDED 2 -> ERR The entries_added specified in XSETID is smaller than the target stream length
    HPTTL h FIELDS 2 a b; PFCOUNT p -> [500 -1] 3";

/// The lines of one kind: a name or key, and its bytes.
fn lines(kind: &str) -> impl Iterator<Item = (Bytes, Bytes)> {
    let bytes = |hex: &str| {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        Bytes::from_iter((0..hex.len()).step_by(2).map(byte))
    };
    let pairs = include_str!("stored.txt").lines();
    pairs
        .filter_map(move |line| line.strip_prefix(kind)?.trim_start().split_once(':'))
        .map(move |(name, value)| (bytes(name), bytes(value)))
}

fn check(mut memory: Memory) {
    tell(&mut memory, READS);
    memory.pass(501);
    memory.sweep();
    assert!(
        !memory.records.keys().any(|name| name[2] == b'L'),
        "the sweep has found the field"
    );
    tell(&mut memory, "HKEYS h -> [b]");
}

#[test]
fn the_records_of_0_3_are_read() {
    let mut memory = Memory::new(None);
    memory.context.size.bytes_max = 1 << 30;
    memory.records = lines("record").collect();
    memory.change_leader();
    let of_keys = memory.records.iter().filter(|(name, _)| b"EH".contains(&name[2]));
    let bytes = of_keys.map(|(name, record)| name.len() + record.len()).sum();
    assert!(matches!(memory.run(&["TORC.KEYSPACE"]), Reply::Array(counts) if counts[3] == Reply::count(bytes)));
    check(memory);
}

#[test]
fn the_exports_of_0_3_are_read() {
    let mut memory = Memory::new(None);
    for (key, piece) in lines("piece") {
        assert_eq!(memory.run(&[&b"TORC.IMPORT"[..], &key, &piece]), Reply::Integer(1));
    }
    check(memory);
}
