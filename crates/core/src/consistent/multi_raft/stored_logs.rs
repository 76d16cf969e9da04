//! Inspects the Raft logs that a starting node finds on its disk, before any group is opened.

use crate::base::id::CLUSTER_GROUP;
use crate::consistent::group::replica_removal::REMOVAL_MARKER;
use crate::consistent::placement::bucket_of;
use crate::consistent::raft_log;
use crate::model::storage::{GroupLog, LogChange};
use crate::site::Site;

/// The logs of consistent buckets that a disk still has.
pub(super) fn of_buckets(logs: &[GroupLog]) -> impl Iterator<Item = &GroupLog> {
    logs.iter()
        .filter(|log| log.group != CLUSTER_GROUP && !log.head.is_empty())
}

/// True if the node's cluster state is too old to know the log's group.
pub(super) fn is_early(log: &GroupLog, site: &Site) -> bool {
    site.routing.ring().cluster().precedes(bucket_of(log.group))
}

/// False if the log of a consistent bucket is not in this release's format. The node must not start then: it would drop
/// its replica, and so would every other node with the same problem.
#[must_use]
pub fn can_read(logs: &[GroupLog]) -> bool {
    let is_known = |log: &GroupLog| log.head == REMOVAL_MARKER || raft_log::can_read(log);
    of_buckets(logs).all(|log| log.group.bucket().is_some() && is_known(log))
}

/// The last entry of this log that is applied. A starting node needs no data of the entries up to there
/// ([`Entry::without_data`](crate::raft::Entry::without_data)), and may not have the memory for them.
#[must_use]
pub fn applied_in(log: &GroupLog) -> u64 {
    of_buckets(std::slice::from_ref(log))
        .find_map(raft_log::applied_in)
        .unwrap_or(0)
}

/// True if the change stores the head of a bucket's log in the version that needs
/// [`RELEASE_0_6`](crate::base::features::RELEASE_0_6).
#[must_use]
pub fn is_dated(change: &LogChange) -> bool {
    change.group != CLUSTER_GROUP && raft_log::is_dated(&change.head)
}
