//! Check against dirty reads: an answer needs a majority unless it may be stale, and shows only what is committed when
//! it is given. Clients would notice a violation only if the leader failed just then.

use torc_redis::{Memory, Reply};

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::{Call, CallFate, JOURNAL, Shape};
use crate::setup::Setup;

/// Checks that a call which has just ended can have reached a majority, and that an answered write is in a committed
/// entry.
pub(crate) fn check_majority(call: &Call, raft: &RaftChecker, setup: &Setup) -> Result<(), Violation> {
    if matches!(call.fate, CallFate::Unknown | CallFate::NotApplied) {
        return Ok(());
    }
    let needs_majority = setup.keeps_three_voters() && !matches!(call.shape, Shape::Stale);
    if needs_majority && call.ended_us - call.began_us < 2 * setup.network.delay_us.0 {
        return Violation::new(
            "acknowledged",
            format!("no other voter can have been asked so quickly: {call}"),
        );
    }
    if !call.is_read() && raft.log.last().map_or(0, |last| last.at_us) < call.began_us {
        return Violation::new(
            "acknowledged",
            format!("its answer is in no entry, so a repeat would run: {call}"),
        );
    }
    Ok(())
}

/// Checks that a read with Redis commands, which has just ended, shows only what is committed. The journal is a list to
/// which every write appends, so its length counts the writes.
pub(crate) fn check_read(call: &Call, committed: &mut Memory) -> Result<(), Violation> {
    let (CallFate::Ran(position, answers), true) = (&call.fate, call.is_read()) else {
        return Ok(());
    };
    committed.change_leader();
    // At time 0 no key has expired, so a key is absent below only if its deletion is committed.
    committed.context.time_ms = 0;
    let Reply::Integer(length) = committed.run(&["LLEN", JOURNAL]) else {
        panic!("the journal is a list")
    };
    if *position > length as usize {
        return Violation::new("durable reads", format!("only {length} writes are committed: {call}"));
    }
    let mut absent = call.commands.iter().zip(answers).filter(|pair| pair.1.is_empty());
    if *position == length as usize && absent.any(|pair| committed.run(&["EXISTS", &pair.0.key]) != Reply::Integer(0)) {
        return Violation::new(
            "durable reads",
            format!("a key is absent, and no deletion is committed: {call}"),
        );
    }
    Ok(())
}
