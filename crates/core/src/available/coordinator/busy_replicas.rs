//! Retry with exponential backoff for replicas that refused a write because their disk or connection is backlogged.
//! They are retried while the write has no quorum: most often they can take it one sync later.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::site::Site;

/// The first pause, in milliseconds: a few syncs of a healthy disk.
const PAUSE_MS: u64 = 20;
/// After this many refusals the pause stops growing, and a fallback is preferred to the replica.
const REFUSALS_MAX: u32 = 5;

#[derive(Debug)]
struct BusyReplica {
    node: NodeId,
    refusals: u32,
    /// When to retry; never while a request is in flight.
    due: Time,
}

#[derive(Debug, Default)]
pub(crate) struct BusyReplicas(Vec<BusyReplica>);

impl BusyReplicas {
    /// Records a refusal and schedules a wake-up of the operation.
    pub(crate) fn record(&mut self, node: NodeId, meta: Meta, site: &mut Site) {
        let known = self.0.iter().position(|replica| replica.node == node);
        let before = known.map_or(0, |at| self.0.remove(at).refusals);
        let due = site.now.time.plus_ms(PAUSE_MS << before);
        let refusals = (before + 1).min(REFUSALS_MAX - 1);
        self.0.push(BusyReplica { node, refusals, due });
        site.looks.insert(due, meta.id);
    }

    /// True if one more refusal would show that the replica is busy for more than a moment.
    #[must_use]
    pub(crate) fn stays_busy(&self, node: NodeId) -> bool {
        self.0
            .iter()
            .any(|replica| replica.node == node && replica.refusals + 1 == REFUSALS_MAX)
    }

    /// The replicas to retry now.
    pub(crate) fn take_due(&mut self, now: Time) -> SmallVec<NodeId, 3> {
        let mut due = SmallVec::new();
        for replica in self.0.iter_mut().filter(|replica| replica.due <= now) {
            replica.due = Time::NEVER;
            due.push(replica.node);
        }
        due
    }
}
