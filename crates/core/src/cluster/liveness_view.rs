//! One node's view of the members' health, from gossip and not from the replicated cluster state: which of them answer,
//! and how full they are. Plans for rebalancing use it, and so does the check whether some nodes may be stopped.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::NodeId;
use crate::cluster::group_view::GroupView;
use crate::cluster::ring::Ring;
use crate::cluster::{Cluster, Conditions};
use crate::gossip::member::Usage;
use crate::model::bucket::{Bucket, Mode};
use crate::model::quorum::{Need, QuorumSize, Replica};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LivenessView {
    /// Members that this node can't reach.
    pub away: BTreeSet<NodeId>,
    /// The unreachable members that gossip calls dead.
    pub dead: BTreeSet<NodeId>,
    /// Members whose disks take no more values.
    pub full: BTreeSet<NodeId>,
    /// Each member's last report of its load and disk usage, this node's included.
    pub usage: BTreeMap<NodeId, Usage>,
    /// The voters of the cluster group, the Raft group that keeps the cluster state.
    pub voters: Vec<NodeId>,
    /// The voters that are away or were removed.
    pub missing_voters: Vec<NodeId>,
    /// No leader was heard of for several elections. That can be so with a majority in reach: voters that have lost
    /// their disks answer, but can't vote.
    pub is_leaderless: bool,
}

/// Why requests would fail without some nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Needed<'a> {
    /// A bucket whose own r or w, or whose majority, could not be met.
    pub bucket: &'a Bucket,
    /// Other replicas that are away, full or not ready. If there are none, the bucket's quorums always need the nodes.
    pub unfit: Vec<NodeId>,
}

impl LivenessView {
    /// True if this node reaches more than half of the voters.
    #[must_use]
    pub fn reaches_majority(&self) -> bool {
        self.missing_voters.len() * 2 < self.voters.len()
    }

    /// True unless it is known that the cluster group decides nothing now.
    #[must_use]
    pub fn can_decide(&self) -> bool {
        self.reaches_majority() && !self.is_leaderless
    }

    /// True if a member does not answer, and may only be restarting or behind one broken link.
    #[must_use]
    pub fn is_in_doubt(&self, node: NodeId) -> bool {
        self.away.contains(&node) && !self.dead.contains(&node)
    }

