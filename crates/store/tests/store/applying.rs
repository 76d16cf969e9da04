//! Tests of applying Raft entries: with an apply marker where the entry lies in the segment being written, and
//! otherwise by logging its records again.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::consistent::records;
use torc_core::model::causality::Record;
use torc_core::model::storage::{Apply, LogChange, Range, StoreError, StoreOp};
use torc_core::raft::{Content, Entry};

use crate::harness::{BUCKET, Dir, Tested, scan};

const GROUP: GroupId = GroupId(1);

/// The records, by their numbers.
type Model = BTreeMap<u64, Bytes>;

/// The data of an entry. A value of `None` removes its record.
pub fn data(changes: &[(u64, Option<&[u8]>)]) -> Bytes {
    let mut data = Vec::new();
    for (number, value) in changes {
        data.push(8);
        data.extend(number.to_be_bytes());
        data.push(value.is_some().into());
        if let Some(value) = value {
            data.push(
                u8::try_from(value.len())
                    .ok()
                    .filter(|length| *length < 128)
                    .expect("short"),
            );
            data.extend(*value);
        }
    }
    data.into()
}

/// Stores an entry, and drops the one a hundred before it.
pub fn log(index: u64, data: &Bytes) -> StoreOp {
    let content = Content::Data(Bytes::new());
    StoreOp::ChangeLog(Box::new(LogChange {
        group: GROUP,
        start: index.saturating_sub(100),
        after: index - 1,
        entries: vec![Entry { term: 1, content }.to_bytes()],
        to_apply: vec![(index, data.clone())],
        ..LogChange::default()
    }))
}

pub fn apply(entries: &[(u64, Bytes)]) -> StoreOp {
    StoreOp::Apply(Apply {
        group: GROUP,
        bucket: BUCKET,
        entries: entries.into(),
        records: entries.iter().flat_map(|(_, data)| records::changes_in(data)).count() as u64,
    })
}

fn log_and_apply(tested: &mut Tested, index: u64, data: Bytes) {
    tested.run([log(index, &data), apply(&[(index, data)])]);
}

/// A store whose log has one entry that writes nothing.
fn begun(dir: &Dir) -> Tested {
    let mut tested = dir.open();
    log_and_apply(&mut tested, 1, data(&[]));
    tested
}

fn get(tested: &mut Tested, number: u64) -> Result<Option<Arc<Record>>, StoreError> {
    tested.get(&records::key_of(BUCKET, &number.to_be_bytes()))
}

/// All records as a scan finds them. Reading each by itself must give the same.
fn contents(tested: &mut Tested) -> Model {
    let (start, end) = records::bounds(BUCKET);
    let range = Range {
        bucket: BUCKET,
        start,
        end: Some(end),
    };
    let page = tested.page(scan(range, u32::MAX, usize::MAX, false));
    assert_eq!((&page.damaged, &page.next), (&vec![], &None));
    let of_record = |(key, record): (_, Arc<Record>)| {
        assert_eq!(tested.get(&key), Ok(Some(record.clone())));
        assert_eq!(*record, Record::plain(records::value_of(&record)));
        (key.hash64(), records::value_of(&record))
    };
    page.records.into_iter().map(of_record).collect()
}

/// Where the newest segment has these bytes.
fn places_of(dir: &Dir, bytes: &[u8]) -> Vec<usize> {
    let segment = std::fs::read(dir.segments().pop().expect("a segment")).expect("readable");
    (0..segment.len())
        .filter(|at| segment[*at..].starts_with(bytes))
        .collect()
}

/// Entry `index` writes, empties and removes some of `among` records.
fn changes(index: u64, count: u64, among: u64, model: &mut Model) -> Bytes {
    let values = Vec::from_iter((0..count).map(|at| {
        let number = (index * 7_919 + at) % among;
        let value = match (index + number) % 7 {
            0 => None,
            1 => Some(Bytes::new()),
            _ => Some(Bytes::from(format!("{number} of {index}"))),
        };
        match value.clone() {
            Some(value) => model.insert(number, value),
            None => model.remove(&number),
        };
        (number, value)
    }));
    data(&Vec::from_iter(
        values.iter().map(|(number, value)| (*number, value.as_deref())),
    ))
}

#[test]
fn a_value_is_logged_once_and_is_there_after_a_crash_and_after_a_flush() {
    let dir = Dir::new();
    let mut tested = begun(&dir);
    log_and_apply(
        &mut tested,
        2,
        data(&[(1, Some(b"the only copy")), (2, Some(b"")), (3, Some(b"3"))]),
    );
    log_and_apply(&mut tested, 3, data(&[(3, None)]));
    let model = Model::from([(1, "the only copy".into()), (2, "".into())]);
    assert_eq!(contents(&mut tested), model);
    assert_eq!(places_of(&dir, b"the only copy").len(), 1);
    let mut tested = tested.end().open();
    assert_eq!(contents(&mut tested), model);
    tested.until(|store| store.stats().flushes > 0);
    assert_eq!(contents(&mut tested.end().open()), model);
}

