//! Messages between nodes. Every message may be lost, repeated, late, or from an earlier run of its sender.
//!
//! To *stamp* a write is to give it its dot or timestamp. A *fallback* keeps writes as *hints* for an unreachable
//! replica. A partition's *epoch* rises whenever its replicas change. Each node issues a *session token* and rotates it
//! every minute; writes to the node must carry a recent one, so that a very late write can't bring back a collected
//! record. A *GC generation* numbers the rounds of tombstone GC in a partition ([`Generation`]). After a start, a node
//! sends [`Boot`] to its peers, to learn whether its disk was wiped or replaced by an older copy.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::id::{BucketId, Epoch, GroupId, NodeId, OpId, PartitionId, Place};
use crate::base::time::{Hlc, Wall};
use crate::cluster::ring::RingEpoch;
use crate::gossip::message::GossipMessage;
use crate::model::causality::{Record, Timestamp};
use crate::model::command::Command;
use crate::model::key::RecordKey;
use crate::model::loss::LostRanges;
use crate::model::outcome::Outcome;
use crate::model::read::{AnswerLimit, ReadWant};
use crate::model::storage::{Generation, Range, Space};
use crate::model::summary::Summary;
use crate::protocol::comparison::{Compare, CompareReply};
use crate::protocol::consistent::ConsistentMessage;

/// Whole records with their names.
pub(crate) type Records = Vec<(RecordKey, Arc<Record>)>;

/// A message, with the header fields that every message carries.
#[derive(Clone, PartialEq, Debug)]
pub struct Envelope {
    /// The version of the sender's ring, which says which nodes hold which partition.
    pub epoch: RingEpoch,
    /// The sender's hybrid logical clock.
    pub hlc: Hlc,
    /// The sender's wall clock: a node that is far off the median of its peers stops stamping.
    pub wall: Wall,
    /// The session token that the sender currently issues: writes to it must carry this one or its predecessor.
    pub session: u64,
    pub message: Message,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Message {
    /// Asks a replica for records.
    Read(Read),
    ReadReply(ReadReply),
    /// Asks a replica for the digests of its answers to some reads.
    Compare(Compare),
    CompareReply(CompareReply),
    /// Two or more short messages of clients' commands, all of one urgency.
    Bundle(Vec<Message>),
    /// Asks a replica to merge records.
    Write(WriteRecords),
    /// As `Write`, and the receiver passes it on to the other nodes of its `sessions`.
    RelayWrite(WriteRecords),
    /// A write of this coordinator, which the sender passes on. The receiver answers the coordinator.
    RelayedWrite(NodeId, WriteRecords),
    WriteReply(WriteReply),
    /// Forwards a command from a node that is no replica to one that is.
    Forward(Forward),
    ForwardReply(ForwardReply),
    /// The sender did nothing with a message.
    Refused(Refused),
    /// The sender has just started.
    Boot(Boot),
    /// What the sender remembers of a node that has just started.
    BootReply(BootReply),
    /// Asks for a page of a partition, for a rebuild.
    Pull(Pull),
    PullReply(PullReply),
    /// Nothing but the envelope: keeps session tokens and clock samples fresh between idle nodes.
    Pulse,
    Gossip(GossipMessage),
    StepAside(crate::protocol::step_aside::StepAsideMessage),
    Quotas(Vec<crate::protocol::quotas::QuotaReport>),
    Closing(crate::protocol::closing::ClosingMessage),
    AntiEntropy(crate::protocol::anti_entropy::AntiEntropyMessage),
    TombstoneGc(crate::protocol::tombstone_gc::GcMessage),
    /// A Raft RPC between members of a group.
    Raft(GroupId, Box<crate::raft::Message>),
    /// What the cluster group has decided.
    Cluster(crate::protocol::metadata::ClusterMessage),
    /// Consistent buckets, and messages for subscribers.
    Consistent(ConsistentMessage),
    /// Replication of the client registry.
    Presence(crate::protocol::client_registry::RegistryMessage),
}

/// A message's priority, which decides what leaves first where several wait.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Urgency {
    /// Gossip, the boot handshake, Raft, and the acknowledgements and refusals of requests.
    Control,
    /// What a client waits for.
    Client,
    /// What nobody waits for.
    Background,
}

