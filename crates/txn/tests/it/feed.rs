//! The change feed. The simulator checks it across leaders; these are its edges.

use std::collections::BTreeMap;

use torc_txn::feed::{BackupPoint, Call, Keys, Position, Refusal, SNAPSHOT_KEPT_MS, Snapshot, Watcher, Write};
use torc_txn::{Ending, Job, Memory, Name, Replies};

use crate::lines::{ask, memory};

fn replies(memory: &mut Memory, job: &Job) -> Replies {
    let Ending::Answered(replies) = memory.call(job).ending else {
        panic!("no answer")
    };
    replies
}

fn turn_on(memory: &mut Memory, kept_ms: u64) -> Watcher {
    Watcher::after(
        BackupPoint::of(&replies(memory, &Call::Watch { kept_ms }.job()))
            .unwrap()
            .revision,
    )
}

/// The keys of each commit up to now.
fn follow(memory: &mut Memory, watcher: &mut Watcher) -> Result<Vec<String>, Refusal> {
    let mut keys = Vec::new();
    loop {
        let commits = watcher.on_replies(&replies(memory, &watcher.job()))?;
        keys.extend(commits.iter().map(|commit| {
            commit
                .changes
                .iter()
                .map(|change| change.key[0] as char)
                .collect::<String>()
        }));
        if watcher.is_current() {
            return Ok(keys);
        }
    }
}

fn feed_records(memory: &Memory) -> usize {
    memory
        .records
        .keys()
        .filter(|name| name.starts_with(b"\0\0F") || name.starts_with(b"\0\0G"))
        .count()
}

#[test]
fn it_stores_nothing_before_the_first_mark_and_once_nobody_renews_it() {
    let mut memory = memory();
    ask(&mut memory, "put a 1");
    assert_eq!(feed_records(&memory), 0);
    let mut watcher = turn_on(&mut memory, 1_000);
    ask(&mut memory, "put b 1; get a; delete a; put c 1 if=*");
    assert_eq!(follow(&mut memory, &mut watcher).unwrap(), ["b", "a"]);
    for _ in 0..3 {
        memory.pass(100_000);
        memory.sweep();
    }
    ask(&mut memory, "put d 1");
    assert_eq!(feed_records(&memory), 0);
    turn_on(&mut memory, 1_000);
    assert!(matches!(follow(&mut memory, &mut watcher), Err(Refusal::TooOld { .. })));
}

#[test]
fn a_key_that_expires_between_a_read_and_the_first_mark_makes_that_revision_too_old() {
    let mut memory = memory();
    ask(&mut memory, "put a 1 ttl=10");
    let mut watcher = turn_on(&mut memory, 0);
    memory.pass(1_000);
    memory.sweep();
    turn_on(&mut memory, 60_000);
    assert!(matches!(follow(&mut memory, &mut watcher), Err(Refusal::TooOld { .. })));
}

#[test]
fn only_a_majority_of_full_disks_empties_it_and_a_reader_is_told() {
    let mut memory = memory();
    let mut watcher = turn_on(&mut memory, 3_600_000);
    ask(&mut memory, "put a 1; put b 1");
    memory.context.is_full = true;
    memory.context.majority_has_room = true;
    let before = feed_records(&memory);
    memory.sweep();
    assert_eq!(feed_records(&memory), before, "the other members have room");
    memory.context.majority_has_room = false;
    memory.pass(1_000);
    memory.sweep();
    assert_eq!(feed_records(&memory), 1, "only the topic is left");
    assert_eq!(follow(&mut memory, &mut watcher), Err(Refusal::TooOld { floor: 2 }));
}

#[test]
fn a_transaction_that_takes_many_records_and_pages_is_one_commit() {
    let mut memory = memory();
    let mut watcher = turn_on(&mut memory, 60_000);
    let puts = Vec::from_iter(('a'..='h').map(|key| format!("put {key} {}", "v".repeat(500_000)))).join("; ");
    let flags = |writer: &mut torc_txn::JobWriter| {
        writer.set_may_write();
        writer.set_transaction();
    };
    memory.call(&crate::lines::job_in(7, flags, &puts));
    assert!(feed_records(&memory) > 8);
    assert_eq!(
        Vec::from_iter(follow(&mut memory, &mut watcher).unwrap().iter().map(String::len)),
        [8]
    );
}

fn back_up(memory: &mut Memory, kept_ms: u64) -> u64 {
    let mark = BackupPoint::of(&replies(memory, &Call::Mark { kept_ms }.job()));
    mark.unwrap().revision
}

fn is_too_old(memory: &mut Memory, revision: u64) -> bool {
    matches!(
        follow(memory, &mut Watcher::after(revision)),
        Err(Refusal::TooOld { .. })
    )
}

fn backup_can_read(memory: &mut Memory, revision: u64) -> bool {
    Refusal::check(&replies(memory, &Call::Read(Position::after(revision)).job())).is_ok()
}

/// A backup turned the feed on, and a later watcher was shown values that had been deleted before it came.
#[test]
fn a_watcher_reads_nothing_that_only_a_backup_has_kept() {
    let mut memory = memory();
    let saved = back_up(&mut memory, 3_600_000);
    ask(&mut memory, "put a 1; delete a");
    assert!(is_too_old(&mut memory, saved));
    let mut watcher = turn_on(&mut memory, 1_000);
    assert!(is_too_old(&mut memory, saved) && is_too_old(&mut memory, watcher.revision() - 1));
    ask(&mut memory, "put b 1");
    assert_eq!(follow(&mut memory, &mut watcher).unwrap(), ["b"]);

    // Once no watcher has renewed it in time, the next one begins anew.
    memory.pass(600);
    ask(&mut memory, "put c 1");
    memory.pass(401);
    back_up(&mut memory, 3_600_000);
    assert!(is_too_old(&mut memory, watcher.revision()));
    turn_on(&mut memory, 1_000);
    assert!(is_too_old(&mut memory, watcher.revision()));
    assert!(backup_can_read(&mut memory, saved));
}

