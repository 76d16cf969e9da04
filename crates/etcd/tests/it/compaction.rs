//! Compaction: what it keeps, that it frees all else, and the jump of revisions after a rescue.

use torc_etcd::limits::HISTORY_MS;
use torc_etcd::{Code, Error, InMemory};

use crate::bucket::Requests;

#[test]
fn the_floor_stays_readable_and_all_below_it_is_removed() {
    let mut bucket = InMemory::default();
    for round in 0..700 {
        bucket.put("kept", &round.to_string());
        bucket.put(&format!("kz{round}"), "gone");
    }
    bucket.delete_prefix("kz").unwrap();
    let floor = bucket.put("ko", "1");
    bucket.put("ko", "2");
    assert_eq!(bucket.compact(floor + 2), Err(Error::FUTURE_REVISION));
    bucket.compact(floor).unwrap();
    assert_eq!(bucket.compact(floor), Err(Error::COMPACTED));
    assert_eq!(bucket.at("k", floor - 1), Err(Error::COMPACTED));
    bucket.pass(6_000);
    assert_eq!(bucket.at("k", floor).unwrap(), "kept=699 ko=1");
    assert_eq!(b"KVW".map(|space| bucket.records_in(space)), [2, 3, 2]);
    let summary = bucket.summary().unwrap();
    assert_eq!((bucket.count(), summary.bytes), (2, "kept699ko1ko2".len() as u64));
}

#[test]
fn a_new_leader_finishes_the_sweep() {
    let mut bucket = InMemory::default();
    let last = (0..2_000).map(|_| bucket.put("k", "v")).max().unwrap();
    bucket.compact(last).unwrap();
    bucket.0.sweep();
    bucket.0.pass(6_000);
    bucket.0.sweep_once();
    assert!((2..2_000).contains(&bucket.records_in(b'V')));
    bucket.0.change_leader();
    bucket.pass(6_000);
    assert_eq!(bucket.records_in(b'V'), 2);
}

#[test]
fn history_of_more_than_a_day_is_compacted_by_itself() {
    let mut bucket = InMemory::default();
    let old = [bucket.put("k", "1"), bucket.put("k", "2")];
    bucket.pass(1_000);
    bucket.0.pass(HISTORY_MS / 2);
    bucket.put("k", "3");
    bucket.pass(1_000);
    assert_eq!(bucket.at("k", old[0]).unwrap(), "k=1");
    bucket.0.pass(HISTORY_MS / 2);
    bucket.pass(1_000);
    assert_eq!(bucket.at("k", old[0]), Err(Error::COMPACTED));
    assert_eq!(bucket.at("k", old[1]).unwrap(), "k=2");
}

#[test]
fn a_shorter_time_of_history_holds_at_once() {
    let mut bucket = InMemory::default();
    let [old, _] = ["1", "2"].map(|value| bucket.put("k", value));
    bucket.pass(120_000);
    assert_eq!(bucket.at("k", old).unwrap(), "k=1");
    bucket.0.context.history_ms = Some(60_000);
    bucket.pass(1_000);
    assert_eq!(bucket.at("k", old), Err(Error::COMPACTED));
}

#[test]
fn history_goes_early_once_no_majority_has_room() {
    let mut bucket = InMemory::default();
    let [old, _] = ["1", "2"].map(|value| bucket.put("k", value));
    bucket.put("other", "1");
    bucket.0.context.is_full = true;
    bucket.0.context.majority_has_room = true;
    bucket.pass(7_000);
    assert_eq!(bucket.at("k", old).unwrap(), "k=1");
    bucket.0.context.majority_has_room = false;
    bucket.pass(7_000);
    assert_eq!(bucket.at("k", old), Err(Error::COMPACTED));
    assert_eq!(bucket.records_in(b'V'), 2);
}

/// Each deletion needs its key's record, which is on the disk by the time that it is compacted.
#[test]
fn a_step_of_the_sweep_reads_only_a_few_key_records() {
    let mut bucket = InMemory::default();
    (0..1_000).for_each(|number| _ = bucket.put(&format!("k{number}"), "v"));
    bucket.delete_prefix("k").unwrap();
    let floor = bucket.put("last", "v");
    bucket.compact(floor).unwrap();
    bucket.0.change_leader();
    bucket.0.sweep();
    bucket.0.pass(6_000);
    while bucket.records_in(b'K') > 1 {
        let reads = bucket.0.reads;
        let events = bucket.records_in(b'W');
        bucket.0.sweep_once();
        assert!(bucket.0.reads - reads < 80 && bucket.records_in(b'W') < events);
    }
    assert_eq!(b"VW".map(|space| bucket.records_in(space)), [1, 1]);
}

#[test]
fn a_bucket_that_has_lost_its_state_gives_out_no_revision_again() {
    let mut bucket = InMemory::default();
    bucket.put("k", "v");
    bucket.0.records.retain(|name, _| !name.starts_with(b"\0\x01S"));
    bucket.0.change_leader();
    assert_eq!(bucket.at("k", 0).unwrap_err().code, Code::DataLoss);
}

#[test]
fn an_idle_bucket_is_swept_without_a_write() {
    let mut bucket = InMemory::default();
    let last = bucket.put("k", "v");
    bucket.compact(last).unwrap();
    bucket.pass(6_000);
    for _ in 0..3 {
        bucket.0.pass(100_000);
        assert_eq!(bucket.0.sweep_once().writes, []);
    }
}

#[test]
fn after_a_rescue_revisions_go_on_above_all_that_were_lost() {
    let mut bucket = InMemory::default();
    let last = bucket.put("k", "v");
    bucket.0.context.revision_min = 1_000;
    bucket.0.change_leader();
    assert_eq!(bucket.at("k", last), Err(Error::COMPACTED));
    assert_eq!(bucket.at("k", 1_001).unwrap(), "k=v");
    assert_eq!(bucket.put("k", "w"), 1_002);
    assert_eq!(bucket.summary().unwrap().floor, 1_001);
}
