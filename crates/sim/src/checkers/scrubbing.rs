//! Scrub checker: after every node has *scrubbed* (verified its whole disk) while all were up, no disk has a damaged
//! record or file. Faults damage only records that have replicas elsewhere.

use crate::checkers::Violation;
use crate::world::World;

/// Judges a cluster that was scrubbed at rest.
pub(crate) fn check(world: &World) -> Result<(), Violation> {
    match world.hosts.iter().position(|host| host.disk.has_damage()) {
        Some(host) => Violation::new(
            "scrubbing",
            format!("host {host} has scrubbed, and something on its disk is damaged still"),
        ),
        None => Ok(()),
    }
}
