//! Leader balancing: gives each group a preferred leader, so that all nodes lead about equally many. Every node derives
//! the same assignment from the ring.
//!
//! A node that leads more than its share transfers groups to their preferred leaders. Balancing never moves a group
//! away from its preferred leader, so it converges whatever the nodes believe about one another.

use std::collections::BTreeMap;

use crate::base::id::{GroupId, NodeId};
use crate::base::time::Time;
use crate::cluster::Cluster;
use crate::consistent::group::BucketGroup;
use crate::raft::HEARTBEAT_MS;
use crate::site::Site;

/// The most leadership transfers per heartbeat: each costs all members of its group a few syncs.
const STEP_GROUPS_MAX: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Balance {
    preferred: BTreeMap<GroupId, NodeId>,
    /// How many groups this node may lead. Transferring its only group would even out nothing.
    share: usize,
    next_at: Time,
}

impl Balance {
    /// Each group in turn prefers the replica that has been assigned the fewest groups so far.
    pub(crate) fn follow_ring(&mut self, own: NodeId, cluster: &Cluster) {
        let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
        let choose = |group| {
            let replicas = cluster.part(cluster.place_of_group(group)?)?.next_replicas();
            let node = replicas.into_iter().min_by_key(|node| counts.get(node).copied())?;
            *counts.entry(node).or_default() += 1;
            Some((group, node))
        };
        self.preferred = cluster.founded().filter_map(choose).collect();
        self.share = counts.get(&own).copied().unwrap_or(1);
    }

    /// The groups whose leadership is to be transferred now, and to whom.
    pub(crate) fn next_step(&mut self, groups: &BTreeMap<GroupId, BucketGroup>, site: &Site) -> Vec<(GroupId, NodeId)> {
        let now = site.now.time;
        if now < self.next_at {
            return Vec::new();
        }
        self.next_at = now.plus_ms(HEARTBEAT_MS);
        let members = groups.values().filter_map(|group| group.member.as_ref());
        let leading = members.filter(|member| member.journal.is_leading());
        let surplus = leading.clone().count().saturating_sub(self.share);
        let steps = leading.filter_map(|member| {
            let (&group, &node) = self.preferred.get_key_value(&member.journal.group)?;
            member.may_pass_to(node, now).then_some((group, node))
        });
        steps.take(surplus.min(STEP_GROUPS_MAX)).collect()
    }
}
