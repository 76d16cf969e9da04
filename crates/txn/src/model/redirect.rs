//! Why a job can't run where it is in a split bucket, and what it needs instead.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::slots::{SLOTS, SlotRange};

/// What a job lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    Slot(u16),
    /// A look at all groups, which need not show one moment.
    AllGroups,
    /// Locks on all slots.
    Bucket,
    /// The same, and all groups at one revision.
    Alignment,
    /// Locks on a range. A group says this only with `Moment::has_split_recovery`.
    Range(SlotRange),
}

/// A group's answer to a job that it can't run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redirect {
    pub need: Need,
    /// The group has no slot from this one on.
    pub end: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// [`SLOTS`] while the group serves none.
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