impl Urgency {
    /// The number of priorities.
    pub const COUNT: usize = 3;
}

impl Message {
    #[must_use]
    pub fn urgency(&self) -> Urgency {
        match self {
            Self::Boot(_)
            | Self::BootReply(_)
            | Self::Pulse
            | Self::StepAside(_)
            | Self::Quotas(_)
            | Self::Closing(_)
            | Self::Gossip(_)
            | Self::Raft(..)
            | Self::Cluster(_)
            | Self::WriteReply(_)
            | Self::Refused(_) => Urgency::Control,
            Self::Consistent(message) => message.urgency(),
            Self::Bundle(items) => items.first().map_or(Urgency::Client, Self::urgency),
            Self::Write(write) if write.op.is_none() => Urgency::Background,
            Self::Read(_)
            | Self::Compare(_)
            | Self::CompareReply(_)
            | Self::Write(_)
            | Self::RelayWrite(_)
            | Self::RelayedWrite(..)
            | Self::ReadReply(_)
            | Self::Forward(_)
            | Self::ForwardReply(_)
            | Self::Presence(_) => Urgency::Client,
            Self::Pull(_) | Self::PullReply(_) | Self::AntiEntropy(_) | Self::TombstoneGc(_) => Urgency::Background,
        }
    }

    /// True if the message is accepted only from an *introduced* sender: one whose disk the boot handshake has
    /// verified. A `Forward` needs that too, but is checked elsewhere, after it has been noted. Replies need no check,
    /// since they answer what this node has asked. The items of a bundle are checked one by one.
    #[must_use]
    pub(crate) fn is_for_introduced(&self) -> bool {
        match self {
            // Messages for subscribers don't depend on any disk.
            Self::Consistent(ConsistentMessage::Numbered(..) | ConsistentMessage::LastNumber(..)) => false,
            Self::Read(_)
            | Self::Compare(_)
            | Self::Write(_)
            | Self::RelayWrite(_)
            | Self::RelayedWrite(..)
            | Self::Pull(_)
            | Self::AntiEntropy(_)
            | Self::TombstoneGc(_)
            | Self::Raft(..)
            | Self::Consistent(_) => true,
            Self::Forward(_)
            | Self::Bundle(_)
            | Self::CompareReply(_)
            | Self::Cluster(_)
            | Self::ReadReply(_)
            | Self::WriteReply(_)
            | Self::ForwardReply(_)
            | Self::Refused(_)
            | Self::Boot(_)
            | Self::BootReply(_)
            | Self::PullReply(_)
            | Self::Pulse
            | Self::StepAside(_)
            | Self::Quotas(_)
            | Self::Closing(_)
            | Self::Presence(_)
            | Self::Gossip(_) => false,
        }
    }

    /// The operation that waits for an answer to this request, and that a refusal must reach. `Some(None)` is a write
    /// for which nobody waits. A bundle names none, since its items are refused one by one.
    #[must_use]
    pub fn awaited_op(&self) -> Option<Option<OpId>> {
        match self {
            Self::Read(read) => Some(Some(read.op)),
            Self::Compare(compare) => Some(Some(compare.op)),
            Self::Write(write) | Self::RelayWrite(write) => Some(write.op),
            Self::Forward(forward) => Some(Some(forward.op)),
            Self::Pull(pull) => Some(Some(pull.op)),
            _ => None,
        }
    }

