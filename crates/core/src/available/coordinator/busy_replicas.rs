//! Replicas that have refused a write because too much waits for their disk, or for the connection to them. While the write has no
//! quorum they are asked again, after pauses that double: most often they have room a sync later.

use smallvec::SmallVec;

use crate::available::coordinator::Meta;
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::site::Site;

/// The first pause, in milliseconds: some syncs of a sound disk.
const PAUSE_MS: u64 = 20;
/// After so many refusals the pause grows no more, and a fallback is better than the replica.
const REFUSALS_MAX: u32 = 5;

#[derive(Debug)]
struct BusyReplica {
    node: NodeId,
    refusals: u32,
    /// When it is asked again; never, while it is being asked.
    due: Time,
}

#[derive(Debug, Default)]
pub struct BusyReplicas(Vec<BusyReplica>);

impl BusyReplicas {
    /// A replica has refused: the operation is to look again.
    pub fn note(&mut self, node: NodeId, meta: Meta, site: &mut Site) {
        let known = self.0.iter().position(|replica| replica.node == node);
        let before = known.map_or(0, |at| self.0.remove(at).refusals);
        let due = site.now.time.plus_ms(PAUSE_MS << before);
        let refusals = (before + 1).min(REFUSALS_MAX - 1);
        self.0.push(BusyReplica { node, refusals, due });
        site.looks.insert(due, meta.id);
    }

    /// True if a replica that refuses once more is not busy for a moment only.
    #[must_use]
    pub fn stays_busy(&self, node: NodeId) -> bool {
        self.0
            .iter()
            .any(|replica| replica.node == node && replica.refusals + 1 == REFUSALS_MAX)
    }

    /// Those to ask again now.
    pub fn take_due(&mut self, now: Time) -> SmallVec<[NodeId; 3]> {
        let mut due = SmallVec::new();
        for replica in self.0.iter_mut().filter(|replica| replica.due <= now) {
            replica.due = Time::NEVER;
            due.push(replica.node);
        }
        due
    }
}
