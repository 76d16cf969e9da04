//! The interface between the core and its driver (the server or the simulator): inputs in, effects out. A driver that
//! does the IO is also called the *shell*. The *cluster group* is the Raft group that decides on members and buckets,
//! and the *ring* says which nodes hold which partition.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::id::{NodeId, OpId, RequestId, Token};
use crate::cluster;
use crate::cluster::ring::Ring;
use crate::gossip::failure_detector::Reason;
use crate::gossip::liveness::Liveness;
use crate::model::command::Request;
use crate::model::outcome::Outcome;
use crate::model::storage::{StoreHealth, StoreOp, StoreReply};
use crate::protocol::client_registry::{self, Topology};
use crate::protocol::consistent::Publication;
use crate::protocol::message::Envelope;
use crate::protocol::work::{PaceChange, Work};

/// The interval of [`Input::Arriving`] while a peer's bytes keep coming, in milliseconds.
pub const ARRIVING_MS: u64 = 100;

/// What happens to a node.
#[derive(Clone, Debug)]
pub enum Input {
    /// A client's request.
    Request(Box<Request>),
    /// A message from another node.
    Message { from: NodeId, envelope: Box<Envelope> },
    /// Bytes have come from another node, and all whole messages among them were handed in. This shows that a link is
    /// alive while a long message is on its way. The driver says so at most once in [`ARRIVING_MS`].
    Arriving { from: NodeId },
    /// A store effect is answered. For a synced commit this means durable.
    Stored { token: Token, reply: StoreReply },
    /// A connection to a peer came up or went away.
    Peer {
        node: NodeId,
        /// True if the peer is reachable now.
        up: bool,
    },
    /// A message for which an operation waits was not sent, because that peer's send queue is full.
    Unsent {
        /// The peer that the message was for.
        node: NodeId,
        op: OpId,
        /// Which of the operation's reads or writes it was; 0 if they have no numbers.
        attempt: u16,
    },
    /// A peer's read is not answered, because that peer's send queue is full.
    Unanswered {
        /// The peer that asked.
        node: NodeId,
        op: OpId,
        /// Which of the operation's reads it was.
        attempt: u16,
    },
    /// A snapshot of the cluster has come from a node that this one does not know as a member.
    Snapshot(Box<cluster::Snapshot>),
    /// An operator wants the cluster group founded anew without these members. Nothing happens unless they are the ones
    /// that `Node::rescue_plan` names.
    Rescue(Vec<NodeId>),
    /// The store's health has changed.
    StoreHealth(StoreHealth),
    /// An operator changes how background work goes.
    Control { work: Work, change: PaceChange },
    /// A command is proposed to the cluster group. It may get lost: the cluster state shows what has become of it.
    Propose(Box<cluster::Command>),
    /// The client of a blocking call waits no longer. The outcome says whether the call had taken an element.
    Abandon(RequestId),
    /// A client publishes a message, which goes to all other nodes.
    Publish { channel: Bytes, message: Bytes },
    /// Subscriptions or connections of this node's clients have changed.
    Presence(Vec<client_registry::Change>),
    /// The node is about to stop, and is no longer to be the primary, the node to which Sentinel and Cluster clients
    /// are sent.
    Withdraw,
    /// The node is about to report that it is ready. What it tells clients is checked again at once, so that they find
    /// a primary.
    CheckClients,
    /// An operator wants to see the groups of consistent buckets: their nodes are asked.
    PollGroups,
    /// An operator waits until a read-only available bucket is closed: all nodes are asked what they still write.
    PollWrites(crate::base::id::BucketId),
    /// An operator accepts the losses that this node knows of: the records that no replica can read are removed.
    DropLost,
    /// The node is about to stop: it runs what it has been given, and no more commands of other nodes.
    Leave,
    /// Time has passed `next_deadline`.
    Tick,
}

/// What a node asks of its driver.
#[derive(Clone, PartialEq, Debug)]
pub enum Effect {
    /// Send one message to these nodes; encode it once.
    Send {
        /// The receivers; never this node.
        to: SmallVec<NodeId, 3>,
        /// A write in it may leave before the local commit is durable.
        envelope: Box<Envelope>,
    },
    /// Do this on the store and answer with `Input::Stored`.
    Store {
        /// Echoed in `Input::Stored`.
        token: Token,
        op: StoreOp,
    },
    /// Answer a client.
    Reply { request: RequestId, outcome: Outcome },
    /// This node acts on a new ring from now on.
    Ring(Arc<Ring>),
    /// The connection to this peer may be broken although it looks healthy: reconnect. `Input::Peer` says when that is
    /// done.
    Reconnect { node: NodeId },
    /// A message for the subscribers at this node.
    Published(Publication),
    /// This node may have missed a published message, of any channel. Its subscribers must learn that.
    MessagesMissed,
    /// Subscriptions or connections at another node have changed.
    Presence(client_registry::Update),
    /// What clients are told about the cluster from now on.
    Topology(Arc<Topology>),
    /// Something an operator should know.
    Notice(Notice),
}