    /// The bytes of all members together.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        self.usage
            .values()
            .map(|usage| usage.data_bytes)
            .fold(0, u64::saturating_add)
    }

    /// The bytes of one replica of a partition, on average. Nodes don't report how large each bucket is.
    #[must_use]
    pub fn partition_bytes(&self, cluster: &Cluster) -> u64 {
        let replicas = cluster.parts().flat_map(|part| &part.replicas);
        let copies = replicas.filter(|replica| self.usage.contains_key(replica)).count();
        self.data_bytes().checked_div(copies as u64).unwrap_or(0)
    }

    /// The conditions that a plan for the ring must respect.
    #[must_use]
    pub fn conditions(&self, cluster: &Cluster) -> Conditions {
        let bytes = self.partition_bytes(cluster);
        Conditions {
            away: self.away.clone(),
            free: self.usage.iter().map(|(id, usage)| (*id, usage.free_bytes)).collect(),
            partition_bytes: cluster.placements().map(|(id, _)| (id, bytes)).collect(),
            spread: BTreeSet::new(),
        }
    }

    /// Whether every strict request (one that counts no fallbacks) with its bucket's read or write quorum finds enough
    /// replicas without these nodes.
    ///
    /// # Errors
    /// The first bucket for which that is not so.
    pub fn may_stop<'a>(&self, nodes: &[NodeId], ring: &'a Ring) -> Result<(), Needed<'a>> {
        let counts = |replica: NodeId| !nodes.contains(&replica) && self.is_fit(replica);
        for bucket in ring.catalog().iter().filter(|bucket| bucket.mode == Mode::Available) {
            for partition in nodes.iter().flat_map(|node| ring.partitions_of(*node, bucket.id)) {
                let replicas = ring.replicas((partition, bucket.id));
                let asked = quorums(bucket, &replicas[..], replicas.others());
                if !asked.iter().all(|(size, side)| is_met(*size, side, counts)) {
                    let others = replicas
                        .writers()
                        .map(|replica| replica.node)
                        .filter(|replica| !nodes.contains(replica));
                    let unfit = others.filter(|replica| !self.is_fit(*replica)).collect();
                    return Err(Needed { bucket, unfit });
                }
            }
        }
        Ok(())
    }

    /// Whether every group of a consistent bucket keeps a majority of its voters without these nodes.
    ///
    /// # Errors
    /// The first bucket for which that is not so.
    pub fn groups_may_lose<'a>(
        &self,
        nodes: &[NodeId],
        groups: &[GroupView],
        ring: &'a Ring,
    ) -> Result<(), Needed<'a>> {
        for group in groups_of(nodes, groups) {
            let others = group.electorate().iter().filter(|voter| !nodes.contains(voter));
            let (fit, unfit): (BTreeSet<NodeId>, _) = others.partition(|voter| self.is_fit(**voter));
            if fit.len() * 2 <= group.electorate().len()
                && let Some(bucket) = ring.catalog().bucket(group.bucket)
            {
                return Err(Needed {
                    bucket,
                    unfit: Vec::from_iter(unfit),
                });
            }
        }
        Ok(())
    }

    /// The members to wait for before these nodes stop, even if some bucket can never spare them: those that are away,
    /// full or not ready, where a quorum fails that would be met if all other members were fit.
    #[must_use]
    pub fn worth_waiting_for(&self, nodes: &[NodeId], groups: &[GroupView], ring: &Ring) -> BTreeSet<NodeId> {
        let could_count = |node: NodeId| !nodes.contains(&node) && ring.cluster().member(node).is_some();
        let counts = |node: NodeId| could_count(node) && self.is_fit(node);
        let mut awaited = BTreeSet::new();
        for bucket in ring.catalog().iter().filter(|bucket| bucket.mode == Mode::Available) {
            for partition in nodes.iter().flat_map(|node| ring.partitions_of(*node, bucket.id)) {
                let replicas = ring.replicas((partition, bucket.id));
                for (size, side) in quorums(bucket, &replicas[..], replicas.others()) {
                    if is_met(size, side, could_count) && !is_met(size, side, counts) {
                        awaited.extend(side.iter().map(|replica| replica.node));
                    }
                }
            }
        }
        for group in groups_of(nodes, groups) {
            let voters = || group.electorate().iter().copied();
            let majority = voters().len() / 2 + 1;
            let at_best = voters().filter(|voter| could_count(*voter)).count();
            let now = voters().filter(|voter| counts(*voter)).count();
            if at_best >= majority && now < majority {
                awaited.extend(voters());
            }
        }
        awaited.retain(|node| could_count(*node) && !counts(*node));
        awaited
    }

    /// True if the node counts for a quorum: it is ready, reachable and not full.
    fn is_fit(&self, node: NodeId) -> bool {
        let is_ready = self.usage.get(&node).is_some_and(|usage| usage.is_ready);
        is_ready && !self.away.contains(&node) && !self.full.contains(&node)
    }
}

/// The quorums of a partition. During a move, a write also needs one among `others`, the replicas of the other side.
fn quorums<'a>(bucket: &Bucket, replicas: &'a [Replica], others: &'a [Replica]) -> [(QuorumSize, &'a [Replica]); 3] {
    [(bucket.r, replicas), (bucket.w, replicas), (bucket.w, others)]
}

/// The founded groups in which one of these nodes votes.
fn groups_of<'a>(nodes: &[NodeId], groups: &'a [GroupView]) -> impl Iterator<Item = &'a GroupView> {
    let has_voter = move |group: &GroupView| group.electorate().iter().any(|voter| nodes.contains(voter));
    groups.iter().filter(move |group| group.is_founded && has_voter(group))
}

/// Whether the replicas that count make this quorum, for clients in each of their data centres.
fn is_met(size: QuorumSize, replicas: &[Replica], counts: impl Fn(NodeId) -> bool) -> bool {
    let counting = || replicas.iter().filter(|replica| counts(replica.node));
    replicas.iter().all(|asked| match size.need(replicas, asked.dc) {
        Ok(Need::Any(count)) => counting().count() >= usize::from(count),
        Ok(Need::PerDc(needs)) => needs
            .iter()
            .all(|(dc, count)| counting().filter(|replica| replica.dc == *dc).count() >= usize::from(*count)),
        // This quorum can't be met even with all nodes running, so stopping some makes nothing worse.
        Err(_) => true,
    })
}
