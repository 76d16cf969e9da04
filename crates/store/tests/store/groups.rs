//! Tests of Raft logs: they outlast crashes, and the segments that they were written to.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::model::storage::{GroupLog, LogChange, StoreOp, StoreReply};

use crate::harness::{Dir, Tested};

/// The expected logs.
type Model = BTreeMap<GroupId, GroupLog>;

/// Changes the model as a group could: more entries, others in place of some, a later start, or a log that begins anew.
pub fn change(step: u64, model: &mut Model, group: GroupId) -> StoreOp {
    let log = model.entry(group).or_default();
    let draw = |below: u64| (step + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(step as u32) % below;
    let last = log.start + log.entries.len() as u64;
    let (start, after) = match draw(11) {
        0 => (last + 3, last + 3),
        1..4 => (log.start + draw(last - log.start + 1), last),
        4..6 => (log.start, log.start + draw(last - log.start + 1)),
        _ => (log.start, last),
    };
    let entry = |number: u64| Bytes::from(vec![step as u8; (number * 37 % 300) as usize]);
    let change = LogChange {
        group,
        head: Bytes::from(format!("head {step}")),
        snapshot: (start > log.start).then(|| Bytes::from(format!("page {step}"))),
        start,
        after,
        entries: (0..draw(5)).map(entry).collect(),
        to_apply: Vec::new(),
    };
    log.change(&change);
    StoreOp::ChangeLog(Box::new(change))
}

fn logs(tested: &Tested) -> Model {
    let logs = tested.boot.logs.iter();
    logs.map(|log| (log.group, log.clone())).collect()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn wherever_a_crash_cuts_the_log_each_change_is_there_wholly_or_not_at_all() {
    let mut tested = Dir::new().open();
    let mut states = vec![Model::new()];
    for step in 0..30 {
        let mut model = states[states.len() - 1].clone();
        tested.run([change(step, &mut model, GroupId(step % 2))]);
        states.push(model);
    }
    let dir = tested.end();
    let whole = std::fs::read(&dir.segments()[0]).expect("readable");
    let end = whole.iter().rposition(|byte| *byte != 0).expect("written") + 1;
    let mut found = 0;
    // The segment's first mark stays.
    for cut in (24..end).step_by(61).chain([whole.len()]) {
        let copy = dir.copy();
        std::fs::write(&copy.segments()[0], &whole[..cut]).expect("writable");
        let logs = logs(&copy.open());
        let now = (found..states.len()).find(|state| states[*state] == logs);
        found = now.unwrap_or_else(|| panic!("cut at {cut}, after state {found}: {logs:?}"));
    }
    assert_eq!(found, states.len() - 1, "all of it is there in the end");
}

#[test]
fn entries_are_read_back_up_to_the_first_one_that_is_gone() {
    let mut tested = Dir::new().open();
    let mut model = Model::new();
    let group = GroupId(1);
    for step in 0..30 {
        tested.run([change(step, &mut model, group)]);
        let log = &model[&group];
        for after in log.start.saturating_sub(1)..log.start + 3 {
            let upto = after + 3;
            assert_eq!(
                tested.ask(StoreOp::ReadLog { group, after, upto }),
                log.read(after, upto)
            );
        }
    }
}

/// After a restart a leader knows no sizes of its applied entries, and may ask for more than a message between nodes
/// can hold.
#[test]
fn long_entries_are_read_back_one_batch_at_a_time() {
    let mut tested = Dir::new().open();
    let group = GroupId(1);
    let lengths = [400 << 10, 400 << 10, 400 << 10, 2 << 20, 10];
    tested.run([StoreOp::ChangeLog(Box::new(LogChange {
        group,
        head: Bytes::from("head"),
        snapshot: None,
        start: 0,
        after: 0,
        entries: lengths.map(|length| Bytes::from(vec![1; length])).into(),
        to_apply: Vec::new(),
    }))]);
    let counts = [0, 2, 3, 4].map(|after| match tested.ask(StoreOp::ReadLog { group, after, upto: 5 }) {
        StoreReply::Entries(entries) => entries.len(),
        other => panic!("{other:?}"),
    });
    assert_eq!(counts, [2, 1, 1, 1]);
}

/// One group is idle while others and records fill segment after segment. Its few entries must not pin them all.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn what_a_resting_group_needs_moves_on_and_its_segments_go() {
    let dir = Dir::new();
    let mut model = Model::new();
    let mut waiting = Vec::new();
    let mut tested = dir.open();
    for round in 0..6 {
        for step in 0..400 {
            // Group 0 writes only in the first round.
            let group = GroupId(if round == 0 { step % 4 } else { 1 + step % 3 });
            waiting.push(tested.submit(change(round * 400 + step, &mut model, group)));
            if step % 40 == 0 {
                let first = (round * 400 + step) * 40;
                tested.fill(first..first + 1_600, |_| vec![1; 9]);
            }
        }
        for token in waiting.drain(..) {
            assert_eq!(tested.wait(token), StoreReply::Done);
        }
        if round % 2 == 1 {
            tested = tested.end().open();
            assert_eq!(logs(&tested), model, "round {round}");
        }
    }
    assert!(dir.segments()[0] > dir.join("store/log/00000003.log"));
    tested.until(|_| dir.segments().len() <= 2);
    assert_eq!(logs(&tested.end().open()), model);
}

/// The rewritten entries fill a segment. Its flush must not start another round of rewrites, and so on without end.
#[test]
#[ignore = "writes 65 MiB: cargo xtask ci tests"]
fn a_log_that_is_longer_than_a_segment_is_not_copied_again_and_again() {
    let mut tested = Dir::in_memory().open();
    tested.run([StoreOp::ChangeLog(Box::new(LogChange {
        group: GroupId(1),
        head: Bytes::new(),
        snapshot: None,
        start: 0,
        after: 0,
        entries: vec![vec![1; 1 << 20].into(); 65],
        to_apply: Vec::new(),
    }))]);
    let until = Instant::now() + Duration::from_secs(1);
    tested.until(|store| store.stats().flushes > 0 && Instant::now() > until);
    assert_eq!(tested.store.stats().commits, 1);
}