    /// Which of the operation's reads or writes it belongs to; 0 if they have no numbers.
    #[must_use]
    pub fn attempt(&self) -> u16 {
        match self {
            Self::Read(read) => read.attempt,
            Self::ReadReply(reply) => reply.attempt,
            Self::Write(write) | Self::RelayWrite(write) | Self::RelayedWrite(_, write) => write.attempt,
            Self::WriteReply(reply) => reply.attempt,
            Self::Refused(refused) => refused.attempt,
            Self::Compare(_)
            | Self::CompareReply(_)
            | Self::Bundle(_)
            | Self::Forward(_)
            | Self::ForwardReply(_)
            | Self::Boot(_)
            | Self::BootReply(_)
            | Self::Pull(_)
            | Self::PullReply(_)
            | Self::Pulse
            | Self::StepAside(_)
            | Self::Quotas(_)
            | Self::Closing(_)
            | Self::Gossip(_)
            | Self::AntiEntropy(_)
            | Self::TombstoneGc(_)
            | Self::Raft(..)
            | Self::Cluster(_)
            | Self::Presence(_)
            | Self::Consistent(_) => 0,
        }
    }
}

/// One of an operation's reads or writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Attempt {
    pub op: OpId,
    /// The attempt's number within its operation.
    pub number: u16,
    /// The partition's epoch when the attempt was planned.
    pub epoch: Epoch,
}

/// Ask a replica for durable records.
#[derive(Clone, PartialEq, Debug)]
pub struct Read {
    /// Echoed in the reply.
    pub op: OpId,
    /// The partition's epoch when the read was planned; for a range, the sum of its partitions' epochs. A replica
    /// refuses an epoch other than its own.
    pub epoch: Epoch,
    /// Which of the operation's reads this is, echoed in the reply: a late answer to one page must not pass for the
    /// next.
    pub attempt: u16,
    pub want: ReadWant,
}

/// A replica's answer to a read.
#[derive(Clone, PartialEq, Debug)]
pub struct ReadReply {
    /// The operation of the request.
    pub op: OpId,
    /// The attempt of the request.
    pub attempt: u16,
    /// What it holds.
    pub answer: ReadAnswer,
}

/// What a replica holds of what was asked. Absent records are left out.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ReadAnswer {
    /// In key order.
    pub records: Vec<(RecordKey, Arc<Record>)>,
    /// Names whose record is damaged: unknown, not absent.
    pub damaged: Vec<RecordKey>,
    /// The lost ranges that the read touches: a record that is absent there is unknown.
    pub lost: LostRanges,
    /// For a range: the answer is complete below this name; `None`: to the end of the range.
    pub complete_up_to: Option<Bytes>,
    /// For each partition that the answer touches and that FLUSHDB has cleared: the clock up to which its records are
    /// gone.
    pub cleared: Vec<(PartitionId, BucketId, Hlc)>,
    /// If a partition's head (the record that holds its `cleared_at`) was asked for: no record of that partition and
    /// bucket has a higher clock. A FLUSHDB takes a clock above this one.
    pub highest: Hlc,
    /// This replica is rebuilding: what it holds is merged, but it does not count towards the read quorum.
    pub rebuilding: bool,
    /// If not 0, the records are left out because they exceed the reader's limit. This is their size; for a range, the
    /// size of the first one.
    pub withheld_bytes: usize,
    /// The summary, if one was asked for. The records are then those of its [`Detail`](crate::model::summary::Detail).
    pub summary: Option<Box<Summary>>,
}

impl ReadAnswer {
    /// As much of the answer as fits the reader's limit. If nothing fits, it reports the size.
    #[must_use]
    pub fn within(mut self, limit: AnswerLimit) -> Self {
        let weight = |record: &(RecordKey, Arc<Record>)| record.1.weight();
        let withheld = match limit {
            AnswerLimit::Together(most) => Some(self.records.iter().map(weight).sum()).filter(|&bytes| bytes > most),
            AnswerLimit::Each(most) => match self.records.iter().position(|record| weight(record) > most) {
                Some(0) => Some(weight(&self.records[0])),
                Some(at) => {
                    self.end_before(at);
                    None
                }
                None => None,
            },
        };
        withheld.map_or(self, |withheld_bytes| Self {
            withheld_bytes,
            ..Self::default()
        })
    }

    /// About how many bytes its records have.
    #[must_use]
    pub(crate) fn weight(&self) -> usize {
        self.records.iter().map(|(_, record)| record.weight()).sum()
    }

