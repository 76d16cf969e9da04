//! Dismissal checker: a node that was removed from the cluster learns of that and ends, although a secured cluster no
//! longer sends it the cluster's state.

use crate::checkers::Violation;
use crate::world::World;

/// Checks a cluster after the faults have stopped.
pub(crate) fn check(world: &World) -> Result<(), Violation> {
    let is_removed = |host: &usize| {
        world
            .running_id(*host)
            .is_some_and(|id| world.ring.cluster().was_removed(id))
    };
    match (0..world.hosts.len()).find(is_removed) {
        Some(host) => Violation::new("dismissal", format!("host {host} was removed, and goes on running")),
        None => Ok(()),
    }
}
