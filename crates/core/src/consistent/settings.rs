//! What the node's configuration and condition mean for all of its groups.

use torc_txn::Languages;

use crate::consistent::budget::Budget;

/// Steps of jobs in one turn of the node: a millisecond's work, or two.
pub(crate) const TURN_STEPS: usize = 1_000;

/// Node-wide settings and conditions that apply to every group.
#[derive(Debug)]
pub struct Settings {
    /// What runs jobs.
    pub languages: Languages,
    pub budget: Budget,
    /// A split bucket's group is split above this size, and much sooner while its bucket has few groups.
    pub group_bytes_max: u64,
    /// The node is about to stop.
    pub is_leaving: bool,
    /// The store is discarding a damaged file, and might remove records that a snapshot transfer writes meanwhile.
    pub is_discarding: bool,
}