    /// True if the answer counts towards a quorum as it is, and has records and not their summary.
    #[must_use]
    pub(crate) fn is_plain(&self) -> bool {
        self.damaged.is_empty()
            && self.lost.is_empty()
            && !self.rebuilding
            && self.withheld_bytes == 0
            && self.summary.is_none()
    }

    fn end_before(&mut self, at: usize) {
        let end = self.records[at].0.to_bytes();
        self.records.truncate(at);
        self.damaged.retain(|key| key.as_bytes() < &end[..]);
        self.complete_up_to = Some(end);
    }
}

/// Merge these records and say when that is durable.
#[derive(Clone, PartialEq, Debug)]
pub struct WriteRecords {
    /// Echoed in the reply; `None` for repairs, which nobody waits for.
    pub op: Option<OpId>,
    /// Which of the operation's writes this is, echoed in the reply: an acknowledgement of an earlier one must not
    /// count for it.
    pub attempt: u16,
    /// The partition's epoch when the write was planned: a replica refuses an epoch other than its own. Repairs have
    /// none.
    pub epoch: Epoch,
    /// The session token of each receiver, as the sender knew it when the operation started: the message is encoded
    /// once for all of them.
    pub sessions: SmallVec<(NodeId, u64), 3>,
    /// The replica that could not be reached: the receiver keeps the records as hints for it.
    pub fallback_for: Option<NodeId>,
    /// What the receiver does if its disk is full.
    pub space: Space,
    /// Whole records.
    pub records: Vec<(RecordKey, Arc<Record>)>,
}

/// A read with this attempt number is answered from hints, even by a replica. No other read has it.
pub(crate) const HINTS_ATTEMPT: u16 = 2;

/// A replica's answer to a write.
#[derive(Clone, PartialEq, Debug)]
pub struct WriteReply {
    /// The operation of the request.
    pub op: OpId,
    /// The attempt of the request.
    pub attempt: u16,
    pub result: WriteResult,
}

/// What became of a write at one replica.
#[derive(Clone, PartialEq, Debug)]
pub enum WriteResult {
    /// Durable (or applied, in a buffered bucket). In a last-writer-wins bucket, a record that was sent may have lost
    /// to one that the replica holds.
    Done {
        /// The greatest timestamp to which one has lost; `None` if the records that were sent won.
        winner: Option<Timestamp>,
    },
    /// The replica's disk is full. Nothing was written.
    DiskFull,
    /// The replica's store failed. Some of it may be on disk.
    Failed,
}

/// Run a command at a replica.
#[derive(Clone, PartialEq, Debug)]
pub struct Forward {
    /// Echoed in the reply.
    pub op: OpId,
    /// A sequence number per sender and receiver, by which a late duplicate is recognised.
    pub number: u64,
    /// The epoch of the key's partition, as the sender knew it: only in that epoch is the receiver the right node.
    pub epoch: Epoch,
    /// What to run; its time to live is already absolute.
    pub command: Command,
    /// Milliseconds that the client still waits.
    pub deadline_ms: u32,
    /// The receiver's session token, as the sender knew it: a forward that is older than two rotations, or meant for an
    /// earlier boot of the receiver, is not run.
    pub session: u64,
    /// An earlier replica may have run the command: ask N−W+1 replicas for its client request id first.
    pub retry: bool,
    /// No replica can stamp the write, as far as the sender knows: the receiver is to stamp it in their place, as a
    /// fallback.
    pub fallback: bool,
}

/// What became of a forwarded command.
#[derive(Clone, PartialEq, Debug)]
pub struct ForwardReply {
    /// The operation of the request.
    pub op: OpId,
    pub outcome: Outcome,
}

/// Nothing was done with a message.
#[derive(Clone, PartialEq, Debug)]
pub struct Refused {
    /// The operation that asked, if it waits.
    pub op: Option<OpId>,
    /// Which of the operation's reads or writes was refused, so that a late refusal of a read is not taken for one of
    /// the write that followed; 0 if there is only one.
    pub attempt: u16,
    pub reason: Refusal,
}

