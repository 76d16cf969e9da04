//! The change feed. The simulator checks it across leaders; these are its edges.

use torc_txn::feed::{BackupPoint, Call, Refusal, Watcher};
use torc_txn::{Ending, Job, Memory, Replies};

use crate::lines::{ask, memory};

fn replies(memory: &mut Memory, job: &Job) -> Replies {
    let Ending::Answered(replies) = memory.call(job).ending else {
        panic!("no answer")
    };
    replies
}

fn turn_on(memory: &mut Memory, kept_ms: u64) -> Watcher {
    Watcher::after(
        BackupPoint::of(&replies(memory, &Call::Mark { kept_ms }.job()))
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
