//! Last-writer-wins records (`conflict = "lww"`): three registers (value, `cleared_at` and expiry), each merged by its
//! own clock, and no version vector. A value is never merged in parts; of concurrent writes, the one with the greatest
//! timestamp wins. In a merging bucket a record may also have the shares of a [counter](super::counter), and the
//! state of [observed removes](super::observed).
//!
//! A *head* is the record under a key's empty sort key; the fields of a Redis hash are records of their own. A
//! partition has a head too, for FLUSHDB. A *request record* remembers a client's request id, so that a retry is not
//! applied twice.

use crate::base::id::{ActorEpoch, ActorId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Dot, Observed, Payload, RequestRecord, RequestRecords, Shares};

/// What orders writes: (hybrid logical clock, actor, counter).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Timestamp {
    /// The clock reading, which is compared first.
    pub hlc: Hlc,
    /// The tie-break.
    pub dot: Dot,
}

impl Timestamp {
    /// Before every write: the value register of a record that holds only an expiry.
    pub const ZERO: Self = Self {
        hlc: Hlc::ZERO,
        dot: Dot {
            actor: ActorId {
                node: NodeId(0),
                actor_epoch: ActorEpoch(0),
                key_epoch: 0,
            },
            counter: 0,
        },
    };

    /// Above every write with this clock, and below all later ones. No node has its id.
    #[must_use]
    pub fn end_of(hlc: Hlc) -> Self {
        let mut dot = Self::ZERO.dot;
        dot.actor.node = NodeId(u32::MAX);
        Self { hlc, dot }
    }
}

/// The expiry register: counts only if its timestamp is at or above the value's. A clock alone would not do: of two
/// writes in one millisecond at two nodes, the time to live of one would count for the value of the other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Expiry {
    /// When and by which write it was set.
    pub timestamp: Timestamp,
    /// When the key expires; `None` for a PERSIST.
    pub at: Option<Wall>,
}

impl Default for Expiry {
    fn default() -> Self {
        Self {
            timestamp: Timestamp::ZERO,
            at: None,
        }
    }
}

/// One key's registers. For the empty sort key this is a Redis key's head.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LwwRecord {
    /// Orders `payload`.
    pub timestamp: Timestamp,
    /// The value, or what stands in its place.
    pub payload: Payload,
    /// Fields of the key with a clock at or below this are gone. On a partition head: all records of the partition.
    pub cleared_at: Hlc,
    /// The expiry register.
    pub expiry: Expiry,
    /// Answered client request ids.
    pub marks: RequestRecords,
    /// The increments since `timestamp`.
    pub shares: Shares,
    /// The shares and the writers of fields that only a reset which has seen them takes.
    pub observed: Option<Box<Observed>>,
}

impl Default for LwwRecord {
    fn default() -> Self {
        Self {
            timestamp: Timestamp::ZERO,
            payload: Payload::Tombstone,
            cleared_at: Hlc::ZERO,
            expiry: Expiry::default(),
            marks: RequestRecords::new(),
            shares: Shares::default(),
            observed: None,
        }
    }
}

impl LwwRecord {
    /// Merges register by register; nothing but clocks decides (the payload itself only where timestamps are equal,
    /// which no two writes are).
    pub fn merge(&mut self, other: &Self) {
        let is_tie = active(Mutant::TieBreakDiffers) && other.timestamp.hlc == self.timestamp.hlc;
        if (other.timestamp, &other.payload) > (self.timestamp, &self.payload) && !is_tie {
            self.timestamp = other.timestamp;
            self.payload = other.payload.clone();
        }
        if self.observed.is_some() || other.observed.is_some() {
            self.merge_observed(other);
        }
        self.cleared_at = self.cleared_at.max(other.cleared_at);
        self.expiry = self.expiry.max(other.expiry);
        self.marks.merge(&other.marks);
        self.trim_marks();
        if !self.shares.is_empty() || !other.shares.is_empty() {
            self.shares.merge(&other.shares);
            self.shares.drop_up_to(self.timestamp);
        }
    }

