//! Leader balancing: gives each group a preferred leader, so that all nodes lead about equally many. Every node derives
//! the same assignment from the ring. Each *split* bucket (one of several Raft groups) is balanced by itself, since one
//! may have all the load, and the *whole* buckets (one group each) together.
//!
//! A node that leads more than its share transfers groups to their preferred leaders. Balancing never moves a group
//! away from its preferred leader, so it converges whatever the nodes believe about one another.

use std::collections::BTreeMap;

use crate::base::id::{BucketId, GroupId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::Cluster;
use crate::consistent::group::BucketGroup;
use crate::raft::HEARTBEAT_MS;
use crate::site::Site;

/// The most leadership transfers per heartbeat: each costs all members of its group a few syncs.
const STEP_GROUPS_MAX: usize = 4;

/// Names the groups that are balanced together: those of one split bucket, or with `None` those of all whole buckets.
type Class = Option<BucketId>;

#[derive(Debug, Default)]
pub(crate) struct Balance {
    preferred: BTreeMap<GroupId, (Class, NodeId)>,
    /// How many groups of each class this node may lead.
    shares: BTreeMap<Class, usize>,
    next_at: Time,
}

impl Balance {
    /// Assigns the preferred leaders. Each group in turn gets the replica that has the fewest groups of its class so
    /// far, and in a tie the fewest of all.
    pub(crate) fn follow_ring(&mut self, own: NodeId, cluster: &Cluster) {
        let mut counts: BTreeMap<(Class, NodeId), usize> = BTreeMap::new();
        let mut totals: BTreeMap<NodeId, usize> = BTreeMap::new();
        let choose = |group| {
            let class = cluster.slot_group(group).map(|group| group.bucket);
            let replicas = cluster.part(cluster.place_of_group(group)?)?.next_replicas();
            let load = |node: &NodeId| (counts.get(&(class, *node)).copied(), totals.get(node).copied());
            let node = replicas.into_iter().min_by_key(load)?;
            *counts.entry((class, node)).or_default() += 1;
            *totals.entry(node).or_default() += 1;
            Some((group, (class, node)))
        };
        self.preferred = cluster.founded().filter_map(choose).collect();
        let shares = counts.into_iter().filter(|((_, node), _)| *node == own);
        self.shares = shares.map(|((class, _), count)| (class, count)).collect();
    }

    /// The groups whose leadership is to be transferred now, and to whom.
    pub(crate) fn next_step(&mut self, groups: &BTreeMap<GroupId, BucketGroup>, site: &Site) -> Vec<(GroupId, NodeId)> {
        let now = site.now.time;
        if now < self.next_at {
            return Vec::new();
        }
        self.next_at = now.plus_ms(HEARTBEAT_MS);
        let members = groups.values().filter_map(|group| group.member.as_ref());
        let leading = members.filter(|member| member.raft_log.is_leading());
        let leading = leading.filter_map(|member| Some((member, *self.preferred.get(&member.raft_log.group)?)));
        let mut counts: BTreeMap<Class, usize> = BTreeMap::new();
        for (_, (class, _)) in leading.clone() {
            *counts.entry(class).or_default() += 1;
        }
        // A node keeps at least one group: transferring its only one would even out nothing.
        let steps_max = counts.values().sum::<usize>().saturating_sub(1).min(STEP_GROUPS_MAX);
        // A group that is being split keeps its leader, since the split would start over at a new one.
        let splits = site.routing.ring().cluster().splits();
        let mut parents = Vec::from_iter(splits.map(|(parent, ..)| parent));
        if active(Mutant::BalanceRestartsSplit) {
            parents.clear();
        }
        let free = leading.filter(|(member, _)| !parents.contains(&member.raft_log.group));
        let steps = free.filter_map(|(member, (class, node))| {
            let count = counts.get_mut(&class)?;
            let is_due = *count > self.shares.get(&class).copied().unwrap_or(0) && member.may_pass_to(node, now);
            *count -= usize::from(is_due);
            is_due.then_some((member.raft_log.group, node))
        });
        steps.take(steps_max).collect()
    }
}
