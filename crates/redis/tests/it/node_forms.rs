//! The two stored forms of a tree's nodes, at their real size: the old one, and the row form of release 0.4.0.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_redis::{Memory, Reply};
use torc_txn::codec::Reader;

use crate::dumps::export_into;
use crate::lines::{ask, pipeline, records_in, tell};
use crate::trims::{assert_nothing_is_left, member, zadd};

/// Reads a fixture, which has names and records, each after its length.
fn records_of(fixture: &'static [u8]) -> BTreeMap<Bytes, Bytes> {
    let fixture = Bytes::from_static(fixture);
    let mut reader = Reader::new(&fixture);
    std::iter::from_fn(|| reader.bytes().zip(reader.bytes())).collect()
}

/// The sorted set `k` and the list `l` of `trimmed.bin`, whose nodes have the old form.
pub fn with_old_nodes() -> Memory {
    let mut memory = Memory::new(None);
    memory.records = records_of(include_bytes!("trimmed.bin"));
    memory
}

/// The records of nodes, in the old form and in the row form. A long member begins with `m`, and part 0 is no node.
fn nodes_by_form(memory: &Memory) -> (Vec<&Bytes>, Vec<&Bytes>) {
    let parts = memory
        .records
        .iter()
        .filter(|(name, _)| name[2] == b'E' && !name.ends_with(&[0; 8]));
    let nodes = parts.map(|(_, record)| record).filter(|record| record[0] != b'm');
    nodes.partition(|record| record[0] < 64)
}

/// Every later release must read `rows.bin`, so never change it. The sorted set `z` had members 0 to 199, and has lost
/// 50 to 149 by a trim that is not swept. The list `l` and the hash `h` have 0 to 149, and the set `s` is one record.
#[test]
fn the_row_nodes_of_0_4_are_read() {
    let mut memory = Memory::new(None);
    memory.records = records_of(include_bytes!("rows.bin"));
    assert_eq!((nodes_by_form(&memory).0.len(), records_in(&memory, b'N')), (0, 1));
    for _ in 0..2 {
        tell(
            &mut memory,
            "ZCARD z; ZRANK z m150; ZSCORE z m49; ZSCORE z m50 -> 100 50 Double(49.0) nil
             LLEN l; LINDEX l 149; HLEN h; HGET h m77; SISMEMBER s b -> 150 m149 150 77 1
             XRANGE x - +; XPENDING x g - + 9 -> [[1-1 [f v]]] [[1-1 ann 0 1]]",
        );
        assert_eq!(ask(&mut memory, "LINDEX l 100"), member(100));
        memory.sweep();
    }
    ask(&mut memory, "DEL l h");
    assert_nothing_is_left(&mut memory, "z", "ZPOPMIN z 7");
}

#[test]
fn an_old_node_gets_the_row_form_only_when_it_changes() {
    let mut memory = with_old_nodes();
    assert_eq!(nodes_by_form(&memory).1.len(), 0);
    let written = memory
        .call(&pipeline("ZRANGE k 0 -1; ZADD k 77 m77; ZREM k absent"))
        .writes;
    assert!(written.iter().all(|(name, _)| !b"EH".contains(&name[2])));
    tell(&mut memory, "ZREM k m234 -> 1");
    // A leaf in each tree.
    assert_eq!(nodes_by_form(&memory).1.len(), 2);
}

#[test]
fn a_search_in_a_list_finds_long_elements_with_and_without_a_fingerprint() {
    let mut memory = with_old_nodes();
    let long = member(400);
    let commands = format!("LSET l 7 {long}; LPOS l {long} COUNT 0; LREM l -2 {long}; LPOS l {long}; LLEN l");
    assert_eq!(ask(&mut memory, &commands), "OK [7 100] 2 nil 298");
}

/// The leaves in `trimmed.bin` have up to 64 members, which is far above today's limit.
#[test]
fn old_leaves_that_are_too_long_shrink_as_they_are_written() {
    let mut memory = with_old_nodes();
    ask(&mut memory, "DEL l");
    memory.sweep();
    let is_long_leaf = |record: &&Bytes| record[0].is_multiple_of(64) && record.len() > 640;
    assert!(nodes_by_form(&memory).0.iter().any(is_long_leaf));
    for number in 0..1_100 {
        ask(&mut memory, &format!("ZADD k -{number} {}", member(number)));
    }
    let (old, rows) = nodes_by_form(&memory);
    assert!(old.is_empty() && !rows.iter().any(is_long_leaf));
    let members = (0..1_100).rev().map(|number| Reply::Bulk(member(number).into()));
    assert_eq!(memory.run(&["ZRANGE", "k", "0", "-1"]), Reply::Array(members.collect()));
    assert_nothing_is_left(&mut memory, "k", "ZPOPMIN k 7");
}

#[test]
fn dumps_and_exports_are_the_same_from_either_form() {
    let mut old = with_old_nodes();
    let mut rows = Memory::new(None);
    ask(&mut rows, &zadd("k", 65..500));
    ask(&mut rows, &zadd("k", 1_000..1_100));
    ask(&mut rows, &format!("ZADD k 5000 m7 5000 {}", member(700)));
    ask(
        &mut rows,
        &format!("RPUSH l {}", Vec::from_iter((300..600).map(member)).join(" ")),
    );
    // The two buckets have different histories, so compare what an export imports, and not its bytes.
    let mut imported = Memory::new(None);
    export_into(&mut old, &mut imported);
    for key in ["k", "l"] {
        let [old, rows, imported] = [&mut old, &mut rows, &mut imported].map(|memory| memory.run(&["DUMP", key]));
        assert!(old == rows && imported == rows, "{key}");
    }
}

#[test]
fn a_separator_has_a_member_only_where_scores_are_tied() {
    let inner_bytes = |score_of: fn(u32) -> u32| {
        let mut memory = Memory::new(None);
        for number in 0..3_000 {
            ask(&mut memory, &format!("ZADD k {} member-{number:013}", score_of(number)));
        }
        let inner = nodes_by_form(&memory).1.into_iter().filter(|record| record[0] > 64);
        let named = inner.filter(|record| record.windows(7).any(|bytes| bytes == b"member-"));
        named.map(Bytes::len).sum::<usize>()
    };
    assert_eq!(inner_bytes(|number| number * 7_919 % 3_001), 0);
    assert!(inner_bytes(|_| 1) > 0);
}

/// Redis promises ranges by name only among equal scores, but they are right there too while both rise together.
#[test]
fn a_range_by_name_is_exact_while_names_rise_with_scores() {
    let mut memory = Memory::new(None);
    for number in 0..3_000 {
        ask(&mut memory, &format!("ZADD k {number} m{number:04}"));
    }
    tell(
        &mut memory,
        "ZLEXCOUNT k (m0010 [m2020; ZRANGEBYLEX k [m1500 (m1502 -> 2010 [m1500 m1501]
         ZREMRANGEBYLEX k - [m0010; ZCARD k -> 11 2989",
    );
}