/// Why a message was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The receiver's ring, or its epoch of the partition, differs from the one with which the message was planned.
    WrongEpoch,
    /// The receiver is no replica of the key.
    NotReplica,
    /// A queue is full.
    Busy,
    /// The session token is older than two rotations, or from an earlier boot.
    StaleSession,
    /// The receiver's clock or store keeps it from stamping.
    CannotStamp,
    /// The receiver's disk is full.
    DiskFull,
    /// The receiver does not know yet whether the sender's disk was wiped or replaced by an older copy.
    NotIntroduced,
}

/// A node's first message after a start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Boot {
    /// The sender's boot number.
    pub incarnation: u64,
    /// Random, new at every boot: tells a repeated message from another boot with the same number (a restored backup).
    pub nonce: u64,
    /// The nonces of the sender's boots that its disk remembers, this one included.
    pub lineage: Vec<u64>,
    /// The sender knows that its disk was wiped or replaced by an older copy, and has recorded that on the disk:
    /// earlier boots may be forgotten.
    pub settled: bool,
    /// The sender asks for the receiver's `Boot` in return.
    pub asks: bool,
    /// The sender's disk was replaced by an older copy. The sender must learn what tombstone GC has collected since
    /// before it deals with anybody.
    pub must_learn: bool,
    /// For each partition that has one: the last GC generation in which the sender has agreed to collect records.
    pub pinned: Vec<(PartitionId, BucketId, u64)>,
    /// Partitions of which its disk held hints or an unfinished transfer, and since which epoch of each.
    pub kept_since: Vec<(PartitionId, BucketId, u64)>,
}

/// What a peer remembers of a node that has just started.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BootReply {
    /// The boot that this answers.
    pub nonce: u64,
    /// The highest earlier incarnation that the peer had durably seen; 0 if it never heard of the node.
    pub highest_before: u64,
    /// The peer has heard of a boot that the node's disk knows nothing of.
    pub regressed: bool,
    /// For a node that must learn them: the peer's GC generations.
    pub collected: Option<Generations>,
}

/// What a node whose disk was replaced by an older copy is told about the tombstones collected since.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Generations {
    /// The GC generations that are above 0.
    pub known: Vec<(PartitionId, BucketId, u64)>,
    /// The epoch of each partition under which something was last collected.
    pub epochs: Vec<(PartitionId, BucketId, u64)>,
    /// Partitions whose replica at the peer is being rebuilt: it may not know all their generations.
    pub rebuilding: Vec<Place>,
}

/// A rebuilding replica asks for a page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pull {
    /// Echoed in the reply.
    pub op: OpId,
    /// The partition's epoch, as the asking node knows it.
    pub epoch: Epoch,
    /// The bucket and the range of keys that are wanted.
    pub range: Range,
    /// Fingerprints of the records that the asking node has in the range. The reply leaves those records out.
    pub held: Vec<u64>,
    /// The rate at which the node pulls, which bounds the size of the page.
    pub bytes_per_second: u64,
}

/// A page for a rebuilding replica.
#[derive(Clone, PartialEq, Debug)]
pub struct PullReply {
    /// The operation of the request.
    pub op: OpId,
    /// In key order; damaged records are left out.
    pub records: Vec<(RecordKey, Arc<Record>)>,
    /// Where the next page begins; `None` at the end.
    pub next: Option<Bytes>,
    /// What the peer holds may not be all that it has acknowledged: its own replica is being rebuilt, or a record in
    /// the range of the page is damaged. The records are valid, but the peer does not count as a complete source.
    pub partial: bool,
    /// What a `partial` page lacks; empty if the peer can't tell, as releases before 0.6.0 can't.
    pub lacking: LostRanges,
    /// The peer's lost ranges that the page touches.
    pub lost: LostRanges,
    /// The page is not to be relied on: the peer's store could not read it.
    pub failed: bool,
    /// The peer serves clients.
    pub has_clients: bool,
    /// The rate that the peer can bear beside its clients.
    pub bytes_per_second: u64,
    /// How far tombstone GC has come in the partition: a node that takes over the replica takes over this generation
    /// too.
    pub generation: Generation,
}
