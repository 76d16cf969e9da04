//! Homes that have refused a write because too much waits for their disk, or for the connection to them. While the write has no
//! quorum they are asked again, after pauses that double: most often they have room a sync later.

use smallvec::SmallVec;

use crate::available::coordinator::Meta;
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::site::Site;

/// The first pause, in milliseconds: some syncs of a sound disk.
const PAUSE_MS: u64 = 20;
/// After so many refusals the pause grows no more, and a fallback is better than the home.
const REFUSALS_MAX: u32 = 5;

#[derive(Debug)]
struct BusyHome {
    node: NodeId,
    refusals: u32,
    /// When it is asked again; never, while it is being asked.
    due: Time,
}

/// See the module.
#[derive(Debug, Default)]
pub struct BusyHomes(Vec<BusyHome>);

impl BusyHomes {
    /// A home has refused: the operation is to look again.
    pub fn note(&mut self, node: NodeId, meta: Meta, site: &mut Site) {
        let known = self.0.iter().position(|home| home.node == node);
        let before = known.map_or(0, |at| self.0.remove(at).refusals);
        let due = site.now.time.plus_ms(PAUSE_MS << before);
        let refusals = (before + 1).min(REFUSALS_MAX - 1);
        self.0.push(BusyHome { node, refusals, due });
        site.looks.insert(due, meta.id);
    }

    /// True if a home that refuses once more is not busy for a moment only.
    #[must_use]
    pub fn stays_busy(&self, node: NodeId) -> bool {
        self.0
            .iter()
            .any(|home| home.node == node && home.refusals + 1 == REFUSALS_MAX)
    }

    /// Those to ask again now.
    pub fn take_due(&mut self, now: Time) -> SmallVec<[NodeId; 3]> {
        let mut due = SmallVec::new();
        for home in self.0.iter_mut().filter(|home| home.due <= now) {
            home.due = Time::NEVER;
            due.push(home.node);
        }
        due
    }
}
