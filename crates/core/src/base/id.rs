//! Identifiers of nodes, partitions, buckets, operations and actors. Each is a newtype, so that none is mistaken for
//! another.

use std::fmt;

/// A member of the cluster. Ids are given in order, and never twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// One of the P equal slices of the hash space.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PartitionId(pub u16);

/// A bucket, never reused after a drop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BucketId(pub u32);

/// The version of a partition: the last change of the cluster state that affected it, or 0 if none has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Epoch(pub u64);

/// A Raft group. 0 is the cluster group, and the group of a consistent bucket has that bucket's number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct GroupId(pub u64);

impl GroupId {
    /// The group that holds a whole consistent bucket, or the first group of one that is split over several.
    #[must_use]
    pub const fn of(bucket: BucketId) -> Self {
        Self(bucket.0 as u64)
    }

    /// The id under which the store has this group's records. The later groups of a split bucket each have one that no
    /// bucket has. `None` for the cluster group, and for a number that is too high.
    #[must_use]
    pub fn bucket(self) -> Option<BucketId> {
        if self == CLUSTER_GROUP {
            return None;
        }
        u32::try_from(self.0).ok().map(BucketId)
    }
}

/// One partition of one bucket.
pub type Place = (PartitionId, BucketId);

/// A client's request as the server or the simulator numbered it; meaningful on this node alone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// An operation that this node coordinates. Unique across restarts with overwhelming probability: a late answer to an
/// operation of an earlier boot must not be taken for an answer to a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct OpId(pub u64);

/// Matches a store effect with its completion.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Token(pub u64);

/// A commit of this node. Commits are numbered in the order of their requests, which is also the order in which they
/// become durable.
pub type CommitId = u64;

/// Identifies one unbroken history of a node's state: 64 random bits. A node that may have forgotten some of its
/// writes, as after a crash, draws a new one, so that it never gives two writes the same id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ActorEpoch(pub u64);

/// The author of a write; with a counter it makes the write's unique id, its *dot*. It is a node, its actor epoch, and
/// a key epoch. The key epoch is new when a key is written again after its tombstone was collected, so the key never
/// meets its own old dots.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ActorId {
    /// The node that gives the write its dot.
    pub node: NodeId,
    pub actor_epoch: ActorEpoch,
    /// Drawn from a counter of the actor epoch whenever the key's version vector has no entry of this actor epoch.
    pub key_epoch: u64,
}

/// A client-supplied request id: 1 to 64 of `[A-Za-z0-9_-]`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ClientRequestId(Box<str>);

impl ClientRequestId {
    /// The longest id accepted, in bytes.
    pub(crate) const LENGTH_MAX: usize = 64;

    /// `None` if `text` is empty, too long or has another character.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let fits = (1..=Self::LENGTH_MAX).contains(&text.len());
        let plain = text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
        (fits && plain).then(|| Self(text.into()))
    }

    /// The id as the client wrote it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The Raft group that decides members, buckets and placements.
pub const CLUSTER_GROUP: GroupId = GroupId(0);
