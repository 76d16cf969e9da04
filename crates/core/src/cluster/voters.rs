//! Choice of the voters of the cluster group, the Raft group that decides on members and buckets: few, so that a
//! thousand nodes cost the group what five do, and spread as widely as the members are.

use std::collections::BTreeSet;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::{Cluster, Member};

/// The number of voters for a cluster with this many members. An even number would survive no more losses than the odd
/// one below it.
#[must_use]
pub fn voters_wanted(members: usize) -> usize {
    match members {
        0..=2 => members.min(1),
        3..=4 => 3,
        5.. => 5,
    }
}

impl Cluster {
    /// The desired voters, given the current ones in `now`. A voter that is away for long is replaced if there is
    /// somebody else. A node that is only down keeps its vote, but is the first to lose it when there are to be fewer.
    #[must_use]
    pub fn voters(
        &self,
        now: &[NodeId],
        is_away: impl Fn(NodeId) -> bool,
        is_down: impl Fn(NodeId) -> bool,
    ) -> Vec<NodeId> {
        let mut left: Vec<(NodeId, &Member)> = self.living().collect();
        // A leaving member counts until it has handed over all its partitions. It is removed only once it does not
        // vote.
        if self.holder_count() > 0 {
            left.retain(|(id, member)| member.may_hold() || self.parts().any(|part| part.names(*id)));
        }
        let mut chosen: Vec<(NodeId, &Member)> = Vec::new();
        // A second voter on one machine does not help the group survive the loss of machines, and may give that machine
        // the majority. With one or two machines no number of voters survives the loss of either, so nodes are counted:
        // the group should at least survive the loss of a node.
        let machines = BTreeSet::from_iter(left.iter().map(|(_, member)| member.machine())).len();
        let wanted = voters_wanted(if machines >= 3 { machines } else { left.len() });
        while chosen.len() < wanted {
            let beside = |member: &Member, is_rack: bool| {
                let is_near = |other: &Member| other.dc == member.dc && (!is_rack || other.rack == member.rack);
                chosen.iter().filter(|(_, other)| is_near(other)).count()
            };
            let rank = |(id, member): &(NodeId, &Member)| {
                let on_machine = chosen.iter().filter(|(_, other)| other.shares_machine_with(member));
                let on_machine = if active(Mutant::VotersShareMachine) {
                    0
                } else {
                    on_machine.count()
                };
                let distance = (beside(member, false), beside(member, true), on_machine);
                (
                    is_away(*id),
                    member.is_leaving(),
                    distance,
                    !now.contains(id),
                    is_down(*id),
                    *id,
                )
            };
            let best = (0..left.len()).min_by_key(|at| rank(&left[*at]));
            chosen.extend(best.map(|at| left.remove(at)));
        }
        chosen.into_iter().map(|(id, _)| id).collect()
    }
}