#[test]
fn watchers_and_backups_each_keep_their_own_retention() {
    let mut memory = memory();
    let first = turn_on(&mut memory, 1_000).revision();
    ask(&mut memory, "put a 1");
    let saved = back_up(&mut memory, 2_500);
    ask(&mut memory, "put b 1");
    let renew_after = |memory: &mut Memory, ms| {
        memory.pass(ms);
        turn_on(memory, 1_000);
        memory.sweep();
    };
    renew_after(&mut memory, 1_000);
    assert_eq!(follow(&mut memory, &mut Watcher::after(first)).unwrap(), ["a", "b"]);
    renew_after(&mut memory, 1);
    assert!(is_too_old(&mut memory, first) && is_too_old(&mut memory, saved));
    // The watchers' renewal now outlasts the backup's.
    renew_after(&mut memory, 900);
    assert!(backup_can_read(&mut memory, saved));
    renew_after(&mut memory, 900);
    assert!(!backup_can_read(&mut memory, saved));
}

#[test]
fn while_a_member_may_run_release_0_5_a_backup_sends_and_stores_nothing_new() {
    let from = Position::after(7);
    let [mark, read] =
        [Call::Mark { kept_ms: 9 }, Call::Follow(from)].map(|call| Call::for_release_0_5(call.job()).unwrap());
    assert!(mark.as_bytes().ends_with(&[1, 9]) && read.as_bytes().ends_with(&[2, 8, 0]));
    let records = [Call::Mark { kept_ms: 9 }, Call::Watch { kept_ms: 9 }].map(|call| {
        let mut memory = memory();
        memory.context.has_release_0_6 = false;
        replies(&mut memory, &call.job());
        memory.records.clone()
    });
    assert_eq!(records[0], records[1]);
}

/// Reads a snapshot, one record to a page. Returns its records, after `between` has run before each page.
fn snapshot(memory: &mut Memory, mut between: impl FnMut(&mut Memory)) -> Result<Vec<Write>, Refusal> {
    memory.page_records_max = 1;
    let [mut records, mut changes] = [BTreeMap::new(), BTreeMap::new()];
    let mut state: Option<Name> = None;
    loop {
        let now_ms = memory.context.wall_ms;
        let snapshot = Snapshot::resume(state.as_deref(), now_ms).unwrap();
        let replies = replies(memory, &snapshot.job());
        let (part, next) = snapshot.on_replies(&replies, &Keys { lasting_space: b'l' }, now_ms)?;
        if !part.records.is_empty() {
            between(memory);
        }
        records.extend(part.records);
        changes.extend(part.changes);
        state = next;
        if state.is_none() {
            records.extend(changes);
            return Ok(records.into_iter().filter(|(_, record)| record.is_some()).collect());
        }
    }
}

#[test]
fn a_snapshot_outlasts_the_feeds_retention_unless_its_reader_pauses_for_that_long() {
    let mut memory = memory();
    for key in 0..20 {
        ask(&mut memory, &format!("put k{key} old"));
    }
    let mut pages = 0;
    let records = snapshot(&mut memory, |memory| {
        ask(memory, &format!("delete k{pages}; put k{} new", pages + 5));
        pages += 1;
        memory.pass(SNAPSHOT_KEPT_MS / 3);
        memory.sweep();
    });
    assert!(pages > 6);
    let heads = memory.records.iter().filter(|(name, _)| name[2] == b'H');
    let heads = Vec::from_iter(heads.map(|(name, record)| (name.clone(), Some(record.clone()))));
    assert_eq!(records, Ok(heads));
    let paused = snapshot(&mut memory, |memory| {
        ask(memory, "put late 1");
        memory.pass(2 * SNAPSHOT_KEPT_MS);
        memory.sweep();
    });
    assert!(matches!(paused, Err(Refusal::TooOld { .. })), "{paused:?}");
    // Without a sweep the feed stays, as it does for backups. An old state must not read it.
    let paused = snapshot(&mut memory, |memory| memory.pass(SNAPSHOT_KEPT_MS + 1));
    assert!(matches!(paused, Err(Refusal::TooOld { .. })), "{paused:?}");
}

#[test]
fn a_raised_revision_is_not_given_out_again_after_a_rescue_has_lost_writes() {
    for jump in [1 << 31, 1 << 47] {
        let mut memory = memory();
        let revision = |memory: &mut Memory| {
            let mark = replies(memory, &Call::Mark { kept_ms: 0 }.job());
            BackupPoint::of(&mark).unwrap().revision
        };
        for raised in [jump, 5] {
            Refusal::check(&replies(&mut memory, &Call::Raise(raised).job())).unwrap();
        }
        let survivor = memory.records.clone();
        ask(&mut memory, "put a 1");
        assert_eq!(revision(&mut memory), jump + 1);
        memory.records = survivor;
        memory.change_leader();
        memory.context.revision_min = 1 << 44;
        assert!(revision(&mut memory) > jump + (1 << 40));
    }
}
