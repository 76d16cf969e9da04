//! Decides when a group is short of disk space. Its leader then drops the change feed and the streams of DynamoDB
//! tables, at all replicas and for good. That is too drastic for one full disk, where the leader can hand over and the
//! others go on without it. So a shortage means that no majority has room.

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::raft_log::RaftLog;
use crate::site::Site;

/// A shortage counts once it has lasted this many milliseconds: time for a leader to hand over to a member with room,
/// and for gossip to tell of a disk that has room again.
const LASTING_MS: u64 = 2_000;

/// What a leader knows of its group's disks.
#[derive(Debug, Default)]
pub(crate) struct DiskShortage {
    /// Since when the leader's disk has been full, along with so many others that no majority has room.
    since: Option<Time>,
}

impl DiskShortage {
    /// Runs a few times a second. A voter counts as having room if it is unreachable, or reports that it is fit to
    /// lead.
    pub(crate) fn check(&mut self, raft_log: &RaftLog, is_fit: impl Fn(NodeId) -> bool, site: &Site) {
        let is_full = |node: NodeId| site.has_full_disk(node) && site.is_reachable(node) && !is_fit(node);
        let voters = raft_log.raft.voters();
        let with_room = voters.iter().filter(|voter| !is_full(voter.node)).count();
        let is_short = is_full(site.id) && with_room <= voters.len() / 2;
        self.since = is_short.then(|| self.since.unwrap_or(site.now.time));
    }

    /// True once the shortage has lasted long enough to count.
    pub(crate) fn has_lasted(&self, now: Time) -> bool {
        self.since.is_some_and(|since| since.plus_ms(LASTING_MS) <= now) || active(Mutant::OneFullDiskDropsFeed)
    }
}
