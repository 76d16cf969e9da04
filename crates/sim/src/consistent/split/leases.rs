//! Lease checker, in the simulation's true time. A *lease* is a key with a ttl and a fencing token. No lease ends early
//! by more than the drift of clocks, whichever Raft groups its transactions had, and tokens rise. Without faults no
//! lease ends late either.

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate};
use crate::languages::lists::{Script, Step};
use crate::setup::consistent::DRIFT_PPM_MAX;

/// How late a lease may end without faults, in microseconds. A group's clock stands still while its leader changes.
const LATE_US_MAX: u64 = 1_000_000;

/// A call that has asked for a lease, or to extend it.
struct LeaseCall<'a> {
    call: &'a Call,
    lease: u8,
    ttl_us: u64,
    is_extension: bool,
    /// The lease's token; 0 if the call was refused.
    token: i64,
}

pub(super) fn check(calls: &[Call], jobs: &[Script], is_calm: bool) -> Result<(), Violation> {
    let mut uses = Vec::new();
    for (call, job) in calls.iter().zip(jobs) {
        if let (CallFate::Ran(_, answers), step @ (Step::Lease(lease, ms) | Step::Extend(lease, ms))) =
            (&call.fate, job.steps[0])
        {
            uses.push(LeaseCall {
                call,
                lease,
                ttl_us: ms * 1_000,
                is_extension: matches!(step, Step::Extend(..)),
                token: answers[0][0],
            });
        }
    }
    for later in &uses {
        let holders = || {
            uses.iter()
                .filter(|other| other.lease == later.lease && other.token > 0)
        };
        let is_free = (later.token > 0) != later.is_extension;
        for holder in holders().filter(|holder| holder.call.ended_us < later.call.began_us) {
            let until_us = holder.call.began_us + holder.ttl_us * 1_000_000 / (1_000_000 + DRIFT_PPM_MAX);
            let is_early = is_free && later.call.ended_us < until_us;
            let is_lower = (1..holder.token + i64::from(!later.is_extension)).contains(&later.token);
            if is_early || is_lower {
                return Violation::new("locks", format!("{} follows {}", later.call, holder.call));
            }
        }
        let explains = |holder: &LeaseCall<'_>| {
            let until_us = holder.call.ended_us + holder.ttl_us + LATE_US_MAX;
            let is_held = (holder.call.began_us..until_us).contains(&later.call.began_us)
                || (later.call.began_us..=later.call.ended_us).contains(&holder.call.began_us);
            is_held && holder.call.number != later.call.number
        };
        let are_all_known = calls.iter().all(|call| call.fate != CallFate::Unknown);
        if is_calm && are_all_known && !is_free && !holders().any(explains) {
            return Violation::new("locks", format!("the lease should have ended before {}", later.call));
        }
    }
    Ok(())
}
