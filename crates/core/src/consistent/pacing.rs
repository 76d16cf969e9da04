//! The timers by which all groups of a node share its rate limits for snapshot transfers and replica removals.

use std::cell::Cell;

use crate::base::time::Time;

/// A node has one of these, to which each of its groups refers.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    /// No snapshot transfer to this node asks for a page before this time.
    pub next_pull_at: Cell<Time>,
    /// When the latest snapshot transfer to this node began.
    pub transfer_began_at: Cell<Time>,
    /// This node serves no page of a snapshot before this time.
    pub next_serve_at: Cell<Time>,
    /// No further page of a former replica is deleted before this time.
    pub next_removal_at: Cell<Time>,
}
