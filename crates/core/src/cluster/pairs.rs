//! Which home hands over to whom, if several of a partition change.

use crate::base::id::NodeId;
use crate::cluster::{Cluster, Homes, PartId};

/// One home that is to change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Move {
    /// Where.
    pub place: PartId,
    /// Who goes; `None` if there will be one home more.
    pub gives: Option<NodeId>,
    /// Who comes; `None` if there will be one home less.
    pub takes: Option<NodeId>,
}

impl Cluster {
    /// The homes of a partition that are still to change before it has reached its goal, the next one first.
    #[must_use]
    pub fn moves(&self, place: PartId) -> Vec<Move> {
        let part = self.part(place);
        let goal = part.and_then(|part| Some((part, part.goal.as_ref()?)));
        goal.map_or_else(Vec::new, |(part, goal)| self.pairs(place, &part.next_homes(), goal))
    }

    /// Pairs of homes that go and homes that come. The copy of a lost node is replaced first. Whoever comes replaces the one that
    /// is nearest, so that the homes stay spread over racks while they change one by one.
    pub(super) fn pairs(&self, place: PartId, before: &Homes, after: &Homes) -> Vec<Move> {
        let only_in = |these: &Homes, those: &Homes| -> Vec<NodeId> {
            let only = these.iter().filter(|node| !those.contains(node));
            only.copied().collect()
        };
        let (mut going, mut coming) = (only_in(before, after), only_in(after, before));
        let mut moves = Vec::new();
        while !going.is_empty() && !coming.is_empty() {
            let all = (0..going.len()).flat_map(|gives| (0..coming.len()).map(move |takes| (gives, takes)));
            let rank = |&(gives, takes): &(usize, usize)| self.rank(going[gives], coming[takes]);
            if let Some((gives, takes)) = all.min_by_key(rank) {
                moves.push((Some(going.remove(gives)), Some(coming.remove(takes))));
            }
        }
        moves.extend(coming.into_iter().map(|takes| (None, Some(takes))));
        going.sort_by_key(|node| !self.was_removed(*node));
        moves.extend(going.into_iter().map(|gives| (Some(gives), None)));
        let pair = |(gives, takes)| Move { place, gives, takes };
        moves.into_iter().map(pair).collect()
    }

    /// A lost node goes first; then one in the same rack, or at least data centre.
    fn rank(&self, gives: NodeId, takes: NodeId) -> (bool, bool, bool) {
        let (Some(gives), Some(takes)) = (self.members.get(&gives), self.members.get(&takes)) else {
            return (true, true, true);
        };
        let is_far = gives.dc != takes.dc;
        (!gives.is_gone, is_far, is_far || gives.rack != takes.rack)
    }
}