    /// True only if this record differs from `old`, and is their merge. Most writes are such, and need no copy.
    #[must_use]
    pub(crate) fn replaces(&self, old: &Self) -> bool {
        let has_only_registers = |record: &Self| {
            let has_no_requests = record.marks.as_slice().is_empty() && record.marks.replaced().is_empty();
            has_no_requests && record.shares.is_empty() && record.observed.is_none()
        };
        let is_renewal = || self.expiry > old.expiry && self.timestamp == old.timestamp && self.payload == old.payload;
        has_only_registers(self)
            && has_only_registers(old)
            && self.cleared_at >= old.cleared_at
            && self.expiry >= old.expiry
            && (self.timestamp.hlc > old.timestamp.hlc || is_renewal())
    }

    /// All that a new value keeps of the record, or must be stamped above. The old value and the shares are left out.
    #[must_use]
    pub(crate) fn without_payload(&self) -> Self {
        let mut timestamp = self.last_write();
        if self.observed.is_some() {
            timestamp.hlc = self.highest();
        }
        Self {
            timestamp,
            observed: None,
            payload: Payload::Tombstone,
            marks: self.marks.clone(),
            shares: Shares::default(),
            ..*self
        }
    }

    /// The timestamp that a write must exceed to replace the record: that of its value, or of its newest share.
    #[must_use]
    #[inline]
    pub fn last_write(&self) -> Timestamp {
        let last = self.shares.newest().unwrap_or(self.timestamp);
        self.observed_shares()
            .last()
            .map_or(last, |(began, _)| last.max(*began))
    }

    /// True if the record is a string, a counter, a field or a member, and not just a tombstone or a head.
    #[must_use]
    pub(crate) fn has_content(&self) -> bool {
        matches!(self.payload, Payload::Value(_) | Payload::Member) || self.is_counter()
    }

    /// True if the record has increments that no reset has taken.
    #[must_use]
    #[inline]
    pub fn is_counter(&self) -> bool {
        !self.shares.is_empty() || self.observed_shares().iter().any(|(_, writes)| !writes.is_all_taken())
    }

    /// The number of shares, writers and dues that follow observed removes.
    #[must_use]
    #[inline]
    pub(crate) fn observed_items(&self) -> usize {
        self.observed.as_deref().map_or(0, Observed::items)
    }

    /// True if only a merging bucket can hold the record.
    #[must_use]
    #[inline]
    pub fn needs_merging(&self) -> bool {
        matches!(self.payload, Payload::SetHead | Payload::Member) || self.is_counter()
    }

    /// The highest clock in the record: what a token carries and the next write must exceed.
    #[must_use]
    pub fn highest(&self) -> Hlc {
        self.last_write()
            .hlc
            .max(self.cleared_at)
            .max(self.expiry.timestamp.hlc)
            .max(self.observed.as_deref().map_or(Hlc::ZERO, Observed::highest))
    }

    /// When the record expires, if its expiry register counts.
    #[must_use]
    pub fn expires_at(&self) -> Option<Wall> {
        let is_outlived = !self.shares.is_empty() && self.outlived_up_to() > Hlc::ZERO;
        if self.expiry.timestamp >= self.timestamp && !is_outlived {
            self.expiry.at
        } else {
            None
        }
    }

    /// True if the record has expired.
    #[must_use]
    pub(crate) fn is_expired(&self, wall: Wall) -> bool {
        self.expires_at().is_some_and(|at| at <= wall)
    }

    /// True if there is something to show, given that everything up to `cleared_at` of the whole partition is gone.
    #[must_use]
    pub(crate) fn is_visible(&self, wall: Wall, partition_cleared_at: Hlc) -> bool {
        if !self.shares.is_empty() || self.observed.is_some() {
            return (self.shown_at(partition_cleared_at, wall)).is_visible(wall, partition_cleared_at);
        }
        !matches!(self.payload, Payload::Tombstone)
            && self.timestamp.hlc > partition_cleared_at
            && !self.is_expired(wall)
    }

    /// Lowers impossibly high clocks, which forged contexts can cause, to where writes can follow: nothing could be
    /// written above such a record, or be visible after such a clear. Request ids stamped at such clocks are forgotten.
    #[must_use]
    pub(crate) fn healed(mut self) -> Self {
        if self.observed.is_some() && self.highest() >= Hlc::IMPOSSIBLE {
            return self.by_timestamps().healed();
        }
        if self.shares.newest().is_some_and(|began| began.hlc >= Hlc::IMPOSSIBLE) {
            return self.totalled(Hlc::ZERO).into_owned().healed();
        }
        self.timestamp.hlc = self.timestamp.hlc.possible();
        self.cleared_at = self.cleared_at.possible();
        self.expiry.timestamp.hlc = self.expiry.timestamp.hlc.possible();
        self.marks = self.marks.healed();
        self
    }