/// Events for logs, metrics and alarms.
#[derive(Clone, PartialEq, Debug)]
pub enum Notice {
    /// The cluster group has applied or refused a command. The steps of moves are not reported.
    Decided {
        /// The index of the command's entry.
        index: u64,
        /// What was asked.
        command: Box<cluster::Command>,
        /// What came of it.
        result: Result<cluster::Answer, cluster::Refusal>,
    },
    /// A peer belongs to another cluster.
    RingConflict { node: NodeId },
    /// This node took a new actor epoch: the random id under which it numbers its writes.
    NewActorEpoch {
        /// The reason, in a few words.
        reason: &'static str,
    },
    /// This node's disk was wiped or replaced by an older copy, as a peer's memory shows. The node refills its replicas
    /// from the others.
    Regressed,
    /// Members of a Raft group have committed different entries at one index, and the leader's win.
    Diverged {
        /// `None` for the cluster group.
        bucket: Option<crate::base::id::BucketId>,
    },
    /// A rebuild or a move has found too few complete replicas of a partition. This node has all that they could read,
    /// but acknowledged writes may be missing.
    SourcesIncomplete { bucket: crate::base::id::BucketId },
    /// A damaged record is replaced with what other replicas hold, although none of those need have had its last
    /// acknowledged write.
    DoubtfulRepair { key: crate::model::key::RecordKey },
    /// This node's replica of a bucket is being rebuilt.
    Rebuilding { bucket: crate::base::id::BucketId },
    /// This node's replica of a bucket is complete again.
    Rebuilt { bucket: crate::base::id::BucketId },
    /// A part of the store beyond one record is damaged; the replicas that may have records in it are rebuilt.
    Corruption {
        /// The file, as the store names it.
        file: String,
        /// False if no other node has replicas: then the damage stays.
        can_rebuild: bool,
    },
    /// A scrub has verified everything on disk.
    ScrubEnded {
        /// Records verified.
        records: u64,
        /// Damaged records found.
        damaged: u64,
    },
    /// Two replicas hold different bytes under the same write ids (dots), and neither follows from the other: both are
    /// kept.
    Contradiction { key: crate::model::key::RecordKey },
    /// A record failed its checksum and was treated as unknown.
    DamagedRecord { key: crate::model::key::RecordKey },
    /// A record is damaged, and no replica has a good copy.
    LostRecord { key: crate::model::key::RecordKey },
    /// Blocks of a table are damaged, and no replica has all of their records. The keys of those are unknown.
    LostRange { bucket: crate::base::id::BucketId },
    /// The background removal of elements that were trimmed off a Redis collection could not read them, and has left
    /// some of their records behind.
    TrimUnswept { bucket: crate::base::id::BucketId },
    /// A client put dropped the oldest entries of a context that had grown too long: what they had replaced may
    /// come back.
    ContextPruned {
        key: crate::model::key::RecordKey,
        /// The actors whose entries were dropped.
        dropped: Vec<crate::base::id::ActorId>,
    },
    /// The store failed; the node serves no writes until it is restarted.
    StoreOutOfService,
    /// A peer's liveness has changed.
    Liveness {
        node: NodeId,
        from: Liveness,
        to: Liveness,
        reason: Reason,
    },
    /// A peer has stopped answering this node's probes, or answers them again. While it is unreachable it is asked for
    /// nothing, whatever others hear of it.
    Reachable {
        node: NodeId,
        /// True if the peer answers.
        is_reachable: bool,
    },
    /// This node is late, and leaves its updates to other replicas; or it has taken them back.
    SteppedAside { is_aside: bool },
    /// This node's clock is this many milliseconds off the median of its peers.
    ClockSkew {
        /// Signed: positive is ahead.
        ms: i64,
    },
}

/// The effects of a step, in order. Drain it before the next step.
#[derive(Debug, Default)]
pub struct Outbox {
    effects: VecDeque<Effect>,
}

impl Outbox {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    pub fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    /// The next effect.
    pub fn pop(&mut self) -> Option<Effect> {
        crate::base::map::pop_front(&mut self.effects)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.effects.is_empty()
    }
}
