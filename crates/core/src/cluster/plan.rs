//! Rebalancing plans: from the members, the buckets and the current replicas, computes a goal for each partition that
//! is to move. A *goal* is the set of replicas that the partition is to have. A *target* is a node that is to become a
//! replica, a *fallback* one that takes writes for an unreachable replica, and a *leaver* a member that is handing over
//! all its data. Each *placement* (the partitions of all buckets with one replication) is planned by itself.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{BucketId, NodeId, PartitionId};
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::{self, Before, RingNode, Wanted};
use crate::cluster::{Cluster, Command, Copies, Move, Part, PartId, Placement, PlacementId, Replicas};

/// What a plan respects beside the metadata log: what the nodes report about themselves, and what an operator asks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Conditions {
    /// Nodes that don't answer. They keep what they have, and are to get nothing.
    pub away: BTreeSet<NodeId>,
    /// Free disk space of each node, in bytes. A node that is not listed is not checked.
    pub free: BTreeMap<NodeId, u64>,
    /// The bytes of one partition, on average.
    pub partition_bytes: BTreeMap<PlacementId, u64>,
    /// The placements that an operator spreads over all data centres. The others stay in theirs (`data_centres.rs`).
    pub spread: BTreeSet<PlacementId>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RingPlan {
    /// Why a placement was left out: the data centres that it names have lost their nodes.
    pub left_out: Option<Obstacle>,
    /// The new nodes of each partition that changes.
    pub goals: Vec<(PartId, Copies)>,
    /// The replicas that change, those of one partition in their order.
    pub moves: Vec<Move>,
    /// Partitions that stay as they are, since a node that is to have them is unreachable or has yet to clean up, or
    /// since a target has their last copy. The next plan names them again.
    pub waiting: Vec<PartId>,
}

/// Why there is no plan, or none for some buckets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// The nodes that stay are too few for a bucket: a leaver's replicas have nowhere to go, or its data centres are
    /// lost.
    TooFewNodes {
        /// Replicas that the buckets ask for.
        wanted: u8,
        /// Replicas that there would be.
        left: u8,
    },
    /// A disk would be full.
    Full {
        node: NodeId,
        /// The bytes that it is to receive, less those that it hands over.
        bytes: u64,
        /// Its free disk space.
        free: u64,
    },
    /// All that is left to do needs a node that does not answer.
    Away { node: NodeId },
}

impl RingPlan {
    /// The plan that copies the least.
    pub fn new(cluster: &Cluster, conditions: &Conditions) -> Result<Self, Obstacle> {
        let mut plan = Self::default();
        let has_leaver = cluster.members().any(|(_, member)| member.is_leaving());
        for (id, placement) in &cluster.placements {
            if let Err(obstacle) = cluster.check_room_for(placement) {
                // A leave that can't end is refused before anything moves for it.
                if has_leaver {
                    return Err(obstacle);
                }
                // The other placements may have lost copies too, and must not wait for this one.
                plan.left_out = Some(obstacle);
                continue;
            }
            let before: Vec<Before> = placement.parts.iter().map(|part| before(part, conditions)).collect();
            let holders = if conditions.spread.contains(id) {
                cluster.holders_in(None)
            } else {
                cluster.holders_in(cluster.home_of(&placement.parts, &placement.wanted))
            };
            let next = cluster.place_apart(*id, &before, &holders, &placement.wanted);
            for (at, (part, mut copies)) in placement.parts.iter().zip(next).enumerate() {
                let place = PartId {
                    placement: *id,
                    partition: PartitionId(at as u16),
                };
                // Until replicas have gone, quorums are as large as before, and need as many fallbacks.
                if copies.replicas.len() < part.replicas.len() && !active(Mutant::FallbacksGoFirst) {
                    copies.fallbacks.clone_from(&part.fallbacks);
                    copies.fallbacks.retain(|node| !copies.replicas.contains(node));
                }
                // A node that is still a replica here can be a fallback after it has cleaned up.
                let is_free = |node: &NodeId| !part.former.contains(node) && !part.replicas.contains(node);
                copies.fallbacks.retain(|node| is_free(node));
                let is_barred = |node: &NodeId| before[at].barred.contains(node);
                // If all replicas were removed, a target has the last copy, and must stay in the goal.
                let is_bound =
                    cluster.is_orphan(part) && part.targets().any(|target| !copies.replicas.contains(&target));
                if is_bound || copies.replicas.iter().any(is_barred) || part.check(&copies).is_err() {
                    plan.waiting.push(place);
                } else if copies.replicas != part.wanted() || copies.fallbacks != part.fallbacks {
                    plan.moves
                        .extend(cluster.pairs(place, &part.next_replicas(), &copies.replicas));
                    plan.goals.push((place, copies));
                }
            }
        }
        plan.check_disks(cluster, conditions)?;
        Ok(plan)
    }