    /// Remembers an answered request.
    pub fn mark(&mut self, mark: RequestRecord) {
        self.marks.insert(mark);
        self.trim_marks();
    }

    /// Drops the oldest request records. None needs protecting: the winning write has the newest request record, if it
    /// has one.
    fn trim_marks(&mut self) {
        self.marks.trim(|_| false);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::id::ClientRequestId;
    use crate::model::causality::Value;
    use crate::model::causality::arbitrary::lww_record;

    fn timestamp(node: u32) -> Timestamp {
        Timestamp {
            hlc: Hlc(7),
            dot: Dot {
                actor: ActorId {
                    node: NodeId(node),
                    actor_epoch: ActorEpoch(1),
                    key_epoch: 0,
                },
                counter: 1,
            },
        }
    }

    proptest! {
        #[test]
        fn a_record_that_replaces_another_is_their_merge(
            mut one in lww_record(),
            mut other in lww_record(),
            is_plain: bool,
        ) {
            if is_plain {
                one.marks = RequestRecords::new();
                other.marks = RequestRecords::new();
            }
            let mut both = one.clone();
            both.merge(&other);
            for new in [&other, &both] {
                let mut merged = one.clone();
                merged.merge(new);
                prop_assert!(!new.replaces(&one) || (merged == *new && merged != one));
            }
        }
    }

    #[test]
    fn a_record_at_the_end_of_time_can_be_written_again() {
        let end = Hlc(u64::MAX);
        let mut poisoned = LwwRecord {
            timestamp: Timestamp {
                hlc: end,
                ..timestamp(1)
            },
            cleared_at: end,
            ..LwwRecord::default()
        };
        poisoned.expiry.timestamp.hlc = end;
        let healed = poisoned.healed();
        assert!(healed.highest().next() < Hlc::IMPOSSIBLE);
        assert_eq!(
            (healed.cleared_at, healed.expiry.timestamp.hlc),
            (healed.highest(), healed.highest())
        );
        assert_eq!(healed.clone().healed(), healed);
    }

    /// Two nodes write one key in the same millisecond, one with a time to live, and the other's value wins by its
    /// actor. That value must not expire, and the clock alone can't tell whose expiry it is.
    #[test]
    fn a_time_to_live_counts_for_the_value_it_came_with() {
        let lasting = LwwRecord {
            timestamp: timestamp(2),
            payload: Payload::Value(Value::plain("lasting".into())),
            ..LwwRecord::default()
        };
        let mut record = LwwRecord {
            timestamp: timestamp(1),
            payload: Payload::Value(Value::plain("passing".into())),
            expiry: Expiry {
                timestamp: timestamp(1),
                at: Some(Wall(9)),
            },
            ..LwwRecord::default()
        };
        assert_eq!(record.expires_at(), Some(Wall(9)));
        record.merge(&lasting);
        assert_eq!(record.payload, lasting.payload);
        assert_eq!(record.expires_at(), None);
    }

    /// As `docs/internals/versions.md` says of retries. The register can't revert to a value that it has replaced and
    /// no longer holds, or the result would depend on the order of merges.
    #[test]
    fn a_request_stamped_by_a_fast_clock_wins_over_a_delete_of_its_repeat_within_that_lead() {
        let write = |ms: u64, node: u32, payload: Payload| {
            let mut timestamp = timestamp(node);
            timestamp.hlc = Hlc::at(Wall(ms));
            let mut record = LwwRecord {
                timestamp,
                payload,
                ..LwwRecord::default()
            };
            let request = (ClientRequestId::parse("pay-42").expect("legal"), 7);
            record.mark(RequestRecord::new(timestamp.hlc, Wall(ms), request, timestamp.dot));
            record
        };
        let value = Payload::Value(Value::plain("once".into()));
        let unheard = write(9_000, 1, value.clone());
        for (deleted_ms, stands) in [(8_999, value.clone()), (9_001, Payload::Tombstone)] {
            let mut record = write(1_000, 2, value.clone());
            record.merge(&LwwRecord {
                timestamp: Timestamp {
                    hlc: Hlc::at(Wall(deleted_ms)),
                    ..timestamp(2)
                },
                ..LwwRecord::default()
            });
            record.merge(&unheard);
            assert_eq!(record.payload, stands);
        }
    }
}
