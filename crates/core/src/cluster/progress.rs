//! Rebalancing progress: how far the moves are, node by node, and which nodes they wait for. In a *move*, a *source*
//! hands its replica of a partition over to a *target*, and then cleans up its own copy. The *goal* is the set of
//! replicas that the partition is to have.

use std::collections::BTreeMap;

use crate::base::id::{NodeId, PartitionId};
use crate::cluster::{Cluster, LivenessView, Part, PartId, Replicas, Stage};

/// A node's current and pending replicas, counted by partition. A partition counts once for each placement (the buckets
/// with the same replication).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CopyCounts {
    /// Replicas that the node holds and serves reads from.
    pub holds: u32,
    /// Replicas that it has yet to receive.
    pub to_take: u32,
    /// Replicas that it has yet to hand over.
    pub to_give: u32,
    /// Partitions that it has yet to clean up.
    pub to_clear: u32,
}

/// What a partition needs of a node that can't do it now.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Duty {
    /// The node is a source, and is unreachable.
    Give,
    /// The node is a target, and is unreachable.
    Take,
    /// The node is a target, and its disk is full.
    FreeSpace,
    /// The node stays a replica, and is unreachable. A move needs the replicas that stay, unless it is a handover from
    /// one living node to another.
    Stay,
    /// The node is to clean up, and is unreachable.
    Clear,
}

impl Part {
    /// The nodes of the goal that reads don't ask yet.
    pub(super) fn targets(&self) -> impl Iterator<Item = NodeId> {
        let readers: Replicas = self.readers();
        self.goal
            .iter()
            .flatten()
            .copied()
            .filter(move |node| !readers.contains(node))
    }
}

impl Cluster {
    /// All partitions of all placements.
    pub fn parts(&self) -> impl Iterator<Item = &Part> {
        self.placements.values().flat_map(|placement| &placement.parts)
    }

    /// The current and pending replicas of each member.
    #[must_use]
    pub fn shares(&self) -> BTreeMap<NodeId, CopyCounts> {
        let mut shares: BTreeMap<NodeId, CopyCounts> =
            self.members().map(|(id, _)| (id, CopyCounts::default())).collect();
        for part in self.parts() {
            let wanted = part.wanted();
            for node in part.readers() {
                let share = shares.entry(node).or_default();
                share.holds += 1;
                share.to_give += u32::from(!wanted.contains(&node));
            }
            for node in part.targets() {
                shares.entry(node).or_default().to_take += 1;
            }
            for node in &part.former {
                shares.entry(*node).or_default().to_clear += 1;
            }
        }
        shares
    }

    /// How many partitions wait for each node, and for what.
    #[must_use]
    pub fn waits(&self, liveness: &LivenessView) -> BTreeMap<(NodeId, Duty), u32> {
        let mut waits = BTreeMap::new();
        for wait in self
            .restless()
            .filter_map(|(place, part)| self.wait_of(place, part, liveness))
        {
            *waits.entry(wait).or_default() += 1;
        }
        waits
    }

    /// True if some partition can take its next step.
    #[must_use]
    pub fn is_moving(&self, liveness: &LivenessView) -> bool {
        self.restless()
            .any(|(place, part)| self.wait_of(place, part, liveness).is_none())
    }

    /// The partitions that move, or that a former replica has yet to clean up.
    pub fn restless(&self) -> impl Iterator<Item = (PartId, &Part)> {
        let all = self.placements().flat_map(|(placement, of)| {
            let places = (0..)
                .map(PartitionId)
                .map(move |partition| PartId { placement, partition });
            places.zip(&of.parts)
        });
        all.filter(|(_, part)| !part.is_at_rest())
    }

    /// The node that keeps this partition from its next step, and what is needed of it; `None` if the step can be
    /// taken.
    fn wait_of(&self, place: PartId, part: &Part, liveness: &LivenessView) -> Option<(NodeId, Duty)> {
        let is_away = |node: &NodeId| liveness.away.contains(node);
        if let Some(first) = part.outgoing_first()
            && part.change.is_none()
        {
            return part.replicas.iter().all(is_away).then_some((first, Duty::Stay));
        }
        let changing = part.change.map(|change| (change.source, change.target));
        let next = changing.or_else(|| self.moves(place).first().map(|next| (next.source, next.target)));
        let Some((source, target)) = next else {
            let first = if part.former.iter().all(is_away) {
                part.former.first()
            } else {
                None
            };
            return first.map(|node| (*node, Duty::Clear));
        };
        let copies = if part.change.is_none_or(|change| change.stage == Stage::Joining) {
            target
        } else {
            None
        };
        let is_handed_over = target.is_some() && source.is_some_and(|node| !self.was_removed(node));
        let stays = if is_handed_over {
            None
        } else {
            part.next_replicas().into_iter().find(is_away)
        };
        let duties = [
            (copies.filter(is_away), Duty::Take),
            (source.filter(is_away), Duty::Give),
            (copies.filter(|node| liveness.full.contains(node)), Duty::FreeSpace),
            (stays, Duty::Stay),
        ];
        duties.into_iter().find_map(|(node, duty)| Some((node?, duty)))
    }
}
