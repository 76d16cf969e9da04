//! The ttls of fields follow no step of the calendar.

use super::Bucket;
use crate::lines::{ask, pipeline, records_in, tell};

const HOUR_MS: u64 = 3_600_000;

#[test]
fn a_field_lives_for_its_ttl_whatever_the_calendar_does_and_also_after_a_split() {
    let mut bucket = Bucket::of_one_group();
    tell(&mut bucket.groups[0], "HSET a f 1; HPEXPIRE a 1000 FIELDS 1 f -> 1 [1]");
    bucket.change(|context| context.wall_ms += HOUR_MS);
    bucket.split(|_| {});
    let child = &mut bucket.groups[1];
    child.pass(1_000);
    child.sweep();
    tell(child, "HGET a f; HPTTL a FIELDS 1 f -> 1 [0]");
    child.change_leader();
    child.context.wall_ms -= 2 * HOUR_MS;
    child.pass(1);
    child.sweep();
    assert_eq!(records_in(child, b'H'), 0);
}

#[test]
fn a_sweep_that_stands_at_a_locked_field_or_key_says_how_far_it_lags() {
    for commands in ["HSET {a}x f 1; HPEXPIRE {a}x 1 FIELDS 1 f", "SET {a}x 1 PX 1"] {
        let mut bucket = Bucket::of_two_groups();
        let mut seen = None;
        ask(&mut bucket.groups[1], commands);
        bucket.run(pipeline("MSET a 1 b 2"), |groups| {
            let group = &mut groups[1];
            if seen.is_none() && group.database().lock_count() > 0 {
                for ms in [2, 1_000] {
                    group.pass(ms);
                    group.sweep();
                }
                seen = Some(group.database().sweep_backlog());
            }
        });
        assert_eq!(
            seen.map(|seen| (seen.records, seen.lag_ms)),
            Some((1, 1_001)),
            "{commands}"
        );
        bucket.groups[1].sweep();
        assert_eq!(bucket.groups[1].database().sweep_backlog().records, 0);
    }
}

#[test]
fn a_field_keeps_its_ttl_in_a_group_with_another_time() {
    let mut bucket = Bucket::of_two_groups();
    bucket.ask("HSET a f 1 g 2 lasting 3");
    bucket.ask("HPEXPIRE a 1000 FIELDS 2 f g");
    // The first group starts its calendar an hour later, and its time is ahead.
    bucket.change(|context| context.wall_ms += HOUR_MS);
    bucket.groups[0].context.time_ms += 500_000;
    assert_eq!(bucket.ask("COPY a b"), "1");
    assert_eq!(bucket.ask("RENAME a c"), "OK");
    assert_eq!(bucket.ask("RENAME c d"), "OK");
    bucket.change(|context| context.wall_ms += HOUR_MS);
    for (group, key) in bucket.groups.iter_mut().zip(["b", "d"]) {
        group.pass(1_000);
        assert_eq!(ask(group, &format!("HLEN {key}")), "3");
        // Each move adds the time that its locks took.
        group.pass(3);
        group.sweep();
        assert_eq!(ask(group, &format!("HKEYS {key}")), "[lasting]");
    }
}

/// Release 0.3.0 had no steady calendar, and none is started while the wall clock is disputed.
#[test]
fn a_ttl_that_was_set_before_the_steady_calendar_goes_on() {
    let mut group = Bucket::of_one_group().groups.remove(0);
    group.context.is_wall_clock_skewed = true;
    tell(&mut group, "HSET a old 1 new 2; HPEXPIRE a 1000 FIELDS 1 old -> 2 [1]");
    let root = group.records.iter().find(|(name, _)| name[2] == b'R');
    assert_eq!(
        root.map(|(_, record)| record[0]),
        Some(1),
        "that version has no calendar"
    );
    group.pass(400);
    group.context.is_wall_clock_skewed = false;
    tell(&mut group, "HPEXPIRE a 1000 FIELDS 1 new -> [1]");
    group.context.wall_ms += HOUR_MS;
    tell(&mut group, "HPTTL a FIELDS 2 old new -> [600 1000]");
}

#[test]
fn a_field_from_the_backup_of_a_group_that_had_an_outage_expires_at_its_date() {
    let [mut old, mut new] = [(); 2].map(|()| Bucket::of_one_group().groups.remove(0));
    tell(&mut old, "HSET a f 1 g 2; HPEXPIRE a 1000 FIELDS 1 f -> 2 [1]");
    old.context.wall_ms += HOUR_MS;
    tell(&mut old, "HPEXPIRE a 1000 FIELDS 1 f -> [1]");
    new.context.wall_ms = old.context.wall_ms;
    let data = old.records.iter().filter(|(name, _)| torc_txn::names::is_data(name));
    new.records
        .extend(data.map(|(name, record)| (name.clone(), record.clone())));
    new.change_leader();
    new.sweep();
    tell(&mut new, "HPTTL a FIELDS 1 f -> [1000]");
    new.pass(1_001);
    tell(&mut new, "HKEYS a -> [g]");
}
