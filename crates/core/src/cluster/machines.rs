//! Machines: members that fail together, because they run on one computer. `ring/spread.rs` and `voters.rs` keep
//! replicas and voters apart by them.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::cluster::{Cluster, Member, Part, Replicas};

impl Member {
    /// The name of the member's machine. It defaults to the member's own name, which later nodes may give as their
    /// machine.
    #[must_use]
    pub fn machine(&self) -> &Arc<str> {
        self.machine.as_ref().unwrap_or(&self.name)
    }

    /// True if two different members run on one machine. If neither names a machine they don't, even if one has taken
    /// over the other's node name.
    pub(super) fn shares_machine_with(&self, other: &Self) -> bool {
        (self.machine.is_some() || other.machine.is_some()) && self.machine() == other.machine()
    }
}

impl Cluster {
    /// The members on a member's machine, itself included.
    #[must_use]
    pub fn nodes_beside(&self, node: NodeId) -> Vec<NodeId> {
        let machine = self.member(node).map(Member::machine);
        let beside = self.living().filter(|(_, member)| Some(member.machine()) == machine);
        beside.map(|(id, _)| id).collect()
    }

    /// True if two different nodes run on one machine.
    #[must_use]
    pub(crate) fn share_machine(&self, one: NodeId, other: NodeId) -> bool {
        let members = self.member(one).zip(self.member(other));
        members.is_some_and(|(one, other)| one.shares_machine_with(other))
    }

    /// The machines that hold several replicas of some partition.
    #[must_use]
    pub fn crowded_machines(&self) -> BTreeSet<&str> {
        self.crowded_by(|part| part.replicas.clone())
    }

    /// The machines that will hold several replicas of some partition once all partitions have reached their goals.
    #[must_use]
    pub fn crowded_machines_after_moves(&self) -> BTreeSet<&str> {
        self.crowded_by(Part::wanted)
    }

    fn crowded_by(&self, replicas_of: impl Fn(&Part) -> Replicas) -> BTreeSet<&str> {
        let mut crowded = BTreeSet::new();
        if self.living().all(|(_, member)| member.machine.is_none()) {
            return crowded;
        }
        for part in self.parts() {
            let members = replicas_of(part).into_iter().filter_map(|node| self.member(node));
            let mut seen = BTreeSet::new();
            for member in members.filter(|member| !member.is_gone) {
                if !seen.insert(member.machine()) {
                    crowded.insert(&**member.machine());
                }
            }
        }
        crowded
    }
}
