//! Outcomes of commands. Three results are never confused: done, not applied, and unknown.
//!
//! *Siblings* are concurrent versions of a record, each identified by a *dot*. A *context* says which versions a client
//! has seen. `n` is the number of replicas, and a *fallback* is a node that answers in place of an unreachable one.

use std::sync::Arc;

use bytes::Bytes;
use torc_txn::Replies;

use crate::base::id::NodeId;
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{ClientContext, Dot, Record, Value};
use crate::model::keyspace::{KeyKind, KeyView, UpdateReply};
use crate::model::quorum::Tally;

/// A command's result.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    /// The result of `Get`.
    Found(Box<Found>),
    /// The result of `Put` and `Clear`.
    Written(Written),
    /// The result of `Update`.
    Updated(UpdateReply, Answered),
    /// The result of `View`.
    View(Box<KeyView>, Answered),
    /// The result of `List`.
    Listed(Box<Listed>),
    /// The result of `Keys`.
    Keys(Box<KeysPage>),
    /// The result of `Batch`: one outcome for each command, in order.
    Batch(Vec<Outcome>),
    /// The result of `Inspect`.
    Inspected(Inspected),
    /// The result of `Call`.
    Replies(Replies, Answered),
    /// The result of a `Call` whose pipeline was divided by group. Each part has the positions of its operations in the
    /// pipeline, and the outcome of a `Call` of them. An operation that has neither a reply nor a failure has not run.
    Parts(Vec<(Vec<usize>, Outcome)>),
    /// The command was refused or has failed, or its result is unknown.
    Failed(Failure),
}

impl Outcome {
    /// The bytes of values and fields that a read has found.
    #[must_use]
    pub fn found_bytes(&self) -> usize {
        match self {
            Self::Found(found) => found.siblings.iter().map(|sibling| sibling.value.data.len()).sum(),
            Self::View(view, _) => match &**view {
                KeyView::Absent => 0,
                KeyView::String { value, .. } => value.len(),
                KeyView::Hash { fields, .. } | KeyView::Set { fields, .. } => {
                    let length =
                        |(name, value): &(Bytes, Option<Bytes>)| name.len() + value.as_ref().map_or(0, Bytes::len);
                    fields.iter().map(length).sum()
                }
            },
            Self::Batch(outcomes) => outcomes.iter().map(Self::found_bytes).sum(),
            Self::Replies(replies, _) => replies.0.len(),
            Self::Parts(parts) => parts.iter().map(|(_, part)| part.found_bytes()).sum(),
            Self::Written(_)
            | Self::Updated(..)
            | Self::Listed(_)
            | Self::Keys(_)
            | Self::Inspected(_)
            | Self::Failed(_) => 0,
        }
    }
}

/// Whose answers a result rests on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Answered {
    /// Distinct nodes whose answer counted when the reply left.
    pub answered: u8,
    /// The effective n.
    pub n: u8,
    /// Whether fallbacks counted.
    pub sloppy: bool,
}

impl Answered {
    #[must_use]
    pub(crate) fn of(tally: &Tally) -> Self {
        Self {
            answered: tally.answered(),
            n: tally.n(),
            sloppy: tally.is_sloppy(),
        }
    }
}

/// One visible version.
#[derive(Clone, PartialEq, Debug)]
pub struct Sibling {
    pub dot: Dot,
    /// Its bytes.
    pub value: Value,
    /// The clock of the replica that took the write.
    pub written_at: Hlc,
    /// When it expires.
    pub expires_at: Option<Wall>,
}

/// What a read found. Not found: no siblings.
#[derive(Clone, PartialEq, Debug)]
pub struct Found {
    /// To be handed back with the next put; `None` if the key was never written as far as the quorum knows.
    pub context: Option<ClientContext>,
    /// The visible versions, by dot.
    pub siblings: Vec<Sibling>,
    /// Hidden tombstones and expired versions.
    pub tombstones: u32,
    /// In a last-writer-wins bucket: the key is a Redis hash or set, which this read does not show.
    pub is_hash: bool,
    /// Who answered.
    pub answered: Answered,
}

/// A put that was acknowledged by its quorum.
#[derive(Clone, PartialEq, Debug)]
pub struct Written {
    /// The context that the client sent, plus the put's own dot.
    pub context: ClientContext,
    /// Who answered.
    pub answered: Answered,
}

/// One item of a listing.
#[derive(Clone, PartialEq, Debug)]
pub struct Item {
    pub key: Bytes,
    /// The sort key.
    pub sort: Bytes,
    /// Context and visible versions.
    pub found: Found,
}

/// A page of sort keys.
#[derive(Clone, PartialEq, Debug)]
pub struct Listed {
    /// In byte order.
    pub items: Vec<Item>,
    /// The sort key to start the next page from; `None` only at the end.
    pub next: Option<Bytes>,
    /// The weakest quorum of the page's reads.
    pub answered: Answered,
}

/// One key of a walk.
#[derive(Clone, PartialEq, Debug)]
pub struct KeyItem {
    pub key: Bytes,
    /// The sort key; empty for `KeysWant::Keys`.
    pub sort: Bytes,
    /// What is stored there (`KeysWant::Whole`).
    pub record: Option<Arc<Record>>,
    /// String or hash (`lww`); `String` for siblings.
    pub kind: KeyKind,
    /// When the key expires.
    pub expires_at: Option<Wall>,
}

