//! Why a job can't run where it is in a split bucket, and what it needs instead.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::slots::{SLOTS, SlotRange};

/// What a job needs in order to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    /// Access to this slot.
    Slot(u16),
    /// A read of all groups, which need not be a consistent snapshot.
    AllGroups,
    /// Locks on all slots.
    Bucket,
    /// Exclusive locks on all slots, so that the commit brings all groups to one revision.
    Alignment,
    /// Locks on a range of slots.
    Range(SlotRange),
}

/// A group's answer to a job that it can't run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redirect {
    pub need: Need,
    /// The group has no slot from this one on.
    pub end: u16,
}

/// Why a job can't continue where it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// This slot is locked. It is [`SLOTS`] while the group serves no slot.
    Locked(u16),
    Needs(Need),
}

impl Redirect {
    pub fn to_bytes(self) -> Bytes {
        encode(&self)
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(|redirect: &Self| match redirect.need {
            Need::Slot(slot) => slot < SLOTS,
            Need::Range(range) => range.is_valid(),
            Need::AllGroups | Need::Bucket | Need::Alignment => true,
        })
    }
}