    fn check_disks(&self, cluster: &Cluster, conditions: &Conditions) -> Result<(), Obstacle> {
        // Goals of earlier plans need their disk space too.
        let planned: BTreeSet<PartId> = self.goals.iter().map(|(place, _)| *place).collect();
        let kept = cluster.restless().filter(|(place, _)| !planned.contains(place));
        let earlier: Vec<Move> = kept.flat_map(|(place, _)| cluster.moves(place)).collect();
        // What each node takes and gives.
        let mut bytes: BTreeMap<NodeId, (u64, u64)> = BTreeMap::new();
        for Move { place, source, target } in self.moves.iter().chain(&earlier) {
            let size = conditions.partition_bytes.get(&place.placement).copied().unwrap_or(0);
            if let Some(node) = target {
                let taken = &mut bytes.entry(*node).or_default().0;
                *taken = taken.saturating_add(size);
            }
            if let Some(node) = source {
                let given = &mut bytes.entry(*node).or_default().1;
                *given = given.saturating_add(size);
            }
        }
        for (node, (taken, given)) in bytes {
            let bytes = taken.saturating_sub(given);
            let free = conditions.free.get(&node).copied().unwrap_or(u64::MAX);
            // A disk that is too small blocks this plan only if the plan itself moves a replica to it.
            if bytes > free && self.moves.iter().any(|next| next.target == Some(node)) {
                return Err(Obstacle::Full { node, bytes, free });
            }
        }
        Ok(())
    }
}

/// A partition's input to the placement algorithm: which nodes hold it, and which can't receive it now.
fn before(part: &Part, conditions: &Conditions) -> Before {
    let is_away = |node: &NodeId| conditions.away.contains(node);
    let replicas = part.next_replicas();
    // A target that is still copying counts as a holder, so that its work is not wasted, unless it is away.
    let mut holders = part.wanted();
    holders.retain(|node| replicas.contains(node) || !is_away(node));
    let others = replicas.iter().filter(|replica| !holders.contains(replica)).copied();
    let mut holders: Vec<NodeId> = holders.iter().copied().chain(others).collect();
    let source = part.change.and_then(|change| change.source);
    holders.retain(|node| Some(*node) != source);
    let away = conditions.away.iter().filter(|node| !holders.contains(node));
    let barred = away.chain(&part.former).chain(&source).copied().collect();
    Before { holders, barred }
}

fn place_anew(before: &[Before], holders: &[RingNode], wanted: &Wanted) -> Vec<Copies> {
    if holders.is_empty() {
        return Vec::new();
    }
    let placement = ring::Placement::after(before, holders, wanted);
    let ids = |indices: &[u16]| -> Replicas { indices.iter().map(|at| placement.nodes()[usize::from(*at)]).collect() };
    let copies = |at: usize| Copies {
        replicas: ids(placement.replicas(PartitionId(at as u16))),
        fallbacks: ids(placement.fallbacks(PartitionId(at as u16))),
    };
    (0..before.len()).map(copies).collect()
}

impl Cluster {
    /// Where the partitions of a bucket with this replication would be, if no other bucket has the same.
    #[must_use]
    pub(crate) fn place_new(&self, wanted: &Wanted) -> Vec<Copies> {
        let before = vec![Before::default(); usize::from(self.partitions)];
        place_anew(&before, &self.holders_in(self.home_of(&[], wanted)), wanted)
    }

    /// The plan that spreads a bucket, and those that share its placement, over all data centres.
    ///
    /// # Errors
    /// Why there is no plan.
    pub fn to_spread(&self, bucket: BucketId, mut conditions: Conditions) -> Result<Command, Obstacle> {
        conditions
            .spread
            .extend(self.buckets.get(&bucket).map(|(_, placement)| *placement));
        Ok(Command::Plan {
            expected: self.epoch,
            goals: RingPlan::new(self, &conditions)?.goals,
        })
    }

    /// The members that may hold replicas, in these data centres or in all.
    fn holders_in(&self, dcs: Option<BTreeSet<&str>>) -> Vec<RingNode> {
        let is_there = |dc: &str| dcs.as_ref().is_none_or(|dcs| dcs.contains(dc));
        let holders = self
            .members()
            .filter(|(_, member)| member.may_hold() && is_there(&member.dc));
        holders.map(RingNode::from).collect()
    }

    /// Places the partitions of a placement in classes, and balances each class by itself. A partition may hold a Raft
    /// group of a split bucket, and so some of that bucket's slots (classes of keys). Partitions with about as many
    /// slots form a class, and so do those with none. Otherwise it would be chance how much of a split bucket a node
    /// gets.
    fn place_apart(&self, id: PlacementId, before: &[Before], holders: &[RingNode], wanted: &Wanted) -> Vec<Copies> {
        let mut classes = BTreeMap::<_, Vec<_>>::new();
        let mut next = vec![Copies::default(); before.len()];
        for (at, slots) in self.slots_by_partition(id).into_iter().enumerate() {
            classes.entry((slots + slots / 2).checked_ilog2()).or_default().push(at);
        }
        for class in classes.into_values() {
            let placed = place_anew(
                &Vec::from_iter(class.iter().map(|at| before[*at].clone())),
                holders,
                wanted,
            );
            class.into_iter().zip(placed).for_each(|(at, copies)| next[at] = copies);
        }
        next
    }

    /// Checks that the nodes that stay are enough to keep as many replicas as living nodes hold now, up to the wanted
    /// number. A cluster that has had fewer nodes than that number passes, with one replica on each node.
    pub(super) fn check_room_for(&self, placement: &Placement) -> Result<(), Obstacle> {
        let is_there = |node: &&NodeId| self.members.get(node).is_some_and(|member| !member.is_gone);
        let living = |part: &Part| part.next_replicas().iter().filter(is_there).count();
        let now = placement.parts.iter().map(living).max().unwrap_or(0) as u8;
        let wanted = placement.wanted.copies();
        let left = placement.wanted.placed(&self.holders());
        if left == 0 || left < wanted.min(now) {
            return Err(Obstacle::TooFewNodes { wanted, left });
        }
        Ok(())
    }
}
