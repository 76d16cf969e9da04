//! Proposal batching: the leader of the cluster group (the Raft group that keeps the cluster state) collects the steps
//! of partition moves that nodes propose at about the same time, and writes them as one entry. Each entry costs every
//! node two syncs and a new ring, and clients wait behind that work.

use crate::base::time::Time;
use crate::cluster::{Command, PartId, Step};

/// How long the first proposal waits for others, in milliseconds. It is short, since clients' read-modify-write updates
/// may be held back meanwhile (`site/handovers.rs`).
const WAIT_MS: u64 = 5;
/// Proposals share an entry only up to so many steps. That keeps it small enough to send.
const STEPS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Gathering {
    /// Each step with its partition, and the epoch (version in the ring) of that partition for which it was proposed.
    steps: Vec<(PartId, u64, Step)>,
    until: Option<Time>,
}

impl Gathering {
    /// Adds a proposal. Returns the entry of the earlier ones if this one does not fit into it.
    pub(crate) fn add(&mut self, steps: Vec<(PartId, u64, Step)>, now: Time) -> Option<Command> {
        let is_full = self.steps.len() + steps.len() > STEPS_MAX;
        let earlier = if is_full { self.take() } else { None };
        self.steps.extend(steps);
        self.until.get_or_insert(now.plus_ms(WAIT_MS));
        earlier
    }

    /// When the entry is to be written.
    pub(crate) fn due(&self) -> Time {
        self.until.unwrap_or(Time::NEVER)
    }

    /// The entry, if it is due.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<Command> {
        if now < self.due() { None } else { self.take() }
    }

    fn take(&mut self) -> Option<Command> {
        let Self { steps, until } = std::mem::take(self);
        until.map(|_| Command::Steps(steps))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::PartitionId;
    use crate::cluster::PlacementId;

    #[test]
    fn later_proposals_neither_delay_an_entry_nor_make_it_too_long() {
        let placement = PlacementId(1);
        let partition = PartitionId(0);
        let steps = |count| vec![(PartId { placement, partition }, 1, Step::Switch); count];
        let mut gathering = Gathering::default();
        let at = |ms| Time(0).plus_ms(ms);
        assert_eq!(gathering.add(steps(1), at(0)), None);
        assert_eq!(gathering.add(steps(2), at(4)), None);
        assert_eq!((gathering.take_due(at(4)), gathering.due()), (None, at(WAIT_MS)));
        assert_eq!(gathering.add(steps(STEPS_MAX), at(4)), Some(Command::Steps(steps(3))));
        assert_eq!(gathering.take_due(at(9)), Some(Command::Steps(steps(STEPS_MAX))));
        assert_eq!((gathering.take_due(at(99)), gathering.due()), (None, Time::NEVER));
    }
}
