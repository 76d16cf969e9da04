//! The events that wait in the queue of the world.

use torc_core::base::id::{NodeId, Token};
use torc_core::model::storage::StoreOp;

use crate::world::sending::Parcel;

/// What waits in the queue.
#[derive(Debug)]
pub(crate) enum Event {
    /// A message arrives.
    Deliver(usize, NodeId, Parcel),
    /// A message arrives for the boot that has made its link.
    DeliverOnLink(usize, u32, NodeId, Parcel),
    /// Some bytes of a message arrive on a slow link.
    Arriving(usize, NodeId),
    /// A node's deadline.
    Tick(usize, u32),
    /// A read reaches the store.
    Read {
        host: usize,
        boot: u32,
        token: Token,
        op: StoreOp,
    },
    /// The writer takes what was asked for.
    Commit(usize, u32),
    /// A sync is over.
    Synced(usize, u32),
    /// One end of a connection learns that it has opened or broken.
    Link(LinkNews),
    /// A node ends, because it knows that it was removed.
    Dismissed(usize),
    /// A host starts.
    Boot(usize, u32),
    /// A paused host goes on.
    Resume(usize, u32),
    /// A stopping host checks whether it is drained, after `polls` earlier checks.
    Drain { host: usize, boot: u32, polls: u32 },
    /// For whoever drives the world: clients, faults.
    Outside(Alarm),
}

/// What one end of a connection learns about it.
#[derive(Debug)]
pub(crate) struct LinkNews {
    pub host: usize,
    /// The boot of `host` for which the news is meant.
    pub boot: u32,
    pub peer: usize,
    pub peer_boot: u32,
    /// Tells this connection from earlier and later ones between the same hosts.
    pub generation: u32,
    pub is_up: bool,
}

/// A timer of something outside the world.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Alarm {
    /// A client, and which of its waits this is.
    Client(usize, u64),
    /// A Redis client, and which of its waits this is.
    Redis(usize, u64),
    /// The hot-key workload, and which of its waits this is.
    HotKeyWorkload(u64),
    /// A client that leaves its keys for good, and which of its waits this is.
    AbandonedKeys(usize, u64),
    /// Operators trigger tombstone GC.
    Gc,
    /// The ring changes.
    Ring,
    /// The operator and the planners look at the cluster.
    Tend,
    /// The next fault begins.
    Fault,
    /// A fault ends; which one.
    Repair(usize),
}
