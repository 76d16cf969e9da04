//! Failure detector checker: once faults have stopped, every node takes every other for alive and reachable, whatever
//! was cut, paused, killed or wiped.

use torc_core::gossip::liveness::Liveness;

use crate::checkers::Violation;
use crate::world::World;

/// Checks each running node's view of all others. Call it once faults have stopped for a while.
///
/// # Errors Names a node that takes a running peer for anything but alive and reachable.
pub(crate) fn check_rest(world: &World) -> Result<(), Violation> {
    for (at, host) in world.hosts.iter().enumerate() {
        let Some(node) = &host.node else { continue };
        for (of, other) in world.hosts.iter().enumerate().filter(|other| other.1.node.is_some()) {
            let liveness = node.liveness(other.id);
            if liveness != Liveness::Alive || !node.is_reachable(other.id) {
                let reachable = if node.is_reachable(other.id) {
                    ""
                } else {
                    ", and would not ask it"
                };
                return Violation::new(
                    "liveness",
                    format!("at rest host {at} believes that {of} is {}{reachable}", liveness.name()),
                );
            }
        }
    }
    Ok(())
}
