//! A Raft group's entry in the node's index of all groups (`multi_raft/index.rs`), which schedules them and keeps
//! totals.

use crate::base::time::Time;

/// What the index knows of one group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct IndexEntry {
    /// When the group next has work to do.
    pub due: Time,
    pub has_log: bool,
    /// Calls of this node's clients that have no answer yet.
    pub calls: usize,
}

impl IndexEntry {
    /// The entry of a group that is not in the index.
    pub(crate) const ABSENT: Self = Self {
        due: Time::NEVER,
        has_log: false,
        calls: 0,
    };
}
