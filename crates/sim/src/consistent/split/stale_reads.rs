//! Checker of *stale* reads, which a follower may answer, in a split bucket whose clients append to lists. Such a read
//! shows no part of a transaction without the rest, and misses no append that its Raft group had applied more than a
//! few seconds before. `history` checks that it shows a state which the list once had.

use torc_core::base::limits::STALE_MS_MAX;
use torc_core::raft::ELECTION_TIMEOUT_MS;

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate, Shape};
use crate::consistent::split::history::{Applied, ListEntry, Versions, entries_in};
use crate::coverage::Situation;
use crate::faults::SLOW_PEER_US_MAX;
use crate::setup::{FaultKind, Setup};
use crate::world::World;

/// A margin for the drift of clocks, late timers, and the time until a follower is told, in microseconds.
const SLACK_US: u64 = 300_000;

/// How old a stale read may be. A follower serves for a while after a leader's message. That message may have been in
/// flight for long, and its sender may have been without a majority for as long as a leader waits before it steps down.
fn staleness_us_max(setup: &Setup) -> u64 {
    let network = &setup.network;
    let tail_us = u64::from(network.tail > 0) * network.tail_us_max;
    let slowness_us = u64::from(setup.faults.contains(&FaultKind::SlowPeer)) * SLOW_PEER_US_MAX;
    (STALE_MS_MAX + ELECTION_TIMEOUT_MS) * 1_000 + network.delay_us.1 + tail_us + slowness_us + SLACK_US
}

pub(super) fn check(
    calls: &[Call],
    versions: &Versions,
    applied: &Applied,
    world: &mut World,
) -> Result<(), Violation> {
    for call in calls.iter().filter(|call| matches!(call.shape, Shape::Stale)) {
        let CallFate::Ran(_, answers) = &call.fate else {
            continue;
        };
        let shown = Vec::from_iter(answers.iter().flat_map(|answer| entries_in(answer)));
        for answer in answers {
            let list = answer[0] as usize;
            let length = entries_in(answer).len();
            if let Some(ListEntry { call: torn, .. }) =
                versions[list][length..].iter().find(|missed| shown.contains(missed))
            {
                return Violation::new("stale reads", format!("it shows a part of call {torn}: {call}"));
            }
            let age_us = applied[list]
                .get(length)
                .map_or(0, |at| call.began_us.saturating_sub(*at));
            if age_us > staleness_us_max(&world.setup) {
                let what = format!("list {list} has had another entry for {age_us} µs: {call}");
                return Violation::new("stale reads", what);
            }
            (world.coverage.met).extend((age_us > 0).then_some(Situation::StaleReadMissesWrite));
        }
    }
    Ok(())
}