#[test]
fn an_entry_that_was_replaced_or_never_applied_writes_nothing() {
    let dir = Dir::new();
    let mut tested = begun(&dir);
    tested.run([log(2, &data(&[(1, Some(b"replaced"))]))]);
    log_and_apply(&mut tested, 2, data(&[(2, Some(b"committed"))]));
    tested.run([log(3, &data(&[(3, Some(b"uncommitted"))]))]);
    assert_eq!(
        contents(&mut tested.end().open()),
        Model::from([(2, "committed".into())])
    );
}

#[test]
fn what_is_applied_counts_even_if_the_log_has_other_data_at_that_index() {
    let dir = Dir::new();
    let mut tested = begun(&dir);
    let logged = data(&[(1, Some(b"old"))]);
    let applied = data(&[(1, Some(b"new"))]);
    tested.run([log(2, &logged), apply(&[(2, applied)])]);
    assert_eq!(contents(&mut tested.end().open()), Model::from([(1, "new".into())]));
}

#[test]
fn a_cached_record_is_not_shown_after_an_entry_has_changed_it() {
    let mut tested = begun(&Dir::new());
    for (index, value) in [(2, Some(&b"first"[..])), (3, Some(b"second")), (4, None)] {
        log_and_apply(&mut tested, index, data(&[(1, value)]));
        let found = get(&mut tested, 1).expect("readable");
        assert_eq!(found.as_deref().map(records::value_of).as_deref(), value);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn wherever_a_crash_cuts_the_log_the_records_are_those_of_some_applied_entry() {
    let mut tested = begun(&Dir::new());
    let mut states = vec![Model::new()];
    let mut waiting = Vec::new();
    for index in 2..20 {
        let mut model = states[states.len() - 1].clone();
        // Each entry is applied after the next one is logged.
        let data = changes(index, 4, 9, &mut model);
        tested.run([log(index, &data), apply(&waiting)]);
        waiting = vec![(index, data)];
        states.push(model);
    }
    let dir = tested.end();
    let whole = std::fs::read(&dir.segments()[0]).expect("readable");
    let end = whole.iter().rposition(|byte| *byte != 0).expect("written") + 1;
    let mut found = 0;
    for cut in (24..end).step_by(67).chain([whole.len()]) {
        let copy = dir.copy();
        std::fs::write(&copy.segments()[0], &whole[..cut]).expect("writable");
        let records = contents(&mut copy.open());
        let now = (found..states.len()).find(|state| states[*state] == records);
        found = now.unwrap_or_else(|| panic!("cut at {cut}, after state {found}: {records:?}"));
    }
    assert_eq!(found, states.len() - 2, "all but the last entry were applied");
}

/// Batches of entries straddle the ends of segments, so some have both markers and records.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn entries_of_earlier_segments_are_applied_too_and_their_segments_go() {
    let dir = Dir::in_memory();
    let mut tested = begun(&dir);
    let mut model = Model::new();
    let mut waiting = Vec::new();
    for index in 2..400 {
        let data = changes(index, 100, 9_000, &mut model);
        tested.run([log(index, &data)]);
        waiting.push((index, data));
        if index % 3 == 0 {
            let later = waiting.split_off(waiting.len() - 1);
            tested.run([apply(&std::mem::replace(&mut waiting, later))]);
        }
        if index == 200 {
            tested = tested.end().open();
        }
    }
    tested.run([apply(&waiting)]);
    assert_eq!(contents(&mut tested), model);
    assert!(dir.segments().pop() > Some(dir.join("store/log/00000005.log")));
    tested.until(|_| dir.segments().len() <= 2);
    assert_eq!(contents(&mut tested.end().open()), model);
}

#[test]
fn a_value_that_is_damaged_within_its_entry_reads_as_damaged_also_after_its_flush() {
    let dir = Dir::new();
    let mut tested = begun(&dir);
    log_and_apply(&mut tested, 2, data(&[(1, Some(b"struck")), (2, Some(b"spared"))]));
    let file = std::fs::File::options().write(true).open(&dir.segments()[0]);
    let at = places_of(&dir, b"struck")[0] as u64;
    file.and_then(|file| file.write_all_at(b"S", at)).expect("writable");
    for is_flushed in [false, true] {
        if is_flushed {
            tested.fill(1_000..10_000, |_| vec![1]);
            tested.until(|store| store.stats().flushes > 0);
        }
        assert_eq!(get(&mut tested, 1), Err(StoreError::Damaged));
        assert_eq!(get(&mut tested, 2), Ok(Some(Arc::new(Record::plain("spared".into())))));
    }
}
