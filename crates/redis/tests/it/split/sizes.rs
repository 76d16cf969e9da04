//! Each group keeps to its share of a bucket's size.

use std::ops::Range;

use torc_redis::Memory;
use torc_redis::notifications::parse_events;
use torc_txn::groups::{CoordinatorTask, Report};
use torc_txn::names::{Owner, owner_of};
use torc_txn::{Eviction, Size};

use super::{Bucket, MIDDLE};
use crate::lines::{ask, pipeline, transaction};

const BYTES_MAX: u64 = 40_000;

fn cache(mut bucket: Bucket, eviction: Eviction) -> Bucket {
    let bytes_max = BYTES_MAX;
    bucket.change(|context| context.size = Size { bytes_max, eviction });
    bucket
}

fn value() -> String {
    "x".repeat(100)
}

fn fill(group: &mut Memory, prefix: &str, numbers: Range<usize>) {
    for number in numbers {
        assert_eq!(ask(group, &format!("SET {prefix}{number} {} EX 9000", value())), "OK");
    }
}

/// The bytes of the keys that the first group has in the lower slots, and the second in the upper ones.
fn stored(bucket: &Bucket) -> [u64; 2] {
    [0, 1].map(|place| {
        let is_own = |name: &[u8]| matches!(owner_of(name), Owner::Slot(slot) if usize::from(slot / MIDDLE) == place);
        let records = bucket.groups[place].records.iter();
        let own = records.filter(|(name, _)| matches!(name[..], [0, 1, b'E' | b'H', ..]) && is_own(name));
        own.map(|(name, record)| (name.len() + record.len()) as u64).sum()
    })
}

