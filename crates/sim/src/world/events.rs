//! The events that wait in the queue of the world.

use torc_core::base::id::{NodeId, Token};
use torc_core::model::storage::StoreOp;

use crate::world::sending::Parcel;

/// Something that happens at a set time. A `usize` is the index of a host. A `u32` is the number of a boot of that
/// host: the event is dropped if the host has restarted since.
#[derive(Debug)]
pub(crate) enum Event {
    /// A message from this node arrives at the host.
    Deliver(usize, NodeId, Parcel),
    /// As `Deliver`, but the message is dropped if the host has restarted since the connection was opened.
    DeliverOnLink(usize, u32, NodeId, Parcel),
    /// Some bytes of a message arrive on a slow link.
    Arriving(usize, NodeId),
    /// A node's deadline has come.
    Tick(usize, u32),
    /// A read reaches the store.
    Read {
        host: usize,
        boot: u32,
        token: Token,
        op: StoreOp,
    },
    /// The store's writer applies the queued commits.
    Commit(usize, u32),
    /// A sync is over.
    Synced(usize, u32),
    /// One end of a connection learns that it has opened or broken.
    Link(LinkNews),
    /// A node ends, because it knows that it was removed.
    Dismissed(usize),
    /// During an upgrade, a host tells the cluster of its new release.
    AnnounceRelease(usize),
    /// A host starts.
    Boot(usize, u32),
    /// A paused host resumes.
    Resume(usize, u32),
    /// A stopping host checks whether it is drained, after `polls` earlier checks.
    Drain { host: usize, boot: u32, polls: u32 },
    /// An alarm for the driver of the run.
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

/// A timer of the clients, the operator or the faults. A client numbers its waits, to recognize an outdated alarm.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Alarm {
    /// The number of a client, and that of its wait.
    Client(usize, u64),
    /// The number of a Redis client of an available bucket, and that of its wait.
    Redis(usize, u64),
    /// The number of a wait of the hot-key workload.
    HotKeyWorkload(u64),
    /// The number of a client that abandons its keys, and that of its wait.
    AbandonedKeys(usize, u64),
    /// The next turn of the clients of a merging bucket.
    Merging,
    /// Operators trigger tombstone GC.
    Gc,
    /// The operator takes its next action.
    Ring,
    /// The periodic work of the operator, such as removing lost nodes and planning moves.
    Tend,
    /// The next fault begins.
    Fault,
    /// The ongoing fault with this index ends.
    Repair(usize),
}
