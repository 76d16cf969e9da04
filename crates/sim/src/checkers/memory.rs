//! Memory checker: what a node holds stays within its bounds, however slow its disk is. The disk keeps its own count of
//! what it was handed and has not answered for, so a node can't pass by leaving something out of its count.

use crate::checkers::Violation;
use crate::world::World;

/// What a node may hold, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// The bound for commits that its disk has not answered.
    pub of_disk: usize,
    /// The bound for the backlog of the node's state machine and what its consistent buckets hold in memory, such as
    /// their Raft logs, together.
    pub of_core: usize,
}

/// Judges a host, if it runs.
pub(crate) fn check(index: usize, bounds: Bounds, world: &World) -> Result<(), Violation> {
    let host = &world.hosts[index];
    let Some(node) = &host.node else { return Ok(()) };
    let in_core = node.backlog_bytes() + node.group_bytes() as usize;
    let of_disk = (host.disk.unanswered_bytes(), bounds.of_disk, "that wait for its disk");
    for (bytes, bound, place) in [of_disk, (in_core, bounds.of_core, "in its core")] {
        if bytes > bound {
            return Violation::new(
                "memory",
                format!("host {index} holds {bytes} bytes {place}, and may hold {bound}"),
            );
        }
    }
    Ok(())
}
