//! The *follow record*: what a bucket knows of its source, and of the switch that has retired it. It belongs to slot 0,
//! and changes atomically with the bucket's records and its [`Role`].

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::role::Role;

const VERSION: u8 = 1;

/// One bucket of one cluster. No other bucket has this id, whatever its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceId {
    pub cluster: u64,
    pub bucket: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowRecord {
    /// Rises with each aborted switch, so that a late call of that switch can't retire the bucket again.
    pub epoch: u64,
    pub retired_by: Option<Switch>,
    /// What the bucket knows of its source. That stays after the bucket is opened, as the proof of the switch.
    pub standby: Option<Standby>,
}

/// One attempt to make a copy take its source's place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// Random.
    pub id: u64,
    /// The source's [`FollowRecord::epoch`] before the switch.
    pub epoch: u64,
    /// The copy's bucket, if it is to take the source's name.
    pub converted_into: Option<u32>,
}

/// The copy's record decides a switch, once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    Pending,
    Aborted,
    Opened,
    /// The copy was opened by force, and may lack writes.
    Forced,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    pub source: SourceId,
    /// Names the one command that may change the bucket.
    pub session: u64,
    /// How many batches the session has stored.
    pub(crate) batches: u64,
    pub progress: Progress,
    pub(crate) staged: Staged,
    /// The last switch.
    pub switch: Option<(Switch, Decision)>,
    /// The date of the last batch, by this cluster's clocks.
    pub heard_ms: u64,
    /// [`Progress::complete_ms`] by this cluster's clocks.
    pub current_ms: u64,
    /// The bucket's revision after the last batch.
    pub(crate) revision: u64,
}

/// Where a follower stands in its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The source's changes up to this revision are applied.
    pub revision: u64,
    /// The generation of the source's keys at that revision.
    pub(crate) generation: u16,
    /// The cursor of the next page; `None` after the last.
    pub(crate) pages: Option<Bytes>,
    /// The source may have strays, so the copy must not split.
    pub(crate) may_have_strays: bool,
    /// The copy has all that the source had acknowledged at this date of its own; `None` until the copy is complete.
    pub complete_ms: Option<u64>,
}

/// The parts of a transaction that is too large for one job. All are stored before the first is applied, so the copy
/// can finish the transaction without its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Staged {
    pub stored: u32,
    pub applied: u32,
    /// The progress after the transaction, once its last part is stored.
    pub progress: Option<Progress>,
}

/// What each call answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub role: Role,
    pub record: FollowRecord,
    /// The date by the bucket's cluster.
    pub wall_ms: u64,
}

impl FollowRecord {
    pub(crate) fn encode(&self) -> Bytes {
        encode(&(VERSION, self))
    }

    pub(crate) fn decode(record: &[u8]) -> Option<Self> {
        decode(record.strip_prefix(&[VERSION])?)
    }
}

impl Standby {
    /// The last switch, if it has this decision.
    pub fn switch_if(&self, decision: Decision) -> Option<Switch> {
        self.switch.filter(|last| last.1 == decision).map(|last| last.0)
    }
}

impl Status {
    /// `None` unless the bucket follows a source now.
    pub fn following(&self) -> Option<&Standby> {
        self.role.is_following().then_some(self.record.standby.as_ref()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follow_record_has_these_bytes_for_ever() {
        let switch = Switch {
            id: 3,
            epoch: 4,
            converted_into: Some(5),
        };
        let progress = Progress {
            revision: 10,
            generation: 11,
            pages: Some("p".into()),
            may_have_strays: true,
            complete_ms: Some(12),
        };
        let standby = Standby {
            source: SourceId { cluster: 6, bucket: 7 },
            session: 8,
            batches: 9,
            progress,
            staged: Staged {
                stored: 14,
                applied: 13,
                progress: None,
            },
            switch: Some((switch, Decision::Opened)),
            heard_ms: 15,
            current_ms: 16,
            revision: 17,
        };
        let record = FollowRecord {
            epoch: 2,
            retired_by: Some(switch),
            standby: Some(standby),
        };
        let bytes = b"\x01\x02\x01\x03\x04\x01\x05\x01\x06\x07\x08\x09\x0a\x0b\x01\x01p\x01\x01\x0c\
            \x0e\x0d\x00\x01\x03\x04\x01\x05\x02\x0f\x10\x11";
        assert_eq!(record.encode(), bytes[..]);
        assert_eq!(FollowRecord::decode(bytes), Some(record));
    }
}
