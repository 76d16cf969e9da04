//! Exports and imports over records in memory.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::{any, prop_oneof, proptest};
use torc_txn::Kind;

use crate::backup::piece::Piece;
use crate::memory::Memory;
use crate::protocol::reply::Reply;

const READS: [&str; 6] = [
    "TORC.KVGET @",
    "HGETALL @",
    "LRANGE @ 0 -1",
    "SMEMBERS @",
    "ZRANGE @ 0 -1 WITHSCORES",
    "XRANGE @ - +",
];

fn run(memory: &mut Memory, line: &str) -> Reply {
    let reply = memory.run(&Vec::from_iter(line.split(' ')));
    assert!(!matches!(reply, Reply::Error(_)), "{line:.60}: {reply:?}");
    reply
}

fn export(memory: &mut Memory, mut between_pages: impl FnMut(&mut Memory)) -> Vec<[Bytes; 2]> {
    let mut words = vec![Bytes::from("TORC.EXPORT"), "2".into()];
    let mut all = Vec::new();
    loop {
        let Reply::Array(page) = memory.run(&words) else {
            panic!("no page")
        };
        let Reply::Array(items) = &page[1] else {
            panic!("no items")
        };
        for item in items {
            let Reply::Array(pair) = item else { panic!("no pair") };
            let [Reply::Bulk(key), Reply::Bulk(piece)] = &pair[..] else {
                panic!("no piece")
            };
            all.push([key.clone(), piece.clone()]);
        }
        let Reply::Bulk(next) = &page[0] else { return all };
        words.splice(2.., [next.clone()]);
        between_pages(memory);
    }
}

fn import(memory: &mut Memory, [key, piece]: &[Bytes; 2]) -> Reply {
    memory.run(&[&b"TORC.IMPORT"[..], key, piece])
}

/// One key of each type, named as the type.
fn filled(element_bytes: usize) -> Memory {
    let mut memory = Memory::new(None);
    for letter in ["e", "a", "d", "b", "c"] {
        let element = letter.repeat(element_bytes);
        for words in [
            &["APPEND", "string", letter][..],
            &["HSET", "hash", letter, &element],
            &["RPUSH", "list", &element],
            &["SADD", "set", &element],
            &["ZADD", "zset", "-0.1", &element],
            &["XADD", "stream", "5-*", "f", &element],
        ] {
            memory.run(words);
        }
    }
    memory
}

#[test]
fn every_type_comes_back_whole_even_if_each_piece_is_sent_twice() {
    for (element_bytes, count) in [(1, 7), (400_000, 16)] {
        let mut old = filled(element_bytes);
        let mut new = Memory::new(None);
        for line in ["XDEL stream 5-4", "XADD empty MAXLEN 0 7-7 f v", "PEXPIRE list 5000"] {
            run(&mut old, line);
        }
        let pieces = export(&mut old, |_| ());
        assert_eq!(pieces.len(), count);
        new.context.default_ttl_ms = Some(9);
        new.pass(1_000);
        for piece in &pieces {
            assert_eq!(
                run(&mut new, &format!("EXISTS {}", piece[0].escape_ascii())),
                Reply::Integer(0)
            );
            assert_eq!(import(&mut new, piece), Reply::Integer(1));
            assert!(matches!(import(&mut new, piece), Reply::Integer(_)));
        }
        old.pass(1_000);
        let unordered = if element_bytes == 1 {
            ["HGETALL hash", "SMEMBERS set"]
        } else {
            ["HMGET hash a b c d e", "SORT set ALPHA"]
        };
        let others = [
            "GET string",
            "LRANGE list 0 -1",
            "ZRANGE zset 0 -1 WITHSCORES",
            "XRANGE stream - +",
            "DBSIZE",
            "PTTL list",
            "PTTL set",
            "XADD stream 5-* f v",
            "XADD empty 7-* f v",
        ];
        for line in unordered.into_iter().chain(others) {
            assert!(run(&mut old, line) == run(&mut new, line), "{line}");
        }
    }
}

#[test]
fn an_import_leaves_out_what_exists_has_expired_is_damaged_or_lacks_a_piece() {
    let mut old = filled(400_000);
    let mut new = Memory::new(None);
    run(&mut old, "PEXPIRE hash 5");
    run(&mut new, "SET set newer");
    new.pass(6);
    let mut refused = 0;
    for [key, mut piece] in export(&mut old, |_| ()) {
        if key == "list" && Piece::decode(&piece).expect("a piece").number == 1 {
            piece = [&piece[..99], b"?", &piece[100..]].concat().into();
        }
        refused += usize::from(matches!(import(&mut new, &[key, piece]), Reply::Error(_)));
    }
    assert_eq!((refused, run(&mut new, "GET set")), (2, Reply::bulk("newer")));
    assert_eq!(run(&mut new, "EXISTS hash list"), Reply::Integer(0));
    new.pass(3_600_001);
    new.sweep();
    assert_eq!(run(&mut new, "DBSIZE"), Reply::Integer(4));
}

#[test]
fn a_key_that_is_written_between_its_pieces_says_so() {
    let pieces = export(&mut filled(400_000), |memory| drop(run(memory, "RPUSH list x")));
    let changed = pieces
        .iter()
        .filter(|[_, piece]| Piece::decode(piece).expect("a piece").has_changed);
    assert_eq!(Vec::from_iter(changed.map(|[key, _]| key)), ["list", "list"]);
}

#[test]
fn a_field_that_is_too_large_for_an_import_is_not_stored() {
    let mut memory = Memory::new(None);
    let half = "x".repeat((8 << 20) - 100);
    memory.context.value_bytes_max = 8 << 20;
    let reply = memory.run(&["HSET", "h", &half, &half]);
    assert!(format!("{reply:?}").contains("bytes together"), "{reply:?}");
}

proptest! {
    #[test]
    fn a_forged_piece_is_refused_or_makes_a_valid_key(
        kind in 0..6_usize,
        expires_ms in prop_oneof![0..1_u64, any::<u64>()],
        words in vec(prop_oneof![vec(0..2_u8, 0..4), vec(254..=255_u8, 8), vec(0..2_u8, 16)], 0..6),
    ) {
        let mut memory = Memory::new(None);
        let words = words.into_iter().map(Bytes::from).collect();
        let piece = Piece { kind: Some(Kind::ALL[kind]), number: 0, is_last: true, has_changed: false, stamp: 0,
            expires_ms, is_extended: false, words };
        let is_used = import(&mut memory, &["@".into(), piece.encode()]) == Reply::Integer(1);
        assert_eq!(export(&mut memory, |_| ()).len(), usize::from(is_used));
        assert!(!format!("{:?}", run(&mut memory, READS[kind])).contains("NaN"));
    }
}
