//! Pairing of sources and targets: which replica hands over to which, when several replicas of a partition change. A
//! *source* is a replica that leaves, and a *target* a node that becomes one. A partition's *goal* is the set of
//! replicas that it is to have in the end.

use crate::base::id::NodeId;
use crate::cluster::{Cluster, PartId, Replicas};

/// One replica that is to change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Move {
    pub place: PartId,
    /// The replica that leaves; `None` if the partition gains a replica.
    pub source: Option<NodeId>,
    /// The replica that joins; `None` if the partition loses a replica.
    pub target: Option<NodeId>,
}

impl Cluster {
    /// The replicas of a partition that are still to change before it has reached its goal, the next one first.
    #[must_use]
    pub fn moves(&self, place: PartId) -> Vec<Move> {
        let part = self.part(place);
        let goal = part.and_then(|part| Some((part, part.goal.as_ref()?)));
        goal.map_or_else(Vec::new, |(part, goal)| self.pairs(place, &part.next_replicas(), goal))
    }

    /// Pairs replicas that go with replicas that come. A lost node is replaced first. Each target replaces the nearest
    /// source, so that the replicas stay spread over racks and machines while they change one by one.
    pub(super) fn pairs(&self, place: PartId, before: &Replicas, after: &Replicas) -> Vec<Move> {
        let only_in = |these: &Replicas, those: &Replicas| -> Vec<NodeId> {
            let only = these.iter().filter(|node| !those.contains(node));
            only.copied().collect()
        };
        let mut going = only_in(before, after);
        let mut coming = only_in(after, before);
        let mut moves = Vec::new();
        while !going.is_empty() && !coming.is_empty() {
            let all = (0..going.len()).flat_map(|source| (0..coming.len()).map(move |target| (source, target)));
            let rank = |&(source, target): &(usize, usize)| self.rank(going[source], coming[target], &going);
            if let Some((source, target)) = all.min_by_key(rank) {
                moves.push((Some(going.remove(source)), Some(coming.remove(target))));
            }
        }
        moves.extend(coming.into_iter().map(|target| (None, Some(target))));
        going.sort_by_key(|node| !self.was_removed(*node));
        moves.extend(going.into_iter().map(|source| (Some(source), None)));
        let pair = |(source, target)| Move { place, source, target };
        moves.into_iter().map(pair).collect()
    }

    /// Ranks a source for a target: a lost node first, then one on the target's machine, rack or data centre.
    fn rank(&self, source: NodeId, target: NodeId, going: &[NodeId]) -> (bool, bool, bool, bool, bool) {
        let (Some(source), Some(target)) = (self.members.get(&source), self.members.get(&target)) else {
            return (true, true, true, true, true);
        };
        let is_far = source.dc != target.dc;
        let is_other_rack = is_far || source.rack != target.rack;
        let is_other_machine = !source.shares_machine_with(target);
        // A target on the machine of another leaving replica is left to that one, or the machine would hold two
        // replicas for a while.
        let is_spoken_for = is_other_machine
            && (going.iter().filter_map(|node| self.member(*node))).any(|other| other.shares_machine_with(target));
        (!source.is_gone, is_far, is_other_rack, is_other_machine, is_spoken_for)
    }
}
