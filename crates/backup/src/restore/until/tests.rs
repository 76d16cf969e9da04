//! Tests of a restore to a moment (`--until`), with feeds (logs of writes) that were written under wrong clocks. A
//! record has a *date* by the wall clock and a *time* by its Raft group's own clock, both in seconds here. A correct
//! date is the time plus `RIGHT`. A *backup point* is a position in the feed with both.

use torc_txn::feed::{Position, Record, put_write};

use crate::format::manifest::SavedMark;
use crate::restore::until::cut::Cut;
use crate::restore::until::offsets::Outside;
use crate::restore::until::split::SplitCut;
use crate::restore::until::whole::{RUNS_MAX, Timeline};

const RIGHT: u64 = 1_700_000_000;
const HOUR: u64 = 3_600;
const DAY: u64 = 86_400;

fn point(revision: u64, time: u64, date: u64) -> SavedMark {
    SavedMark {
        revision,
        time_ms: time * 1_000,
        wall_ms: date * 1_000,
        ..SavedMark::default()
    }
}

/// A backup point whose date is stuck a day ahead, because dates never go back after a clock was ahead. It also has the
/// right date of the node that saved it.
fn held(revision: u64, time: u64) -> SavedMark {
    SavedMark {
        clock_ms: Some((RIGHT + time) * 1_000),
        ..point(revision, time, RIGHT + DAY)
    }
}

/// A record of the feed that deletes an item in this slot.
fn record(revision: u64, slot: u16, time: u64, date: u64) -> Record {
    let mut payload = vec![1, 1];
    put_write(&mut payload, &[[0, 1], [0, 0], [0, 0]].concat(), None);
    payload[6..8].copy_from_slice(&(slot << 2).to_be_bytes());
    payload.extend([0, 0, 0]);
    Record {
        position: Position { revision, part: 0 },
        time_ms: time * 1_000,
        wall_ms: date * 1_000,
        payload: payload.into(),
    }
}

/// How many changes a restore loads. Each reading is a time and a date; the first and the last are those of backup
/// points.
fn loaded(readings: &[(u64, u64)], until: u64) -> std::result::Result<usize, Outside> {
    let first = point(0, readings[0].0, readings[0].1);
    let (end_time, now) = readings[readings.len() - 1];
    let changes = (1..).zip(&readings[1..readings.len() - 1]);
    let records = Vec::from_iter(changes.map(|(revision, (time, date))| record(revision, 0, *time, *date)));
    loaded_of(&first, &records, &point(records.len() as u64, end_time, now), until)
}

fn loaded_of(
    first: &SavedMark,
    records: &[Record],
    end: &SavedMark,
    until: u64,
) -> std::result::Result<usize, Outside> {
    let mut timeline = Timeline::new(until * 1_000, first);
    records.iter().for_each(|record| timeline.on_record(record));
    timeline.on_present(end);
    let cut = timeline.cut(end.date_ms())?;
    let is_early = |record: &&Record| cut.date_of(record) <= until * 1_000;
    Ok(records.iter().take_while(is_early).count())
}

#[test]
fn a_right_moment_is_found_before_during_and_after_any_time_under_a_wrong_clock() {
    let errors = [DAY as i64, -(DAY as i64), 400, -400, 3_000_000_000, -(RIGHT as i64)];
    let times = [0, 100, 200, 300, 400, 500, 600];
    for (error, from, to) in errors
        .into_iter()
        .flat_map(|error| [(error, 0, 2), (error, 1, 2), (error, 2, 5)])
    {
        let is_wrong = |at: usize| (from..to).contains(&at);
        let reading = |at: usize| (RIGHT + times[at]).saturating_add_signed(if is_wrong(at) { error } else { 0 });
        let readings = Vec::from_iter((0..times.len()).map(|at| (times[at], reading(at))));
        // A clock that was behind from the start looks like a time in which the group was down. And a date that the
        // wrong clock has shown means that moment, unless the right one has shown it too.
        let is_shown = |at: usize| error.abs() == 400 && is_wrong(at) && is_wrong(at + 1);
        let is_clear = |at: &usize| !((from == 0 && error < 0 && is_wrong(*at)) || is_shown(*at));
        for at in (0..6).filter(is_clear) {
            assert_eq!(loaded(&readings, RIGHT + times[at] + 50), Ok(at), "{readings:?}");
        }
    }
}

#[test]
fn a_moment_at_which_the_group_was_down_has_all_before_it_and_nothing_after_it() {
    let readings = [(0, RIGHT), (10, RIGHT + 10), (9, RIGHT + HOUR), (20, RIGHT + HOUR + 11)];
    assert_eq!(loaded(&readings, RIGHT + 9), Ok(0));
    assert_eq!(loaded(&readings, RIGHT + 500), Ok(1));
    assert_eq!(loaded(&readings, RIGHT + HOUR), Ok(2));
    assert_eq!(loaded(&readings, RIGHT - 1), Err(Outside::Before));
    assert_eq!(loaded(&readings, RIGHT + DAY), Err(Outside::After));
}

