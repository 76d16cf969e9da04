//! A group's reply to a successful lock request.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::limits::NUMBER_MAX;
use crate::model::page::Write;
use crate::model::role::Role;
use crate::model::slots::SlotSet;
use crate::model::statistics::Statistics;
use crate::model::write_fence::WriteFence;

/// A granted lock, with the state of its group at that time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Grant {
    /// A random number that names this grant in later requests, so that a late release of an earlier grant can't end
    /// it.
    pub ticket: u64,
    /// The hash slots that are locked.
    pub slots: SlotSet,
    /// The last revision (the number of a write) that the group has given out.
    pub revision: u64,
    /// The group's new revisions are above this. A restore or a rescue (see `is_unaligned`) raises it.
    pub revision_min: u64,
    /// None of the job's keys in this group was deleted after this revision, unless [`Appendix::deletions`] says so.
    pub deleted: u64,
    /// The group's time, by which its keys expire.
    pub time_ms: u64,
    /// How many flushes (deletions of all keys) the group has applied.
    pub flushes: u64,
    /// For how many of those flushes the background sweep has deleted the old records.
    pub flushes_swept: u64,
    /// No key expires before this time of the group; 0 if expiry is not held back.
    pub expiry_held_until_ms: u64,
    /// The latest wall-clock time in the group's feed.
    pub wall_ms: u64,
    /// The leader's disk is full, so operations that add data are refused.
    pub is_full: bool,
    /// The group's background sweep fails to keep up with its writers.
    pub is_behind: bool,
    /// The group may have lost writes in a rescue (a refounding after the loss of a majority). It takes no transaction
    /// but the one that aligns it with the other groups again.
    pub is_unaligned: bool,
    /// The counts of the whole group. Those of expiring keys are filled in only for a reader of all its slots.
    pub statistics: Statistics,
    /// Prefetched: the heads (main records) of the keys that the job names, and the other records that it will read.
    pub heads: Vec<Write>,
    #[serde(skip)]
    pub appendix: Appendix,
    /// The part of `time_ms` for which the group has been down. It is encoded after the appendix, unless it is 0.
    #[serde(skip)]
    pub outage_ms: u64,
    /// The fence is encoded after `outage_ms`, unless both it and the role have their defaults.
    #[serde(skip)]
    pub fence: WriteFence,
    /// The role is encoded with the fence.
    #[serde(skip)]
    pub role: Role,
}

/// The fields of a grant that are encoded after the reply, and left out if all are empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Appendix {
    /// For the [classes](crate::model::root::Root::class) of the job's keys: the revision of the last deletion.
    pub deletions: BTreeMap<u16, u64>,
    /// In a bucket with a size limit: the group's size, once it is counted.
    pub size: Option<GroupSize>,
    /// The group is above its share of the size limit, and can evict nothing.
    pub is_out_of_room: bool,
    /// The group's feed is on, so it logs each write twice.
    pub has_feed: bool,
    /// See [`Root::calendar_shift_ms`](crate::model::root::Root::calendar_shift_ms).
    pub calendar_shift_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GroupSize {
    pub bytes: u64,
    /// The group's share of the bucket's size.
    pub bytes_max: u64,
}

impl Grant {
    /// False if a counter is implausibly large.
    pub(crate) fn is_valid(&self) -> bool {
        let numbers = [self.revision, self.time_ms, self.flushes, self.flushes_swept];
        numbers.iter().all(|number| *number < NUMBER_MAX) && self.statistics.keys < 1 << 48
    }

    /// The group's time without its outages, as its feed records have it.
    pub(crate) fn running_ms(&self) -> u64 {
        self.time_ms.saturating_sub(self.outage_ms)
    }

    /// The job's keys of this class were not deleted after the returned revision.
    pub(crate) fn last_deletion(&self, class: u16) -> u64 {
        let of_class = self.appendix.deletions.get(&class);
        of_class.map_or(self.deleted, |last| self.deleted.max(*last))
    }
}
