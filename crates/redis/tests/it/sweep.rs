//! The expiry sweep deletes all that is dead, in bounded steps, and nothing else.

use std::collections::BTreeSet;

use torc_redis::Memory;
use torc_txn::feed::Call;
use torc_txn::limits::ANSWER_KEPT_MS;
use torc_txn::{Ending, Eviction, Size};

use crate::lines::{ask, records_in, tell};

fn filled(options: &str) -> Memory {
    let mut memory = Memory::new(None);
    for number in 0..1_500 {
        ask(&mut memory, &format!("set {number} {options}"));
    }
    memory
}

#[test]
fn keys_that_nobody_reads_expire_step_by_step() {
    let mut memory = filled("v px 5");
    memory.pass(5);
    assert_eq!(memory.sweep_once().writes, []);
    memory.pass(1);
    assert!((2..300).contains(&memory.sweep_once().writes.len()));
    memory.abort_after = Some(9);
    memory.sweep_once();
    memory.sweep();
    assert_eq!((records_in(&memory, b'H'), records_in(&memory, b'X')), (0, 0));
}

#[test]
fn expiry_keeps_up_with_writers() {
    let mut memory = filled("v px 5");
    memory.pass(6);
    memory.sweep_once();
    tell(&mut memory, "dbsize -> 500");
}

#[test]
fn the_next_leader_finishes_a_flush_and_spares_newer_keys() {
    let mut memory = filled("v");
    tell(&mut memory, "flushdb; set 7 new; keys * -> OK OK [7]");
    memory.sweep_once();
    assert_eq!(records_in(&memory, b'H'), 501);
    memory.change_leader();
    memory.sweep();
    assert_eq!((records_in(&memory, b'H'), records_in(&memory, b'N')), (1, 0));
    tell(&mut memory, "get 7 -> new");
}

#[test]
fn the_sweep_reads_nothing_while_nothing_is_due() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "set a 1 ex 5");
    memory.sweep();
    memory.reads = 0;
    memory.pass(5_000);
    assert_eq!((memory.sweep_once().writes.len(), memory.reads), (0, 0));
}

#[test]
fn the_records_of_a_large_key_follow_its_name_and_go_with_it() {
    let mut memory = Memory::new(None);
    let elements = (0..3_000)
        .map(|number| number.to_string())
        .collect::<Vec<_>>()
        .join(" ");
    ask(&mut memory, &format!("rpush a {elements}"));
    let records = records_in(&memory, b'E');
    assert!(records > 1);
    memory.page_records_max = 1;
    for ending in ["del b", "set b 1", "pexpire b 1", "rename b a"] {
        tell(&mut memory, "copy a c; rename c b -> 1 OK");
        memory.sweep();
        assert_eq!(records_in(&memory, b'E'), 2 * records);
        ask(&mut memory, ending);
        memory.pass(2);
        memory.sweep();
        assert_eq!(records_in(&memory, b'E'), records, "{ending}");
    }
    tell(&mut memory, &format!("lrange a 0 -1 -> [{elements}]"));
}

#[test]
fn answers_are_kept_for_an_hour() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "set a 1");
    for (ms, answers) in [(ANSWER_KEPT_MS, 1), (ANSWER_KEPT_MS / 4, 0)] {
        memory.pass(ms);
        memory.sweep();
        assert_eq!(records_in(&memory, b'A'), answers);
    }
}

/// Pages are short where tombstones lie between the keys.
#[test]
fn randomkey_makes_do_with_the_keys_of_a_few_short_pages() {
    let mut memory = filled("v");
    memory.page_records_max = 1;
    memory.reads = 0;
    ask(&mut memory, "randomkey");
    assert!((1..=6).contains(&memory.reads), "{} reads", memory.reads);
}

/// The names of the sweep's tasks that fail.
pub fn failing(memory: &Memory) -> Vec<&'static str> {
    let failures = memory.database().sweep_failures();
    failures.iter().map(|failure| failure.task).collect()
}

/// One unreadable key aborted every step of the sweep, so that nothing expired any more.
#[test]
fn an_unreadable_key_holds_up_no_other_expiry_and_expires_after_its_repair() {
    for (bad, good, task) in [
        ("set bad v px 5", "set good v px 6", "expiry of keys"),
        (
            "hsetex bad px 5 fields 1 f v",
            "hsetex good px 6 fields 1 f v",
            "expiry of hash fields",
        ),
    ] {
        let mut memory = Memory::new(None);
        ask(&mut memory, bad);
        memory.corrupt = memory.records.keys().filter(|name| name[2] == b'H').cloned().collect();
        ask(&mut memory, good);
        for _ in 0..200 {
            memory.pass(1_000);
            memory.sweep();
            assert_eq!(records_in(&memory, b'H'), 1);
            assert_eq!(failing(&memory), [task]);
        }
        memory.corrupt.clear();
        memory.pass(11_000);
        memory.sweep();
        assert_eq!(b"HX".map(|space| records_in(&memory, space)), [0, 0]);
        assert!(failing(&memory).is_empty());
    }
}

/// With slow steps, the retry of some unreadable key is always due.
#[test]
fn the_retries_of_many_unreadable_keys_hold_up_no_other_expiry() {
    let mut memory = Memory::new(None);
    for key in 0..30 {
        ask(&mut memory, &format!("set {key} v px 5"));
    }
    memory.corrupt = memory.records.keys().filter(|name| name[2] == b'H').cloned().collect();
    for _ in 0..2 {
        ask(&mut memory, "set good v px 6");
        for _ in 0..500 {
            memory.pass(500);
            memory.sweep_once();
        }
        assert_eq!(records_in(&memory, b'H'), 30);
    }
}

#[test]
fn an_abort_at_any_read_is_reported_for_its_task_until_that_succeeds() {
    let mut reported = BTreeSet::new();
    for steps in 0..40 {
        for evicts in [false, true] {
            let mut memory = Memory::new(None);
            memory.call(&Call::Mark { kept_ms: 1_000 }.job());
            ask(
                &mut memory,
                "set a v; flushdb; set b v px 5; hsetex h px 5 fields 1 f v; set c v",
            );
            memory.pass(10);
            memory.context.size = Size {
                bytes_max: 1 << 30,
                eviction: Eviction::AllKeysLru,
            };
            if evicts {
                memory.sweep();
                memory.context.size.bytes_max = 1;
            }
            memory.abort_after = Some(steps);
            let ending = memory.sweep_once().ending;
            let tasks = failing(&memory);
            assert!(steps == 0 || tasks.is_empty() || ending == Ending::Swept { is_more: true });
            reported.extend(tasks);
            memory.sweep();
            assert!(failing(&memory).is_empty(), "after {steps} steps");
            assert_eq!(
                b"HXN".map(|space| records_in(&memory, space)),
                [usize::from(!evicts), 0, 0]
            );
        }
    }
    let all = [
        "reading of the bucket's state",
        "count of the size",
        "expiry of keys",
        "cleanup of deleted keys",
        "expiry of stored answers",
        "eviction",
        "delayed flush",
        "expiry of hash fields",
        "trimming of the change feed",
    ];
    assert_eq!(reported, all.into());
}
