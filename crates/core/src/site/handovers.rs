//! The primary replica of a partition runs its updates (`APPEND`, `HSET`). One that is being written when another replica becomes the first
//! ends `unknown`. So the primary replica proposes that step itself: it holds new updates back and lets the others end before.
//! No promise rests on this. If the primary replica takes too long, another one proposes the step.

use std::collections::BTreeMap;

use crate::base::time::Time;
use crate::cluster::PartId;

/// How long updates are held back at most, in milliseconds. Other replicas wait a beat longer.
const PATIENCE_MS: u64 = 1_000;

/// The partitions whose next step gives them another primary replica.
#[derive(Debug)]
pub struct Handovers {
    /// Since when the step is ready, by place and epoch.
    since: BTreeMap<(PartId, u64), Time>,
    /// With 0 nobody waits.
    pub patience_ms: u64,
}

impl Default for Handovers {
    fn default() -> Self {
        Self {
            since: BTreeMap::new(),
            patience_ms: PATIENCE_MS,
        }
    }
}

impl Handovers {
    /// These steps are ready now, and no others.
    pub fn set(&mut self, ready: impl Iterator<Item = (PartId, u64)>, now: Time) {
        self.since = ready
            .map(|step| (step, self.since.get(&step).copied().unwrap_or(now)))
            .collect();
    }

    /// Until when updates and the other replicas wait for the step; `None` if they don't.
    #[must_use]
    pub fn waits_until(&self, place: PartId, epoch: u64, now: Time) -> Option<Time> {
        Some(self.since.get(&(place, epoch))?.plus_ms(self.patience_ms)).filter(|until| now < *until)
    }

    /// True while the step waits for updates that have begun. They get half of the time, and the group the other half.
    #[must_use]
    pub fn is_draining(&self, place: PartId, epoch: u64, now: Time) -> bool {
        self.waits_until(place, epoch, now.plus_ms(self.patience_ms / 2))
            .is_some()
    }
}
