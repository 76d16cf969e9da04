//! Commands that change the cluster state, and their results. They are the entries of the *metadata log*, the Raft log
//! of the cluster group. The state's *epoch* is the index of the last entry that changed it. A *plan* gives partitions
//! new replicas as their *goals*, and a *move* takes a partition there in [`Step`]s. A consistent bucket is held by
//! Raft groups of its own; a *split* gives some of a group's *slots* (classes of keys) to a new group.

use bytes::Bytes;

use crate::access::{self, Authority};
use crate::base::id::{BucketId, GroupId, NodeId};
use crate::cluster::backups::JobChange;
use crate::cluster::ring::Wanted;
use crate::cluster::{Flaw, Member, Obstacle, PartId, Replicas};
use crate::model::bucket::{Bucket, Databases};
use crate::raft::MemberId;

/// One entry of the metadata log. A proposer that does not learn the outcome may repeat a command, however late: ids
/// are never reused, and where that is not enough, the command names the epoch on which it was decided (`expected`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// A node becomes a member under this id, which must be the next one.
    Join(NodeId, Member),
    /// A member has another address, machine, capacity or release than before. Its name, data centre and rack stay.
    Describe {
        /// The epoch on which this was decided.
        expected: u64,
        id: NodeId,
        /// The member's whole description. A node that describes itself leaves its capacity as the cluster knows it.
        member: Member,
    },
    /// A member is gone for good, and so is its disk.
    Remove(NodeId),
    /// A new bucket, which is assigned an id. `replicas`, one set per partition, are used if no other bucket has the
    /// same replication.
    Create {
        /// The epoch on which this was decided.
        expected: u64,
        bucket: Bucket,
        /// Its replication.
        wanted: Wanted,
        /// Its replica sets, by partition.
        replicas: Vec<Copies>,
    },
    /// A bucket is deleted with all that is in it.
    Drop(BucketId),
    /// A bucket gets other settings. If its replication changes it gets a placement of its own, whose replicas stay
    /// until a plan names others.
    Adjust {
        /// The epoch on which this was decided.
        expected: u64,
        /// Its new settings.
        bucket: Bucket,
        /// Its replication from now on.
        wanted: Wanted,
    },
    /// Maps Redis database numbers to other buckets.
    SetDatabases {
        /// The epoch on which this was decided.
        expected: u64,
        /// The databases that change.
        databases: Databases,
    },
    /// Changes which keyspace notifications consistent buckets publish.
    SetEvents {
        /// The epoch on which this was decided.
        expected: u64,
        /// Redis's `notify-keyspace-events`, as bits.
        events: u16,
    },
    /// Sets the goals of these partitions. A partition that has taken a step since `expected` is left out if its goal
    /// no longer fits.
    Plan {
        /// The epoch on which this was decided.
        expected: u64,
        /// Each partition that is to move, with its new nodes.
        goals: Vec<(PartId, Copies)>,
    },
    /// Members get other capacities or are removed, all under one plan.
    ChangeRequest {
        /// The epoch on which this was decided.
        expected: u64,
        /// A member with the capacity 0 leaves.
        capacities: Vec<(NodeId, u32)>,
        /// Members that are gone for good.
        removed: Vec<NodeId>,
        /// The plan waits, for some minutes at most, until this many nodes can hold data.
        awaited: u32,
    },
    /// The moves to one node are called off.
    Spare {
        /// The epoch on which this was decided.
        expected: u64,
        /// The node that was to receive the partitions.
        node: NodeId,
    },
    /// Ends the planning of a change: no further plan follows.
    Conclude {
        /// The epoch on which this was decided.
        expected: u64,
        /// Why no plan is possible; `None` if every partition is where it should be.
        obstacle: Option<Obstacle>,
    },
    /// Aborts the change: goals are dropped, capacities are as before, and nothing is planned until the next change
    /// request. A move that can't be taken back ends by itself.
    CallOff {
        /// The epoch on which this was decided.
        expected: u64,
    },
    /// The next steps of partitions, each with the epoch of the partition on which it was decided. Each step is
    /// accepted or refused independently of the others.
    Steps(Vec<(PartId, u64, Step)>),
    /// Founds the group of a consistent bucket, or founds it anew.
    Found {
        group: GroupId,
        /// The era that ends, which is the index of the entry that founded the group before; 0 if there was none.
        after: u64,
        /// At the first founding, a majority of the replicas. After the loss of a majority, the one survivor.
        voters: Vec<MemberId>,
    },
    /// The cluster gets its certificate authority for clients, and may have users from now on.
    Secure {
        /// The epoch on which this was decided.
        expected: u64,
        authority: Authority,
    },
    /// A change of users or authorities.
    Access {
        /// The revision of the users and authorities on which this was decided.
        expected: u64,
        change: access::Change,
    },
    /// A step of a backup or a restore.
    Job {
        /// The number of the last job that has begun, as far as the proposer knows. With another number the command is
        /// refused, so a late one can't affect a later job.
        number: u64,
        change: JobChange,
    },
    /// Orders a split: a new group is to take over a group's slots from `first` on.
    Split { group: GroupId, first: u16 },
    /// This new group has taken over its slots.
    SplitDone(GroupId),
    /// Replaces `child`, the not yet founded new group of a split, by one that has no replica on the `avoided` nodes.
    ReassignSplit { child: GroupId, avoided: Vec<NodeId> },
    /// Stores or removes the hold of the upgrade to a later release, whose nodes propose this.
    SetNextHold {
        expected: u64,
        hold: Option<super::NextHold>,
    },
    /// Gives a hidden copy its name. The bucket that had it is retired, or dropped.
    Publish {
        expected: u64,
        copy: BucketId,
        keeps_replaced: bool,
    },
    /// Drops a bucket only if it is a hidden copy.
    Discard(BucketId),
    /// The nodes' states have diverged, and all take the leader's (`metadata/divergence.rs`).
    Reconcile {
        /// The entry that the state reflects. The command is refused unless it is the very next entry.
        after: u64,
        /// What [`Cluster::to_bytes`](super::Cluster::to_bytes) gave at the leader.
        state: Bytes,
    },
}

