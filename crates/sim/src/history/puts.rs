//! The history of one write: a put, a delete, or a flush of the bucket. A *dot* is the id that a replica gives a
//! version, and a *context* says which versions a client has seen. In an *lww* bucket the last write wins.

use std::collections::BTreeSet;

use torc_core::base::time::Hlc;
use torc_core::model::causality::{ClientContext, Dot, Timestamp};
use torc_core::model::outcome::{Certainty, Failure};
use torc_core::model::quorum::QuorumSize;

use crate::coverage::Coverage;
use crate::excuses::Excuse;
use crate::history::contexts::clock_of;

/// An index into `History::puts`.
pub(crate) type PutId = usize;

/// An index into `History::keys`.
pub(crate) type KeyId = usize;

/// How a put ended, as far as its client knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WriteFate {
    /// It has not ended yet.
    Pending,
    /// Its quorum has it.
    Acknowledged,
    /// It certainly was not applied.
    NotApplied,
    /// Nobody can tell.
    Unknown,
}

impl WriteFate {
    pub(crate) fn of(failure: &Failure) -> Self {
        match failure.certainty {
            Certainty::NotApplied => Self::NotApplied,
            Certainty::Unknown => Self::Unknown,
        }
    }
}

/// One put or delete.
#[derive(Debug)]
pub(crate) struct PutHistory {
    pub key: KeyId,
    pub is_delete: bool,
    /// It brings no context, and replaces what a quorum read at its replica finds.
    pub reads_first: bool,
    /// For a put that reads first: every record that knew which values it had replaced has been destroyed, so those
    /// values may return.
    pub is_cover_void: bool,
    /// No surviving record remembers that one of its dots belongs to its request id. So a retry that got another dot
    /// can't be recognized as the same write.
    pub has_lost_name: bool,
    /// The puts that its client had been shown. For a put that reads first, those that it replaced and that its read
    /// could find.
    pub saw: Vec<PutId>,
    /// The context that was sent with it.
    pub sent: Option<ClientContext>,
    /// The client's request id, under which it may be retried.
    pub request: Option<String>,
    /// Its time to live, in milliseconds.
    pub ttl_ms: Option<u64>,
    /// The least number of acknowledgements that it waits for.
    pub w: u8,
    /// Its write quorum, as the request names it.
    pub size: QuorumSize,
    /// Only replicas count for its quorum, and no fallbacks.
    pub strict: bool,
    /// When its first attempt was sent.
    pub started_us: u64,
    /// When its client knew how it had ended.
    pub ended_us: u64,
    pub fate: WriteFate,
    /// How often it was sent.
    pub attempts: u32,
    /// The outcome of some attempt is unknown.
    pub may_be_applied: bool,
    /// The context in each acknowledgement.
    pub answers: Vec<ClientContext>,
    /// Dots under which it was seen in a store, or which its answers name.
    pub dots: BTreeSet<Dot>,
    /// Timestamps under which its value was seen in a store (lww).
    pub timestamps: BTreeSet<LwwRank>,
    /// Faults have destroyed every copy of it, so nothing is promised of it any more.
    pub is_void: bool,
    /// It was deleted, replaced or expired, and tombstone GC has removed the trace of it from a replica.
    pub is_collected: bool,
    /// So many replicas have lost it that a read quorum may miss it.
    pub is_quorum_void: bool,
    /// Replicas that held it, lost it and knew that they had lost something.
    pub lost_by: BTreeSet<usize>,
    /// Puts whose clients had been shown this one.
    pub seen_by: Vec<PutId>,
}

impl PutHistory {
    /// A put that is about to be sent for the first time.
    #[must_use]
    pub(crate) fn new(key: KeyId, now_us: u64) -> Self {
        Self {
            key,
            is_delete: false,
            reads_first: false,
            is_cover_void: false,
            has_lost_name: false,
            saw: Vec::new(),
            sent: None,
            request: None,
            ttl_ms: None,
            w: 1,
            size: QuorumSize::One,
            strict: false,
            started_us: now_us,
            ended_us: now_us,
            fate: WriteFate::Pending,
            attempts: 1,
            may_be_applied: false,
            answers: Vec::new(),
            dots: BTreeSet::new(),
            timestamps: BTreeSet::new(),
            is_void: false,
            is_collected: false,
            is_quorum_void: false,
            lost_by: BTreeSet::new(),
            seen_by: Vec::new(),
        }
    }

    /// The highest timestamp in the put's acknowledgements; `None` outside lww buckets.
    #[must_use]
    pub(crate) fn clock(&self) -> Option<Hlc> {
        self.answers.iter().filter_map(clock_of).max()
    }

    /// True unless every attempt was answered as not applied.
    #[must_use]
    pub(crate) fn may_exist(&self) -> bool {
        self.fate != WriteFate::NotApplied || self.may_be_applied
    }

    /// True if it need not be there although it was acknowledged.
    #[must_use]
    pub(crate) fn may_be_gone(&self, coverage: &Coverage) -> bool {
        self.is_collected || coverage.grants(Excuse::AllCopiesLost, self.is_void)
    }

    /// True if a read quorum need not find it although it was acknowledged.
    #[must_use]
    pub(crate) fn may_be_missed(&self, coverage: &Coverage) -> bool {
        self.is_collected || coverage.grants(Excuse::QuorumMayMissWrite, self.is_quorum_void)
    }

    /// True if it may have expired by `now_us`, on the fastest clock that counts as healthy.
    #[must_use]
    pub(crate) fn may_have_expired(&self, now_us: u64) -> bool {
        const SKEW_MS_MAX: u64 = 30_000;
        self.ttl_ms
            .is_some_and(|ttl_ms| self.started_us / 1_000 + ttl_ms <= now_us / 1_000 + SKEW_MS_MAX)
    }
}

/// One clear (`FLUSHDB`) of the lww bucket.
#[derive(Debug)]
pub(crate) struct Flush {
    /// When it was sent.
    pub started_us: u64,
    /// When its client knew how it had ended.
    pub ended_us: u64,
    pub fate: WriteFate,
    /// How many replicas it asks for the timestamps that they hold.
    pub r: u8,
    /// How many replicas must store it.
    pub w: u8,
    /// Only replicas count for its quorum, and no fallbacks.
    pub is_strict: bool,
    /// Some replica has lost the record that marks a partition as cleared.
    pub is_void: bool,
}

/// The rank of a write in an lww bucket. The fields are in the order in which they decide.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct LwwRank {
    pub clock: u64,
    node: u32,
    actor_epoch: u64,
    key_epoch: u64,
    counter: u64,
}

impl LwwRank {
    pub(super) fn of(timestamp: Timestamp) -> Self {
        let actor = timestamp.dot.actor;
        Self {
            clock: timestamp.hlc.0,
            node: actor.node.0,
            actor_epoch: actor.actor_epoch.0,
            key_epoch: actor.key_epoch,
            counter: timestamp.dot.counter,
        }
    }
}
