//! Rescue, or recovery from quorum loss: a survivor founds the cluster group (the Raft group that keeps the cluster
//! state) anew when a majority of its voters is lost for good.
//!
//! The rescue starts from the newest cluster state (*ring*) in reach, and removes every member that is out of reach. So
//! no member has acted on a ring that the rescue forgets, and the clusters that are rescued on two sides of a network
//! partition refuse one another. The new log begins a new *era*: its entries have higher numbers than any that the old
//! group could have written.

use crate::base::id::{GroupId, NodeId};
use crate::cluster::{Answer, Cluster, Refusal};

/// The low bits of an entry's number count within its era.
const ERA_SHIFT: u32 = 32;
/// A rescue skips this many ids of nodes and of buckets, since lost entries may have given some out.
const IDS_SKIPPED: u32 = 1_000;

/// Why there is no rescue.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoRescue {
    /// The group works.
    #[error(
        "the cluster group has a leader, or had one a few seconds ago: remove a lost node with `torc cluster remove`, \
         or ask again in ten seconds"
    )]
    HasLeader,
    /// This node can't be sure yet that its ring is the newest in reach.
    #[error("this node is still catching up with the others: ask again in a few seconds")]
    Behind,
}

/// The era of an entry.
pub(crate) fn era_of(index: u64) -> u64 {
    index >> ERA_SHIFT
}

impl Cluster {
    /// The cluster after `rescuer` has rescued it without the `lost`.
    pub(crate) fn rescued(&self, rescuer: NodeId, lost: &[NodeId]) -> Self {
        // Survivors that rescue at the same moment begin different eras, and all follow the highest.
        let rank = self.members.keys().filter(|id| **id <= rescuer).count() as u64;
        let index = (era_of(self.epoch) + rank) << ERA_SHIFT;
        let mut next = self.clone();
        // Otherwise the removal of the last old node could make the upgrade final, although a survivor holds it.
        next.withdraw_new_feature();
        next.mark_gone(index, lost);
        next.keep_needed_leavers();
        next.forget_gone(index);
        next.supersede_lost_entries(index);
        next
    }

    /// Replaces this state with the leader's `state`, which reflects the entry `after`. Nodes whose states have
    /// diverged must all accept or all refuse that, so the check uses only what they still have in common.
    pub(super) fn reconcile(&mut self, index: u64, after: u64, state: &[u8]) -> Result<Answer, Refusal> {
        let fits = |state: &Self| (state.id, state.partitions) == (self.id, self.partitions) && state.epoch <= after;
        let state = Self::from_bytes(state).filter(|state| after == index - 1 && fits(state) && state.is_valid());
        *self = state.ok_or(Refusal::Stale)?;
        self.supersede_lost_entries(index);
        Ok(Answer::Done)
    }

    /// Voids whatever was planned under entries that this state lacks, and skips the ids that they may have given out.
    fn supersede_lost_entries(&mut self, index: u64) {
        self.change_parts(index, |part| part.epoch = index);
        self.last_node += IDS_SKIPPED;
        self.last_bucket += IDS_SKIPPED;
        self.epoch = index;
        self.decided = index;
    }

    /// True if a rescue has lost the split that created `group`, which another Raft group of its bucket still names.
    /// Ids are given in order, so a group that this node has yet to hear of has a higher one.
    pub(crate) fn has_lost(&self, group: GroupId) -> bool {
        group.0 <= u64::from(self.last_bucket) && self.slot_group(group).is_none()
    }

    /// An upper bound on the number of rescues of the cluster group; 0 if there was none. It is derived from the
    /// skipped ids of nodes, and `reconcile` skips ids as well.
    pub(super) fn rescues_max(&self) -> u16 {
        if era_of(self.epoch) == 0 {
            return 0;
        }
        u16::try_from(self.last_node / IDS_SKIPPED).unwrap_or(u16::MAX)
    }
}
