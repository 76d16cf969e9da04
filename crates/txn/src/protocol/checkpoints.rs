//! The request and the reply by which all groups are brought to one revision for a watch.

use serde::{Deserialize, Serialize};

use crate::model::feed::calls::Checkpoint;
use crate::model::limits::NUMBER_MAX;
use crate::model::slots::SlotRange;

/// What a group is to do before it reports its [`GroupRevisions`]. Repeating it does no harm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Alignment {
    /// See [`Call::Watch`](crate::feed::Call::Watch).
    pub kept_ms: u64,
    pub revision_min: u64,
    pub checkpoint: Option<Checkpoint>,
}

/// The revisions that one group has reached, or all groups together.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GroupRevisions {
    pub slots: SlotRange,
    pub revision: u64,
    /// No further change will have this revision, or a lower one.
    pub closed: u64,
    /// No change so far has a higher revision.
    pub changed: u64,
    /// Watchers can read all changes after this revision; 0 while they can read none.
    pub floor: u64,
    pub latest: Checkpoint,
}

impl Alignment {
    pub(crate) fn is_valid(&self) -> bool {
        let Checkpoint { since, start } = self.checkpoint.unwrap_or_default();
        self.kept_ms.max(self.revision_min).max(since).max(start) < NUMBER_MAX
    }
}
