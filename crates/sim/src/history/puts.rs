//! The history of one write: a put, a delete, or a flush of the bucket.

use std::collections::BTreeSet;

use torc_core::base::time::Hlc;
use torc_core::model::causality::{ClientContext, Dot, Timestamp};
use torc_core::model::quorum::QuorumSize;

use crate::history::contexts::clock_of;

/// Index of a put or delete.
pub(crate) type PutId = usize;

/// Index of a key.
pub(crate) type KeyId = usize;

/// How a put ended, as far as its client knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WriteFate {
    /// Not yet.
    Pending,
    /// Its quorum has it.
    Acknowledged,
    /// It certainly was not applied.
    NotApplied,
    /// Nobody can tell.
    Unknown,
}

/// One put or delete.
#[derive(Debug)]
pub(crate) struct PutHistory {
    pub key: KeyId,
    /// Writes a tombstone.
    pub is_delete: bool,
    /// It replaces what a quorum read at its replica finds.
    pub reads_first: bool,
    /// No record is left that has seen what it replaced.
    pub is_cover_void: bool,
    /// It was stamped under a dot that nobody remembers any more: the record that did was destroyed. A repeat that was
    /// stamped under another dot can't be known to be the same write.
    pub has_lost_name: bool,
    /// What its client had been shown; of a put that reads first, what it replaced that its read could find.
    pub saw: Vec<PutId>,
    /// The token that went with it.
    pub sent: Option<ClientContext>,
    /// For retries.
    pub request: Option<String>,
    /// Its time to live, in milliseconds.
    pub ttl_ms: Option<u64>,
    /// Answers that it waits for, at least.
    pub w: u8,
    /// By which name or number.
    pub size: QuorumSize,
    /// Replicas only.
    pub strict: bool,
    /// When its first attempt was sent.
    pub started_us: u64,
    /// When its client knew how it had ended.
    pub ended_us: u64,
    pub fate: WriteFate,
    /// How often it was sent.
    pub attempts: u32,
    /// An attempt's outcome is unknown.
    pub may_be_applied: bool,
    /// The token it was answered, each time.
    pub answers: Vec<ClientContext>,
    /// Dots under which it was seen in a store, or which its answers name.
    pub dots: BTreeSet<Dot>,
    /// Timestamps under which its value was seen in a store (lww).
    pub timestamps: BTreeSet<LwwRank>,
    /// Every copy that was promised is gone by a fault that no store can survive.
    pub is_void: bool,
    /// It was dead, and a replica has collected it.
    pub is_collected: bool,
    /// More replicas have forgotten it than a read quorum can bridge.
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

    /// The clock that an lww bucket answered.
    #[must_use]
    pub(crate) fn clock(&self) -> Option<Hlc> {
        self.answers.iter().filter_map(clock_of).max()
    }

    /// May be anywhere.
    #[must_use]
    pub(crate) fn may_exist(&self) -> bool {
        self.fate != WriteFate::NotApplied || self.may_be_applied
    }

    /// It may have expired by `now_us`, on the fastest sound clock.
    #[must_use]
    pub(crate) fn may_have_expired(&self, now_us: u64) -> bool {
        const SKEW_MS_MAX: u64 = 30_000;
        self.ttl_ms
            .is_some_and(|ttl_ms| self.started_us / 1_000 + ttl_ms <= now_us / 1_000 + SKEW_MS_MAX)
    }
}

/// One clear of the bucket of registers.
#[derive(Debug)]
pub(crate) struct Flush {
    /// When it was sent.
    pub started_us: u64,
    /// When its client knew how it had ended.
    pub ended_us: u64,
    pub fate: WriteFate,
    /// Replicas that it asks for what they hold.
    pub r: u8,
    /// Replicas that hold it.
    pub w: u8,
    /// Replicas only.
    pub is_strict: bool,
    /// A replica lost what had cleared a partition.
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