impl Command {
    /// A command that changes nothing, and is refused if the desired state has changed since this epoch. Every release
    /// applies it that way, so it is safe during an upgrade.
    #[must_use]
    pub fn confirming(expected: u64) -> Self {
        let databases = Databases::new();
        Self::SetDatabases { expected, databases }
    }
}

/// The nodes of one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Copies {
    /// The replicas, the primary first.
    pub replicas: Replicas,
    /// The nodes that take hints for an unreachable replica.
    pub fallbacks: Replicas,
}

/// A step of a partition's move, which replaces one replica at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// `target` has copied nearly everything, and takes part in writes from now on. Without a `source` the partition
    /// gains a replica; without a `target` it loses one.
    Join {
        /// The replica that leaves.
        source: Option<NodeId>,
        /// The replica that joins.
        target: Option<NodeId>,
    },
    /// A replica that stays or joins has done its part of the current stage, so that another node may propose the next
    /// step. The partition's epoch stays, so this step makes no request in flight stale.
    Ready(NodeId),
    /// The replicas that stay or join have caught up, and reads ask only them. If no replica changes, the replicas take
    /// the order of the goal.
    Switch,
    /// The replica that goes has learned of the switch, and no request asks it any more.
    Finish,
    /// A node that was a replica, or was to be one, holds nothing of the partition any more.
    Clear(NodeId),
}

/// What came of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    /// It was applied.
    Done,
    /// This is the bucket's id.
    Bucket(BucketId),
}

/// Why nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// The command was decided on a state that has changed since. Decide again on the current one.
    #[error("the cluster has changed since this was planned")]
    Stale,
    /// The partition is at another step.
    #[error("this is not the partition's next step")]
    NotNext,
    /// A partition still moves, or a node that is to get it has not cleaned up its old copy.
    #[error("a partition is still moving")]
    Moving,
    /// Another member or bucket has the name.
    #[error("the name is taken")]
    NameTaken,
    /// The node's release lacks what the cluster already uses.
    #[error("the node's release is older than what the cluster uses")]
    TooOld,
    /// There is no such member, bucket or partition.
    #[error("there is no such member, bucket or partition")]
    Unknown,
    /// Each replica needs a node of its own.
    #[error("that would be more copies than there are nodes for them")]
    TooFewNodes,
    /// The bucket's settings are invalid.
    #[error(transparent)]
    Bucket(#[from] Flaw),
    /// The change of users or authorities is invalid.
    #[error(transparent)]
    Access(#[from] access::Refusal),
    /// The command names too many or too few of something, or one thing twice.
    #[error("the command is not a sound one")]
    Invalid,
}
