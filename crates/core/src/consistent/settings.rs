//! What the node's configuration and condition mean for all of its groups.

use torc_txn::{Languages, TableCache};

use crate::consistent::budget::Budget;

/// How many steps of the state machine a group's jobs may take between two ticks of the node: one or two milliseconds
/// of work.
pub(crate) const TURN_STEPS: usize = 1_000;

/// Node-wide settings and conditions that apply to every group.
#[derive(Debug)]
pub struct Settings {
    /// The command languages that this node can run.
    pub languages: Languages,
    pub budget: Budget,
    /// The memory of the leaders' record tables.
    pub tables: TableCache,
    /// A group is split above this size.
    pub group_bytes_max: u64,
    /// A bucket does not split by load for this many milliseconds after a split.
    pub split_rest_ms: u64,
    /// The node is about to stop.
    pub is_leaving: bool,
    /// The store is discarding a damaged file, and might remove records that a snapshot transfer writes meanwhile.
    pub is_discarding: bool,
}