#[test]
fn a_clock_that_is_behind_now_takes_moments_by_the_right_one_and_by_itself() {
    let behind = RIGHT - DAY;
    let readings = [
        (0, RIGHT),
        (10, RIGHT + 10),
        (30, behind + 30),
        (50, behind + 50),
        (60, behind + 60),
    ];
    let moments = [RIGHT + 5, RIGHT + 20, RIGHT + 40, behind + 40];
    assert_eq!(moments.map(|until| loaded(&readings, until)), [0, 1, 2, 2].map(Ok));
}

/// Readings that begin a run each, since the group is down for 10 s after every 10 s. Ten of them exceed the bound.
fn too_many_runs() -> Vec<(u64, u64)> {
    Vec::from_iter((0..RUNS_MAX as u64 + 10).map(|at| (10 * at, RIGHT + 20 * at)))
}

#[test]
fn a_moment_is_found_beyond_the_most_runs_while_the_clocks_are_right() {
    let readings = too_many_runs();
    for at in [RUNS_MAX - 1, RUNS_MAX + 5] {
        let (_, date) = readings[at];
        assert_eq!(loaded(&readings, date + 5), Ok(at));
    }
}

#[test]
fn a_wrong_clock_beyond_the_most_runs_refuses_the_moments_that_it_could_misplace() {
    let mut readings = too_many_runs();
    let [(_, early), (_, late)] = [readings[5], readings[RUNS_MAX + 5]];
    let (_, wrong) = &mut readings[RUNS_MAX + 2];
    *wrong += DAY;
    assert_eq!(loaded(&readings, late + 5), Err(Outside::Untracked));
    assert_eq!(loaded(&readings, early + 5), Ok(5));
    // The same feed without its first runs is within the bound.
    assert_eq!(loaded(&readings[RUNS_MAX..], late + 5), Ok(5));
}

#[test]
fn a_clock_that_stays_ahead_beyond_the_most_runs_refuses_the_moments_that_it_could_misplace() {
    let readings = too_many_runs();
    let [(_, until), (_, now)] = [readings[RUNS_MAX + 5], readings[RUNS_MAX + 9]];
    let mut timeline = Timeline::new(until * 1_000, &point(0, 0, RIGHT));
    for (at, (time, date)) in readings.into_iter().enumerate() {
        let error = if at > RUNS_MAX { DAY } else { 0 };
        timeline.on_point(&point(at as u64, time, date + error));
    }
    assert_eq!(timeline.cut(now * 1_000).err(), Some(Outside::Untracked));
}

#[test]
fn the_time_of_the_tables_bucket_decides_while_its_dates_are_held() {
    let records = [1, 2, 3].map(|revision| record(revision, 0, 10 * revision, RIGHT + DAY));
    let loaded = [5, 15, 35].map(|time| loaded_of(&held(0, 0), &records, &held(3, 40), RIGHT + time));
    assert_eq!(loaded, [0, 1, 3].map(Ok));
}

/// Which records of a split bucket are loaded. The time of the group from slot 100 on is 500 s behind the other's.
fn loaded_if_split(first: &SavedMark, mut end: SavedMark, records: &[Record], until: u64) -> Vec<bool> {
    end.group_times = vec![(0, end.time_ms), (100, end.time_ms - 500_000)];
    let cut = SplitCut::new(until * 1_000, first, first, Some(end)).expect("it has the moment");
    let mut records = records.to_vec();
    Cut::Split(Box::new(cut)).date(&mut records);
    records.iter().map(|record| record.wall_ms <= until * 1_000).collect()
}

#[test]
fn held_dates_of_a_split_bucket_are_replaced_by_the_time_of_each_group() {
    let change = |revision, slot, time| record(revision, slot, time, RIGHT + DAY);
    let records = [
        change(1, 0, 1_010),
        change(1, 100, 530),
        change(2, 1, 1_015),
        change(3, 2, 1_025),
    ];
    assert_eq!(
        loaded_if_split(&held(0, 1_000), held(3, 1_040), &records, RIGHT + 1_020),
        [true, false, true, false]
    );
}

#[test]
fn replaced_dates_tear_no_transaction_and_skip_no_change_of_a_slot() {
    let change = |revision, slot, time| record(revision, slot, time, RIGHT + DAY);
    let part = |mut record: Record| {
        record.position.part = Position::OF_TRANSACTION;
        record
    };
    let records = [
        part(change(1, 0, 1_010)),
        part(change(1, 100, 530)),
        change(2, 1, 1_021),
        part(change(3, 1, 1_019)),
        part(change(3, 101, 519)),
        change(4, 101, 519),
    ];
    assert_eq!(
        loaded_if_split(&held(0, 1_000), held(4, 1_040), &records, RIGHT + 1_020),
        [true, true, false, false, false, false]
    );
}

#[test]
fn a_split_bucket_keeps_right_dates_and_raises_those_that_a_slow_clock_held_still() {
    let records = [
        record(1, 100, 530, RIGHT + 1_030),
        record(2, 0, 1_010, RIGHT + 1_010),
        record(3, 1, 1_025, RIGHT + 1_010),
    ];
    let first = point(0, 1_000, RIGHT + 1_000);
    let end = point(3, 1_040, RIGHT + 1_040);
    assert_eq!(
        loaded_if_split(&first, end, &records, RIGHT + 1_020),
        [false, true, false]
    );
}
