//! The stored record of a split bucket's group: its slots, and what its splits have left to do.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::names;
use crate::model::slots::SlotRange;
use crate::protocol::fork::Fork;
use crate::protocol::split::SplitHandover;

const VERSION: u8 = 1;
/// A record of this version goes on with a [`Recovery`].
const VERSION_WITH_RECOVERY: u8 = 2;
/// In [`Stored::aligned_min`]: the group is unaligned, whether it was rescued itself or not.
pub(crate) const UNALIGNED: u64 = u64::MAX;

/// The record [`names::GROUP`], after its version.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    /// Empty in a new group.
    pub slots: SlotRange,
    /// In a new group: the attempt at its split whose records it has.
    pub attempt: u64,
    /// Its last split, for a new group that has yet to hear of it.
    pub handover: Option<SplitHandover>,
    /// It has records to delete, of slots that have left.
    pub has_orphaned_range: bool,
    /// How many of the root's keys are such, and after how many flushes that was so.
    pub orphaned_keys: OrphanedKeys,
    /// The lowest revision of its last rescue, once the groups have been reconciled after that.
    pub aligned_min: u64,
    #[serde(skip)]
    pub recovery: SplitRecovery,
}

/// How many keys an orphaned range has.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct OrphanedKeys {
    pub count: u64,
    /// The group's count of flushes when they were counted. After the next flush the root no longer counts them.
    pub flushes: u64,
}

/// What lets a split outlast a rescue. It stays empty until all members can read it.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SplitRecovery {
    /// Their slots don't overlap.
    pub retained: Vec<RetainedCopy>,
    /// In a new group: the lowest revision of its last rescue when `attempt` began.
    pub cleared_min: u64,
}

/// The records that one split has copied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RetainedCopy {
    pub slots: SlotRange,
    pub fork: Fork,
    /// How many flushes the group has had by then. The next one deletes the keys.
    pub flushes: u64,
    pub keys: u64,
    /// Their share of the size in the root.
    pub bytes: u64,
}

impl GroupRecord {
    /// It is written in the oldest version that holds it.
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

/// The slots that a replica has, if this is its group's record.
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
        (stored.recovery.retained, stored.recovery.cleared_min) = (vec![retained], 13);
        let bytes = [2, 1, 2, 3, 0, 0, 4, 5, 6, 1, 2, 7, 1, 2, 8, 9, 10, 11, 12, 13];
        assert_eq!(stored.encode(), bytes[..]);
        assert_eq!(GroupRecord::decode(&bytes).unwrap().encode(), bytes[..]);
    }
}
