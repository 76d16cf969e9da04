//! The time by which a cluster must have come to rest after its last fault.

use crate::world::World;
use crate::world::membership::Standing;

/// The time that the groups have to converge, in microseconds.
const REST_US_MAX: u64 = 200_000_000;
/// The time that the failure detectors have to declare a lost node dead, in microseconds. After a bad network a node
/// may take a minute to suspect a peer, and with nobody to ask, it waits three times as long again.
const DOUBT_US_MAX: u64 = 400_000_000;

/// The operator can't remove a lost node before it is known to be dead, so the time to converge counts from then.
pub(super) struct RestDeadline {
    doubt_end_us: u64,
    end_us: u64,
}

impl RestDeadline {
    /// Call this when the faults end.
    pub(super) fn new(world: &World) -> Self {
        Self {
            doubt_end_us: world.now_us + DOUBT_US_MAX,
            end_us: world.now_us + REST_US_MAX,
        }
    }

    pub(super) fn is_over(&mut self, world: &World) -> bool {
        if world.now_us < self.doubt_end_us && is_loss_in_doubt(world) {
            self.end_us = world.now_us + REST_US_MAX;
        }
        world.now_us >= self.end_us
    }
}

/// True if a lost node is still a member, and a running node does not know yet that it is dead.
fn is_loss_in_doubt(world: &World) -> bool {
    let mut lost = world.standing(Standing::Gone).filter(|host| !world.is_removed(*host));
    lost.any(|host| {
        let mut nodes = world.hosts.iter().filter_map(|other| other.node.as_ref());
        nodes.any(|node| node.liveness_view().is_in_doubt(world.hosts[host].id))
    })
}
