//! The backlog that the expiry sweep reports, and that writers don't outrun the sweep.

use torc_redis::Memory;
use torc_txn::feed::Call;
use torc_txn::slots::SlotRange;
use torc_txn::{Ending, Split, SweepBacklog};

use crate::lines::{ask, records_in};

/// A whole bucket, and the only group of a split one.
fn both_kinds() -> [Memory; 2] {
    let slots = SlotRange::ALL;
    [None, Some(Split { salt: 1, slots })].map(|split| {
        let mut memory = Memory::new(None);
        memory.context.split = split;
        memory.sweep();
        memory
    })
}

fn backlog(memory: &Memory) -> SweepBacklog {
    memory.database().sweep_backlog()
}

/// Runs the commands for so many keys in place of `KEY`, as one pipeline. A value of `LONG` has a record of its own.
fn write(memory: &mut Memory, commands: &str, prefix: usize, keys: usize) {
    let commands = commands.replace("LONG", &"v".repeat(200));
    let of_key = |key| commands.replace("KEY", &format!("{prefix}:{key}"));
    ask(memory, &Vec::from_iter((0..keys).map(of_key)).join("; "));
}

/// Two steps, a second apart.
fn sweep_slowly(memory: &mut Memory) -> u64 {
    for _ in 0..2 {
        memory.pass(1_000);
        memory.sweep_once();
    }
    backlog(memory).records
}

fn assert_worked_off(memory: &mut Memory) {
    memory.page_records_max = u32::MAX;
    memory.sweep();
    assert_eq!(backlog(memory), SweepBacklog::default());
}

/// A thousand keys come due in a second, for seven seconds, and the sweep gets through half of them.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn expiries_that_wait_are_estimated_by_their_lag() {
    let of_fields = "HSET KEY f v; HPEXPIRE KEY 3000 FIELDS 1 f";
    for (commands, keys) in [("SET KEY v PX 3000", 100), (of_fields, 20)] {
        for mut memory in both_kinds() {
            memory.page_records_max = keys as u32 / 2;
            for round in 0..100 {
                write(&mut memory, commands, round, keys);
                memory.pass(100);
                memory.sweep_once();
            }
            let SweepBacklog { records, lag_ms } = backlog(&memory);
            let due = (records_in(&memory, b'H') - 30 * keys) as u64;
            assert!((3_300..3_800).contains(&lag_ms), "{commands}: {lag_ms} ms");
            assert!(records.abs_diff(due) < due / 8, "{commands}: {records} for {due}");
            assert_worked_off(&mut memory);
        }
    }
}

#[test]
fn expiry_that_is_held_is_no_backlog() {
    for mut memory in both_kinds() {
        write(&mut memory, "SET KEY v PX 5; TORC.HOLDEXPIRY 9000", 0, 10);
        assert_eq!(sweep_slowly(&mut memory), 0);
    }
}

#[test]
fn flushed_keys_and_deleted_collections_are_counted() {
    for mut memory in both_kinds() {
        write(&mut memory, "SET KEY v", 0, 100);
        memory.page_records_max = 10;
        ask(&mut memory, "FLUSHDB");
        // A whole bucket has a cleanup task of the flush too.
        assert!((80..=81).contains(&sweep_slowly(&mut memory)));
        assert_worked_off(&mut memory);

        write(&mut memory, "RPUSH KEY LONG; DEL KEY", 0, 100);
        assert_eq!(sweep_slowly(&mut memory), records_in(&memory, b'N') as u64);
        assert!(backlog(&memory).records > 0);
        assert_worked_off(&mut memory);
    }
}

#[test]
fn trimmed_elements_are_counted_until_they_are_swept() {
    for mut memory in both_kinds() {
        for _ in 0..60 {
            ask(&mut memory, &format!("RPUSH k{}", " v".repeat(1_000)));
        }
        memory.sweep();
        ask(&mut memory, "LTRIM k 0 999");
        let [first, second] = [(); 2].map(|()| sweep_slowly(&mut memory));
        assert!(60_000 > first && first > second && second > 10_000, "{first}, {second}");
        assert_worked_off(&mut memory);
    }
}

/// The records after each of two runs of rounds. In each round the sweep has one step, and those that it is owed.
fn records_under(commands: &str, jobs: usize, keys: usize, has_feed: bool, is_paid: bool) -> [usize; 2] {
    let [mut memory, _] = both_kinds();
    let is_more = |memory: &mut Memory| memory.sweep_once().ending == Ending::Swept { is_more: true };
    [0, 1].map(|run| {
        for round in 0..6 {
            if has_feed {
                memory.call(&Call::Mark { kept_ms: 1_000 }.job());
            }
            let mut is_due = is_more(&mut memory);
            for job in 0..jobs {
                write(&mut memory, commands, (run * 6 + round) * jobs + job, keys);
                while is_paid && is_due && memory.database().is_sweep_owed() {
                    is_due = is_more(&mut memory);
                }
            }
            memory.pass(1_000);
        }
        memory.records.len()
    })
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn rounds_that_bring_more_garbage_than_a_step_deletes_do_not_outrun_the_sweep() {
    for (commands, jobs, keys, has_feed) in [
        ("SET KEY v PX 1", 40, 50, false),
        ("HSET KEY f v; HPEXPIRE KEY 1 FIELDS 1 f", 8, 50, false),
        ("RPUSH KEY LONG; DEL KEY", 8, 50, false),
        // The feed has a record for each job.
        ("SET k v", 2_000, 1, true),
    ] {
        let [unpaid, paid] = [false, true].map(|is_paid| records_under(commands, jobs, keys, has_feed, is_paid));
        assert!(unpaid[1] > unpaid[0] * 5 / 4, "{commands}: {unpaid:?}");
        assert!(paid[1] < unpaid[0] * 5 / 4, "{commands}: {paid:?} and {unpaid:?}");
    }
}
