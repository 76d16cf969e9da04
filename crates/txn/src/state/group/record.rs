//! The stored record of a split bucket's group: its slots, and what its splits have left to do. A split moves slots
//! from a *parent* group to a new *child*. A *rescue* refounds a group that has lost its majority, and may lose writes,
//! so the groups then *reconcile*: they agree again on their flushes and on the records that all have. The *root* is
//! the record with the group's counters, such as its key count and its size.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::names;
use crate::model::slots::SlotRange;
use crate::protocol::fork::Fork;
use crate::protocol::split::SplitHandover;

const VERSION: u8 = 1;
/// In this version, a [`SplitRecovery`] follows the record.
const VERSION_WITH_RECOVERY: u8 = 2;
/// A value of [`GroupRecord::aligned_min`]: the group must be reconciled, even if it was not rescued itself.
pub(crate) const UNALIGNED: u64 = u64::MAX;

/// The record [`names::GROUP`], without its leading version byte.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    /// The hash slots that the group owns. Empty in a child until its parent has handed them over.
    pub slots: SlotRange,
    /// In a new group: the split attempt whose records it has.
    pub attempt: u64,
    /// The group's last split as a parent, in case the child has yet to hear of it.
    pub handover: Option<SplitHandover>,
    /// The group has records to delete, of slots that have moved to another group.
    pub has_orphaned_range: bool,
    /// How many keys those records hold. The root's key count includes them until they are deleted.
    pub orphaned_keys: OrphanedKeys,
    /// The [`JobContext::revision_min`](crate::JobContext::revision_min) that the group had when it was last
    /// reconciled. Each rescue raises `revision_min`, so while this field is lower, the group has yet to be reconciled
    /// and serves no client.
    pub aligned_min: u64,
    #[serde(skip)]
    pub recovery: SplitRecovery,
}

/// The key count of an *orphaned range*: the records, yet to be deleted, of slots that have moved to another group.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct OrphanedKeys {
    pub count: u64,
    /// The group's count of flushes when they were counted. After the next flush the root no longer counts them.
    pub flushes: u64,
}

/// What lets a split survive a rescue.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SplitRecovery {
    /// The copies that the group retains for its children. Their slots don't overlap.
    pub retained: Vec<RetainedCopy>,
    /// In a new group: its [`JobContext::revision_min`](crate::JobContext::revision_min) when `attempt` began. A
    /// different value later means a rescue.
    pub cleared_min: u64,
}

/// The records that a parent has copied in one split, and retains until the child is fully replicated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RetainedCopy {
    pub slots: SlotRange,
    pub fork: Fork,
    /// The group's count of flushes at the split. The next flush deletes the copy's keys.
    pub flushes: u64,
    pub keys: u64,
    /// How many bytes of the group's size, as the root counts it, belong to this copy.
    pub bytes: u64,
}

impl GroupRecord {
    /// Encodes the record in the oldest version that can hold it.
    pub(crate) fn encode(&self) -> Bytes {
        if self.recovery == SplitRecovery::default() {
            encode(&(VERSION, self))
        } else {
            encode(&(VERSION_WITH_RECOVERY, self, &self.recovery))
        }
    }

    pub(crate) fn decode(record: &[u8]) -> Option<Self> {
        match record.split_first()? {
            (&VERSION, rest) => decode(rest),
            (&VERSION_WITH_RECOVERY, rest) => {
                decode(rest).map(|(stored, recovery): (Self, _)| Self { recovery, ..stored })
            }
            _ => None,
        }
    }
}

/// If this is a group's own record, the slots that it lists.
pub fn slots_in(name: &[u8], record: &[u8]) -> Option<SlotRange> {
    (name == names::GROUP).then(|| Some(GroupRecord::decode(record)?.slots))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_a_group_has_these_bytes_for_ever() {
        let mut stored = GroupRecord {
            slots: SlotRange { first: 1, end: 2 },
            attempt: 3,
            orphaned_keys: OrphanedKeys { count: 4, flushes: 5 },
            aligned_min: 6,
            ..GroupRecord::default()
        };
        assert_eq!(stored.encode(), [1, 1, 2, 3, 0, 0, 4, 5, 6][..]);
        let retained = RetainedCopy {
            slots: SlotRange { first: 2, end: 7 },
            fork: decode::<Fork>(&[1, 2, 8, 9]).unwrap(),
            flushes: 10,
            keys: 11,
            bytes: 12,
        };
        stored.recovery.retained = vec![retained];
        stored.recovery.cleared_min = 13;
        let bytes = [2, 1, 2, 3, 0, 0, 4, 5, 6, 1, 2, 7, 1, 2, 8, 9, 10, 11, 12, 13];
        assert_eq!(stored.encode(), bytes[..]);
        assert_eq!(GroupRecord::decode(&bytes).unwrap().encode(), bytes[..]);
    }
}
