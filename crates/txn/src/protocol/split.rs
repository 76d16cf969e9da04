//! What a parent group sends to its child in a split: pieces of records, and at last its counters.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::limits::NUMBER_MAX;
use crate::model::page::Write;
use crate::model::root::{Outages, Root};
use crate::model::slots::SlotRange;
use crate::protocol::fork::Fork;

/// One batch of the records that a split copies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Piece {
    /// The parent's count of flushes.
    pub flushes: u64,
    /// The first `new` writes have names that no earlier piece had.
    pub new: u32,
    pub writes: Vec<Write>,
    /// How many records have been written since they were copied; `None` while some have not been copied at all.
    pub backlog: Option<u64>,
}

/// What a new group takes over from its parent beside the records: slots, time, the feed's floor (the revision after
/// which the change feed is complete) and the root (the parent's counters).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inheritance {
    pub slots: SlotRange,
    pub attempt: u64,
    pub time_ms: u64,
    pub feed_floor: Option<u64>,
    pub root: Bytes,
}

/// The parent's state as of the log entry in which it gave up the child's slots.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SplitHandover {
    pub inheritance: Inheritance,
    pub fork: Fork,
}

/// What a group can give to another that has lost its slots in a rescue (a refounding after the loss of a majority).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub inheritance: Inheritance,
    /// The split that gave these slots away, if the group knows it.
    pub fork: Option<Fork>,
    /// False if the offering group retains none of these slots.
    pub has_copy: bool,
}

impl Inheritance {
    pub(crate) fn is_valid(&self) -> bool {
        let is_valid = |root: Root| root.revision.max(root.flushes).max(self.time_ms) < NUMBER_MAX;
        self.slots.is_valid() && Root::decode(&self.root).is_some_and(is_valid)
    }

    /// Advances the time by the outages since the handover, given all that the parent has had by now.
    pub(crate) fn count(&mut self, outages: Outages) {
        let Some(root) = Root::decode(&self.root) else { return };
        if let Some(since_ms @ 1..) = outages.total_ms().checked_sub(root.outages.total_ms()) {
            self.time_ms = self.time_ms.saturating_add(since_ms);
            self.root = Root { outages, ..root }.encode();
        }
    }

    pub(crate) fn root(&self) -> Root {
        Root::decode(&self.root).expect("it was checked")
    }
}
