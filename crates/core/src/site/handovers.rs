//! Graceful handover of a partition's primary replica, which runs its updates (`APPEND`, `HSET`). The primary changes
//! by a *step* of a partition move, which some node proposes to the cluster group. An update in flight at that moment
//! ends `unknown`, so the primary proposes that step itself, after holding back new updates and draining the others. No
//! guarantee rests on this: if the primary takes too long, another replica proposes the step.

use std::collections::BTreeMap;

use crate::base::time::Time;
use crate::cluster::PartId;

/// The longest that updates are held back, in milliseconds. Other replicas wait one proposal interval longer.
const TIMEOUT_MS: u64 = 1_000;

/// The partitions whose next step gives them another primary replica.
#[derive(Debug)]
pub struct Handovers {
    /// Since when the step is ready, by partition and that partition's version in the ring (its epoch).
    since: BTreeMap<(PartId, u64), Time>,
    /// How long updates and the other replicas wait for a step, in milliseconds. With 0 nobody waits.
    pub timeout_ms: u64,
}

impl Default for Handovers {
    fn default() -> Self {
        Self {
            since: BTreeMap::new(),
            timeout_ms: TIMEOUT_MS,
        }
    }
}

impl Handovers {
    /// Replaces the set of steps that are ready. One that was ready before keeps its time.
    pub fn set(&mut self, ready: impl Iterator<Item = (PartId, u64)>, now: Time) {
        self.since = ready
            .map(|step| (step, self.since.get(&step).copied().unwrap_or(now)))
            .collect();
    }

    /// Until when updates and the other replicas wait for the step; `None` if they don't.
    #[must_use]
    pub(crate) fn waits_until(&self, place: PartId, epoch: u64, now: Time) -> Option<Time> {
        Some(self.since.get(&(place, epoch))?.plus_ms(self.timeout_ms)).filter(|until| now < *until)
    }

    /// True while the step waits for updates in flight. They get half of the time, and the cluster group the other
    /// half.
    #[must_use]
    pub fn is_draining(&self, place: PartId, epoch: u64, now: Time) -> bool {
        self.waits_until(place, epoch, now.plus_ms(self.timeout_ms / 2))
            .is_some()
    }
}
