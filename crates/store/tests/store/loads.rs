//! Tests of cache misses: reads that wait for the disk leave the node's thread, and never hide what was written
//! meanwhile.

use std::time::{Duration, Instant};

use torc_core::model::bucket::StorageClass;
use torc_core::model::storage::{CachedRecords, StoreReply};

use crate::harness::{Dir, MARKER, TIMEOUT, Tested, get, key, put, record};

const DELAY: Duration = Duration::from_millis(40);

/// A store just opened on keys 0 to 499, whose reads have turned out to be slow.
fn slow() -> Tested {
    let mut tested = Dir::in_memory().open();
    tested.fill(0..500, |_| b"old".to_vec());
    let mut tested = tested.stop().open();
    tested.store.faults().read_delay = DELAY;
    tested.holds(0..5, |_| b"old".to_vec());
    tested
}

#[test]
fn reads_that_wait_for_the_disk_hold_up_nobody_and_wait_together() {
    let mut tested = slow();
    // A busy machine may make any try late. Inline or sequential reads make all of them late.
    let is_in_time = |first: u64| {
        let begun = Instant::now();
        let tokens: Vec<_> = (first..first + 8).map(|at| tested.submit(get(&key(at)))).collect();
        let at_hand = tested.store.at_hand(&key(60), StorageClass::Disk);
        assert_eq!(at_hand, None, "it would take long");
        let known = tested.submit(get(&key(0)));
        assert!(tested.answered.contains_key(&known), "it is in memory");
        let held_up = begun.elapsed();
        for token in tokens {
            assert_eq!(tested.wait(token), StoreReply::Record(record(b"old")));
        }
        held_up < DELAY && begun.elapsed() < 6 * DELAY
    };
    assert!((100..500).step_by(8).any(is_in_time));
    // They are cached, and reads that turn out to be quick again are done inline.
    let known = tested.submit(get(&key(107)));
    assert!(tested.answered.contains_key(&known));
    tested.store.faults().read_delay = Duration::ZERO;
    let until = Instant::now() + TIMEOUT;
    let mut absent = 1_000;
    while tested.store.at_hand(&key(90), StorageClass::Disk).is_none() {
        assert!(Instant::now() < until, "reads stay with the loaders");
        tested.ask(get(&key(absent)));
        absent += 1;
    }
    let at_hand = tested.store.at_hand(&key(90), StorageClass::Disk).flatten();
    assert_eq!(at_hand.cloned(), record(b"old"));
}

#[test]
fn a_record_that_is_written_while_it_is_loaded_is_shown_as_written() {
    let mut tested = slow();
    let first = tested.submit(get(&key(70)));
    let second = tested.submit(get(&key(70)));
    tested.run([put(key(70), record(b"new"))]);
    assert_eq!(tested.get(&key(70)), Ok(record(b"new")));
    // The earlier reads may give either value. The cache must not keep it.
    assert_eq!(tested.wait(first), tested.wait(second));
    assert_eq!(tested.get(&key(70)), Ok(record(b"new")));
}

/// If a stop wrote its marker only after all threads had ended, a node killed during a long merge would have none.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_stop_is_clean_before_the_other_threads_have_ended() {
    let mut tested = slow();
    let long = Duration::from_secs(3);
    let begun = Instant::now();
    tested.store.faults().read_delay = long;
    tested.submit(get(&key(70)));
    tested.store.stop(Some(MARKER), b"").expect("a clean stop");
    assert!(begun.elapsed() < long, "it waited for the read");
    assert_eq!(tested.dir.copy().open().boot.marker, Some(MARKER));
}
