//! The status of consistent buckets' Raft groups, as one node sees them: who leads, who is missing, and what to do. A
//! *split* bucket has several groups, each for a range of hash slots.

use std::collections::BTreeMap;

use torc_core::base::id::{GroupId, NodeId};
use torc_core::cluster::Cluster;
use torc_core::cluster::group_view::GroupView;
use torc_core::node::Node;

use crate::http::admin::cluster::{name_of, names_of};
use crate::http::api::{BucketGroupView, CopyRow, GroupState};

impl BucketGroupView {
    /// The views of all consistent buckets.
    #[must_use]
    pub fn all(node: &Node) -> Vec<Self> {
        let groups = node.groups();
        let seconds_left = seconds_left_of_splits(&groups, node);
        let view = |group: GroupView| {
            let seconds = if group.leader.is_some() {
                seconds_left.get(&group.id)
            } else {
                None
            };
            let mut view = Self::of(group, node)?;
            if let Some(seconds) = seconds
                && view.state == GroupState::Changing
            {
                view.message += &format!("; about {} min left", seconds.div_ceil(60));
            }
            Some(view)
        };
        groups.into_iter().filter_map(view).collect()
    }

    /// A warning for the operator, if the group is degraded or stopped.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        matches!(self.state, GroupState::Degraded | GroupState::Stopped)
            .then(|| format!("bucket '{}'{} is {}", self.bucket, self.part(), self.message))
    }

    /// The suffix for the bucket's name that tells this group from the bucket's others, such as ` (slots 0-8191)`.
    #[must_use]
    pub fn part(&self) -> String {
        (self.slots.as_ref()).map_or_else(String::new, |slots| format!(" (slots {slots})"))
    }

    fn of(mut group: GroupView, node: &Node) -> Option<Self> {
        let cluster = node.ring().cluster();
        group.voters.sort_unstable();
        group.replicas.sort_unstable();
        let mut missing = group.electorate().to_vec();
        missing.retain(|voter| !node.is_reachable(*voter));
        missing.dedup();
        let (state, words) = state_of(&group, &missing, node.id(), cluster);
        Some(Self {
            bucket: node.ring().catalog().bucket(group.bucket)?.label(),
            slots: group.slots.map(|slots| slots.to_string()),
            bytes: group.bytes,
            message: format!("{state}: {words}"),
            state,
            leader: group.leader.map(|leader| name_of(cluster, leader)),
            voters: names_of(cluster, &group.voters),
            replicas: names_of(cluster, &group.replicas),
            missing: names_of(cluster, &missing),
            copy: group.copy.map(|copy| CopyRow {
                whole: copy.is_caught_up,
                voter: copy.is_voter,
                term: copy.term,
                last: copy.last,
                committed: copy.committed,
                stored: copy.stored,
                log_bytes: copy.log_bytes,
            }),
            calls: group.calls,
            waiters: group.waiters,
        })
    }
}

/// The estimated time left of each split, by the new group. A split is one of the transfers at the parent group's
/// leader, so this is that node's estimate for all its transfers.
fn seconds_left_of_splits(groups: &[GroupView], node: &Node) -> BTreeMap<GroupId, u64> {
    let usage = node.liveness_view().usage;
    let of_split = |(parent, child, _)| {
        let leader = groups.iter().find(|group| group.id == parent)?.leader?;
        Some((child, usage.get(&leader)?.transfers_seconds_left?))
    };
    node.ring().cluster().splits().filter_map(of_split).collect()
}

/// A group's state, and its description with advice. `missing` are the voters that this node, `own`, can't reach.
fn state_of(group: &GroupView, missing: &[NodeId], own: NodeId, cluster: &Cluster) -> (GroupState, String) {
    let names = |nodes: &[NodeId]| names_of(cluster, nodes).join(", ");
    let away = names(&Vec::from_iter(
        missing.iter().copied().filter(|node| !cluster.was_removed(*node)),
    ));
    if group.is_filling && !group.is_founded {
        let words = if away.is_empty() {
            format!(
                "a split will copy these slots to {}, once all are in service",
                names(&group.replicas)
            )
        } else {
            format!("a split of these slots waits for {away}. Start what is down, or replace it")
        };
        return (GroupState::Changing, words);
    } else if group.is_filling && missing.is_empty() {
        let state = if group.leader.is_some() {
            ""
        } else {
            ", once they have a leader"
        };
        let words = format!("a split is copying these slots to {}{state}", names(&group.replicas));
        return (GroupState::Changing, words);
    } else if !group.is_founded {
        return (
            GroupState::Unused,
            format!("its first request founds a group on {}", names(&group.replicas)),
        );
    }
    let has_majority = missing.len() * 2 < group.electorate().len();
    let leader = if has_majority { group.leader } else { None };
    let Some(leader) = leader else {
        let words = if away.is_empty() {
            "it has no leader. If that lasts, look for nodes that are slow or not ready. Only if most voters are \
             removed, or have lost their disks: torc cluster rescue"
                .into()
        } else if has_majority {
            format!("it elects a leader; missing {away}. Start what is down, or replace it")
        } else {
            format!("it has no leader without {away}. Start what is down. If it is lost for good: torc cluster rescue")
        };
        return (GroupState::Stopped, words);
    };
    let who = format!("{} leads; voters {}", name_of(cluster, leader), names(&group.voters));
    if !away.is_empty() {
        (
            GroupState::Degraded,
            format!("{who}; missing {away}. Start what is down, or replace it"),
        )
    } else if group.replicas.contains(&own) && !group.is_healthy_here() {
        (
            GroupState::Changing,
            format!("{who}; {} is copying it", name_of(cluster, own)),
        )
    } else if group.voters != group.replicas {
        let (removed, replicas): (Vec<NodeId>, _) = group.replicas.iter().partition(|node| cluster.was_removed(**node));
        if replicas == group.voters {
            (
                GroupState::Changing,
                format!("{who}; no node has taken the place of {} yet", names(&removed)),
            )
        } else {
            (
                GroupState::Changing,
                format!("{who}; they will be {}", names(&replicas)),
            )
        }
    } else {
        (GroupState::Serving, who)
    }
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::cluster::{ChangeRequest, LivenessView, Member};
    use torc_core::model::bucket::Bucket;

    use super::*;

    /// Otherwise it would say "voters n1, n2; they will be n1, n2".
    #[test]
    fn a_group_says_that_a_removed_replica_has_no_successor_yet() {
        let members = ["n1", "n2", "n3"].map(Member::named);
        let mut change_request = ChangeRequest::default();
        let mut liveness = LivenessView::default();
        change_request.remove.push("n3".into());
        liveness.away.insert(NodeId(3));
        liveness.dead.insert(NodeId(3));
        let preview = change_request.preview(&Cluster::found(7, 16, members.into(), Bucket::initial()), &liveness);
        let group = GroupView {
            bucket: BucketId(3),
            id: GroupId(3),
            slots: None,
            is_filling: false,
            is_founded: true,
            replicas: [1, 2, 3].map(NodeId).into(),
            leader: Some(NodeId(1)),
            voters: [1, 2].map(NodeId).into(),
            copy: None,
            calls: 0,
            waiters: 0,
            proposals: 0,
            bytes: None,
            overgrown: None,
            awaits_reconciling: false,
            locks: 0,
        };
        let (_, words) = state_of(&group, &[], NodeId(4), &preview.expect("n3 is dead").after);
        assert_eq!(words, "n1 leads; voters n1, n2; no node has taken the place of n3 yet");
    }
}