fn assert_counted(bucket: &mut Bucket) {
    let numbers = bucket.ask("TORC.KEYSPACE");
    let bytes = stored(bucket).iter().sum::<u64>();
    assert!(numbers.ends_with(&format!(" {bytes}]")), "{numbers} for {bytes}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn transactions_evict_in_all_their_groups_and_the_keys_that_they_read_stay() {
    for eviction in [Eviction::AllKeysLru, Eviction::VolatileLfu] {
        let mut bucket = cache(Bucket::of_two_groups(), eviction);
        bucket.run(transaction("SET a hot EX 9000; SET b hot EX 9000"), |_| {});
        for number in 0..1_000 {
            let set = |prefix| format!("SET {prefix}{number} {} EX 9000", value());
            let job = transaction(&format!("{}; {}", set("one"), set("other")));
            assert_eq!(bucket.run(job, |_| {}), "[OK OK]");
            assert_eq!(bucket.ask("MGET a b"), "[hot hot]");
        }
        for bytes in stored(&bucket) {
            assert!(bytes.abs_diff(BYTES_MAX / 2) < 500, "{bytes} with {eviction:?}");
        }
        assert_counted(&mut bucket);
    }
}

#[test]
fn the_records_of_slots_that_have_left_neither_count_nor_are_evicted() {
    for (eviction, keeps_copy) in [
        (Eviction::AllKeysLru, true),
        (Eviction::VolatileTtl, true),
        (Eviction::AllKeysLru, false),
    ] {
        let mut bucket = cache(Bucket::of_one_group(), eviction);
        fill(&mut bucket.groups[0], "key", 0..200);
        // It grows behind the copy, until its slot is locked.
        bucket.split(|parent| drop(parent.call(&pipeline("APPEND a 0123456789"))));
        if !keeps_copy {
            bucket.release_copy();
        }
        let left = |bucket: &Bucket| {
            let is_upper = |name: &&bytes::Bytes| matches!(owner_of(name), Owner::Slot(slot) if slot >= MIDDLE);
            bucket.groups[0].records.keys().filter(is_upper).count()
        };
        let left_before = left(&bucket);
        assert_counted(&mut bucket);
        fill(&mut bucket.groups[0], "{b}", 0..300);
        assert!(
            stored(&bucket)[0].abs_diff(BYTES_MAX / 2) < 200,
            "{:?}",
            stored(&bucket)
        );
        assert_eq!(left(&bucket), left_before);
        bucket.groups[0].page_records_max = 20;
        for _ in 0..50 {
            bucket.groups[0].sweep_once();
            assert_counted(&mut bucket);
        }
        assert_eq!(left(&bucket), if keeps_copy { left_before } else { 0 });
    }
}

#[test]
fn a_key_is_not_evicted_while_a_transaction_holds_it() {
    for eviction in [Eviction::AllKeysLru, Eviction::VolatileTtl] {
        let mut bucket = cache(Bucket::of_two_groups(), eviction);
        bucket.ask("SET a held EX 10");
        let mut calls = 0;
        let reply = bucket.run(transaction("GET a; SET b 1"), |groups| {
            calls += 1;
            // After the second group's lock, and after it has prepared.
            if [2, 3].contains(&calls) {
                fill(&mut groups[1], "{d}", 1_000 * calls..1_000 * calls + 500);
            }
        });
        assert_eq!((&*reply, &*bucket.ask("GET a")), ("[held OK]", "held"));
        fill(&mut bucket.groups[1], "{d}", 0..2_000);
        assert_eq!(bucket.ask("GET a"), "nil");
    }
}

#[test]
fn without_eviction_a_full_group_refuses_transactions_until_its_deleted_elements_are_swept() {
    let mut bucket = cache(Bucket::of_two_groups(), Eviction::Never);
    bucket.ask(&format!("RPUSH a {}", vec![value(); 300].join(" ")));
    assert!(bucket.ask("MSET b 1 d 1").starts_with("OOM "));
    assert!(ask(&mut bucket.groups[1], "SET d 1").starts_with("OOM "));
    assert_eq!(bucket.ask("DEL a b"), "1");
    assert_eq!(bucket.ask("MSET b 1 d 1"), "OK");
}

#[test]
fn clients_hear_of_the_keys_that_a_transaction_has_evicted() {
    let mut bucket = Bucket::of_two_groups();
    bucket.ask(&format!("SET a {}", "x".repeat(BYTES_MAX as usize)));
    let mut bucket = cache(bucket, Eviction::AllKeysLru);
    bucket.change(|context| {
        context.events = parse_events(b"Ee").expect("letters");
        context.databases = 1;
    });
    assert_eq!(bucket.ask("MSET b 1 d 1"), "OK");
    let published = bucket.groups[1].sweep_once().published;
    assert_eq!(published, [("__keyevent@0__:evicted".into(), "a".into())]);
}

#[test]
fn a_cache_is_not_split_where_a_half_would_lose_the_room_for_its_keys() {
    for (prefixes, is_split) in [(["one", "other"], true), (["{b}", "{c}"], false)] {
        let mut bucket = cache(Bucket::of_one_group(), Eviction::AllKeysLru);
        prefixes
            .iter()
            .for_each(|prefix| fill(&mut bucket.groups[0], prefix, 0..140));
        // With tags, the upper half would have more than half of the slots and a quarter of the bytes.
        (0..100).for_each(|number| drop(ask(&mut bucket.groups[0], &format!("DEL {{c}}{number}"))));
        let task = CoordinatorTask::measure(bucket.map.clone(), bucket.groups[0].context, 0, None);
        let reports = bucket.drive(task, |_| {});
        assert!(
            matches!(
                (&reports[..], is_split),
                ([Report::Cuts(_)], true) | ([Report::Uneven], false)
            ),
            "{reports:?}"
        );
    }
}

#[test]
fn a_value_above_its_groups_share_is_refused_and_nothing_is_evicted() {
    let mut bucket = cache(Bucket::of_two_groups(), Eviction::AllKeysLru);
    let large = "x".repeat(BYTES_MAX as usize / 2);
    bucket.ask("MSET a kept b kept");
    for command in [
        "SET d",
        "APPEND a",
        "RPUSH d",
        "HSET d field",
        "XADD d * field",
        "MSET {d}1 small d",
    ] {
        let command = format!("{command} {large}");
        for reply in [ask(&mut bucket.groups[1], &command), bucket.ask(&command)] {
            assert!(reply.contains("share of the bucket's bytes_max is 20000;"), "{reply}");
        }
    }
    assert!(bucket.ask(&format!("MSET b lost d {large}")).starts_with("ERR "));
    bucket.groups[1].sweep();
    assert_eq!(bucket.ask("MGET a b d {d}1"), "[kept kept nil nil]");

    assert_eq!(bucket.ask(&format!("MSET b 1 d {}", &large[100..])), "OK");
    bucket.groups[1].sweep();
    assert_eq!(bucket.ask("EXISTS a d"), "2");
}

#[test]
fn a_value_that_a_split_has_left_above_its_groups_share_is_evicted_before_older_keys() {
    let mut bucket = cache(Bucket::of_one_group(), Eviction::AllKeysLru);
    fill(&mut bucket.groups[0], "{d}", 0..10);
    assert_eq!(bucket.ask(&format!("SET a {}", "x".repeat(30_000))), "OK");
    bucket.split(|_| {});
    bucket.groups[1].sweep();
    assert_eq!((&*bucket.ask("EXISTS a"), &*bucket.ask("DBSIZE")), ("0", "10"));
}

#[test]
fn while_a_lock_holds_up_deleted_elements_nothing_is_evicted_in_vain() {
    // Strings stay while the group is a little above its share. A list's elements would wait behind the deleted ones.
    for (command, values, share_percent) in [("SET", 1, 95), ("RPUSH", 50, 50)] {
        let mut bucket = Bucket::of_two_groups();
        bucket.ask(&format!("RPUSH a {}", vec![value(); 300].join(" ")));
        for key in ["{d}1", "{d}2"] {
            bucket.ask(&format!("{command} {key} {}", vec![value(); values].join(" ")));
        }
        assert_eq!(bucket.ask("DEL a"), "1");
        let size = Size {
            bytes_max: 2 * stored(&bucket)[1] * share_percent / 100,
            eviction: Eviction::AllKeysLru,
        };
        let mut calls = 0;
        bucket.run(transaction("GET a; SET b 1"), |groups| {
            calls += 1;
            // After the second group's lock.
            if calls == 2 {
                groups[1].context.size = size;
                groups[1].sweep_once();
            }
        });
        bucket.groups[1].sweep();
        assert_eq!(bucket.ask("EXISTS {d}1 {d}2"), "2", "{command}");
        assert!(stored(&bucket)[1] <= size.bytes_max / 2, "{command}");
    }
}

#[test]
fn a_survey_of_several_groups_is_no_use_of_their_keys() {
    for (job, left) in [
        (pipeline("MGET a b"), "[nil 1]"),
        (pipeline("TOUCH a b").without_touch(), "[nil 1]"),
        (pipeline("EXISTS a b"), "[1 nil]"),
        (pipeline("MGET a b").without_touch(), "[1 nil]"),
    ] {
        let mut bucket = cache(Bucket::of_two_groups(), Eviction::AllKeysLru);
        ask(&mut bucket.groups[0], "SET b 1; SET c 1; GET c");
        bucket.run(job.clone(), |_| {});
        bucket.groups[0].context.size.bytes_max = 2 * (stored(&bucket)[0] - 1);
        bucket.groups[0].sweep();
        assert_eq!(ask(&mut bucket.groups[0], "MGET c b"), left, "{job:?}");
    }
}
