//! Pages and walks, in both directions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::{btree_map, btree_set};
use proptest::prelude::*;
use torc_txn::{Direction, Page, Range};

use crate::lines::{ask, memory};

proptest! {
    #[test]
    fn an_overlaid_page_is_complete_as_far_as_its_next(
        older in btree_set(0..12_u8, 0..8),
        newer in btree_map(0..12_u8, any::<bool>(), 0..8),
        cut in 1..=12_u8,
        records_max in 1..9_u32,
        direction in prop_oneof![Just(Direction::Forwards), Just(Direction::Backwards)],
    ) {
        let name = |byte: u8| Bytes::from(vec![byte]);
        let range = Range { start: name(0), end: name(12), records_max, direction };
        let mut all: BTreeMap<_, _> = older.iter().map(|&byte| (name(byte), Some(name(0)))).collect();
        let as_far_as = |all: &BTreeMap<Bytes, Option<Bytes>>, next: &Option<Bytes>| -> Vec<_> {
            let mut rest = range.clone();
            rest.advance(next.clone());
            assert_ne!(rest, range, "a page makes progress");
            let passed = direction.over(all.iter()).filter(|(name, _)| !rest.names().contains(name));
            passed.filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect()
        };
        let next = (cut < 12).then(|| name(cut));
        let page = Page { records: as_far_as(&all, &next), next };
        let newer: Vec<_> = newer.iter().map(|(&byte, is_put)| (name(byte), is_put.then(|| name(1)))).collect();
        let page = page.overlaid(&range, direction.over(newer.iter()).map(|(name, value)| (name, value.clone())));
        all.extend(newer);
        assert!(page.records.len() <= records_max as usize);
        assert_eq!(page.records, as_far_as(&all, &page.next));
    }

    #[test]
    fn a_walk_backwards_meets_what_a_walk_forwards_meets_with_the_writes_of_its_job(
        stored in btree_set(b'a'..b'q', 0..16),
        written in btree_map(b'a'..b'q', any::<bool>(), 0..10),
        (start, end) in (b'a'..b'g', b'e'..b'r'),
        page_records_max in 1..6_u32,
    ) {
        let mut memory = memory();
        memory.page_records_max = page_records_max;
        for &letter in &stored {
            ask(&mut memory, &format!("write {}", char::from(letter)));
        }
        let mut lines = String::new();
        let mut left: BTreeSet<u8> = stored;
        for (letter, is_put) in written {
            lines += &format!("{} {}; ", if is_put { "write" } else { "erase" }, char::from(letter));
            if is_put { left.insert(letter) } else { left.remove(&letter) };
        }
        let bounds = format!("{} {}", char::from(start), char::from(end));
        let replies = ask(&mut memory, &format!("{lines}forwards {bounds}; backwards {bounds}"));
        let within = left.iter().copied().filter(|letter| (start..end).contains(letter)).map(char::from);
        let up: String = within.clone().collect();
        let down: String = within.rev().collect();
        assert!(replies.ends_with(&format!("<{up}>; <{down}>")), "{replies}");
    }
}
