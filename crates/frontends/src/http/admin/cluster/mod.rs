//! The cluster administration API: operators' requests and replies about buckets, members, plans and progress. The
//! *cluster group* is the Raft group that decides on members and buckets. A *rescue* founds a Raft group anew after it
//! has lost its majority for good.

mod buckets;
mod changes;
mod groups;
mod refusals;
mod upgrade;
mod view;

use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::{ChangeRequest, Cluster};
use torc_core::model::bucket::Databases;
use torc_txn::follow::Step;

use crate::http::api::RescueRequest;

pub use buckets::BucketChange;
pub(crate) use buckets::parse_databases;
pub(crate) use changes::{parse_change_request, parse_rescue};
pub use refusals::{machine_may_stop, may_stop};

/// A request that takes planning, or a decision of the cluster group.
#[derive(Clone, PartialEq, Debug)]
pub enum Order {
    /// Create or change a bucket: `BucketView`.
    PutBucket(Box<BucketChange>),
    /// Drop a bucket.
    DropBucket(BucketId),
    /// Take a step of a follower for the buckets of this name.
    Follow(String, Step),
    /// Give Redis databases other buckets.
    SetDatabases(Databases),
    /// Give two Redis databases each other's buckets. Only the Redis port asks for this.
    SwapDatabases(u8, u8),
    /// Set the keyspace notifications. Only the Redis port asks for this.
    SetEvents(u16),
    /// Show which replicas a change of the members would move: `PlanView`.
    Plan(ChangeRequest),
    /// Change the members, unless the cluster group has decided something after this ring epoch: `PlanView`.
    Change(ChangeRequest, Option<u64>),
    /// Abort the change of the members that is under way.
    Abort,
    /// Show what a rescue would remove: `RescueView`.
    PlanRescue,
    /// Rescue the cluster group and these buckets, if that removes exactly these members: `RescueView`.
    Rescue(RescueRequest),
    /// Keep the previous release's features in force: `UpgradeView`.
    HoldUpgrade,
    /// End the hold: `UpgradeView`.
    FinalizeUpgrade,
}

/// A member's name, also of one that was removed and is still listed.
fn name_of(cluster: &Cluster, node: NodeId) -> String {
    let member = cluster.member(node);
    member.map_or_else(|| node.to_string(), |member| member.name.to_string())
}

fn names_of(cluster: &Cluster, nodes: &[NodeId]) -> Vec<String> {
    nodes.iter().map(|node| name_of(cluster, *node)).collect()
}

fn partitions(count: usize) -> String {
    format!("{count} partition{}", if count == 1 { "" } else { "s" })
}