/// A page of keys. It may have fewer than were asked for, or none, before the end.
#[derive(Clone, PartialEq, Debug)]
pub struct KeysPage {
    /// In ring order.
    pub items: Vec<KeyItem>,
    /// For `KeysWant::Count`, in place of the items.
    pub counted: u64,
    /// `KeysStart::At` of the next page; `None` only at the end.
    pub next: Option<Bytes>,
    /// Where the next page begins, as a cursor of SCAN (`KeysStart::AboveHash`); 0 at the end. `None`: the page ends
    /// where no such cursor can stand, as among the fields of one hash.
    pub next_hash: Option<u64>,
    /// For `KeysWant::Readable`: where the first lost range or record begins that the page has passed.
    pub first_lost: Option<Bytes>,
    /// The weakest quorum of the page's reads.
    pub answered: Answered,
}

/// What one replica says of a key.
#[derive(Clone, PartialEq, Debug)]
pub struct InspectedCopy {
    pub node: NodeId,
    /// Its answer.
    pub state: InspectedState,
}

/// What a replica holds.
#[derive(Clone, PartialEq, Debug)]
pub enum InspectedState {
    /// This record.
    Record(Box<Record>),
    /// Nothing.
    Absent,
    /// It holds a record that fails its checksum.
    Damaged,
    /// It did not answer.
    Silent,
}

/// What each replica holds for a key.
#[derive(Clone, PartialEq, Debug)]
pub struct Inspected {
    /// In preference order.
    pub replicas: Vec<InspectedCopy>,
    /// The merge of all replicas' records.
    pub merged: Option<Box<Record>>,
}

/// Whether a failed write may still appear.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Certainty {
    /// Nothing was written and nothing will be.
    NotApplied,
    /// Some replica may hold it; it may yet appear.
    Unknown,
}

/// Why a command was not done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    pub cause: Cause,
    /// Whether the write may still appear; reads say `NotApplied`.
    pub certainty: Certainty,
}

impl Failure {
    /// A failure that certainly changed nothing.
    #[must_use]
    pub fn refused(cause: Cause) -> Self {
        Self {
            cause,
            certainty: Certainty::NotApplied,
        }
    }

    /// A failure after which the write may yet appear.
    #[must_use]
    pub(crate) fn unknown(cause: Cause) -> Self {
        Self {
            cause,
            certainty: Certainty::Unknown,
        }
    }
}

/// The causes of failures. Frontends give each its error code and message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Cause {
    /// Something about the request itself: says what is wrong and what to do.
    BadRequest(String),
    /// The context is of the other kind of bucket, or missing where one is needed.
    BadContext(String),
    /// No bucket has this id (any more).
    NoSuchBucket,
    /// The bucket's mode or conflict policy can't honour the command; says why and what to use instead.
    WrongMode(String),
    /// A put would leave more siblings than the bucket allows.
    TooManySiblings {
        /// The bucket's limit.
        limit: u32,
        /// What the put would have left.
        actual: u32,
    },
    /// The value is longer than the bucket allows.
    ValueTooLarge {
        /// Bytes allowed.
        limit: u64,
        /// Bytes given.
        actual: u64,
    },
    /// The partition key or sort key is too long (or the partition key is empty).
    KeyTooLarge {
        /// Bytes allowed.
        limit: u64,
        /// Bytes given.
        actual: u64,
    },
    /// A queue is full; try again later.
    Busy {
        /// When to try again, in milliseconds.
        retry_after_ms: u32,
    },
    /// The answer is long, and the memory budget for clients is used up.
    NoMemory,
    /// Too few replicas can answer, and that is known.
    NotEnoughReplicas {
        /// Answers needed.
        needed: u8,
        /// Distinct nodes that had answered.
        answered: u8,
        /// Effective n.
        n: u8,
    },
    /// Too few replicas answered before the deadline.
    Deadline {
        /// Answers needed.
        needed: u8,
        /// Distinct nodes that had answered.
        answered: u8,
        /// Effective n.
        n: u8,
    },
    /// All replicas are full.
    DiskFull,
    /// The bucket is read-only.
    ReadOnly,
    /// The client request id was used for another request.
    RequestIdReused,
    /// A Redis command met a key of the other type.
    WrongType,
    /// A Redis command's own error, with its message ("ERR value is not an integer …").
    Redis(String),
    /// A Redis command met several siblings.
    Siblings,
    /// The result is larger than one command may gather; says the limit.
    ResultTooLarge {
        /// Bytes allowed.
        limit: u64,
    },
    /// This node can't serve: its clock is off, its store is out of service.
    Unavailable(String),
    /// The bucket or the table has reached its `bytes_max`.
    Full {
        /// Bytes allowed.
        limit: u64,
    },
    /// The bucket or the table gets more requests than its `requests_max`.
    TooManyRequests {
        /// Requests allowed in a second.
        limit: u32,
        /// When to try again, in milliseconds.
        retry_after_ms: u32,
    },
}

impl Cause {
    /// The deadline has come before the tally's quorum.
    #[must_use]
    pub(crate) fn deadline(tally: &Tally) -> Self {
        Self::Deadline {
            needed: tally.needed(),
            answered: tally.answered(),
            n: tally.n(),
        }
    }
}
