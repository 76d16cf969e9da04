//! What a reader needs beside a bucket's records to see its keys as they were at a *mark*, a point in its history.

use serde::{Deserialize, Serialize};

use crate::model::root::Root;
use crate::model::slots::SlotRange;

/// A bucket's counters and clocks at a mark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The bucket had given out no higher revision.
    pub revision: u64,
    pub wall_ms: u64,
    pub(crate) flushes: u64,
    pub(crate) expiry_held_until_ms: u64,
    pub(crate) has_slots: bool,
    pub(crate) layout: Layout,
}

/// How a bucket's keys are placed. In the reply of a split bucket, it follows the mark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layout {
    pub salt: u64,
    /// In the order of their slots.
    pub groups: Vec<GroupClock>,
}

/// The clocks by which the keys of one group expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupClock {
    pub slots: SlotRange,
    pub time_ms: u64,
    /// The time without the group's outages.
    pub running_ms: u64,
    /// See [`Root::calendar_shift_ms`].
    pub calendar_shift_ms: Option<u64>,
}

impl Layout {
    pub(crate) fn of_unsplit(root: &Root, running_ms: u64) -> Self {
        let clock = GroupClock {
            slots: SlotRange::ALL,
            time_ms: running_ms.saturating_add(root.outages.total_ms()),
            running_ms,
            calendar_shift_ms: root.calendar_shift_ms,
        };
        Self {
            salt: root.salt,
            groups: vec![clock],
        }
    }
}
