//! Phases of a cluster change, from an operator's request until all partitions have moved. They are part of the
//! replicated state, so every node can report them, and a new leader resumes where the last one stopped. `Plan`,
//! `Conclude` and `CallOff` are commands: they give partitions new replicas, end the planning, and abort the change.
//!
//! ```text
//!  any phase ──change request──▶ Requested ──Plan──▶ Planned ──Conclude──▶ Settled, or Blocked until a later Plan
//!  any phase but Settled ──CallOff──▶ Aborted
//! ```

use std::collections::BTreeMap;

use crate::base::id::NodeId;
use crate::cluster::{Answer, Cluster, Member, Obstacle, Part, Refusal};

/// How far a change has come. A change request is any change of the members, of their capacities, or of a bucket's
/// replication.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Phase {
    /// Every partition is where it should be.
    #[default]
    Settled,
    /// A change request has no plan yet.
    Requested {
        /// The plan waits until this many nodes can hold data.
        awaited: u32,
    },
    /// Partitions move. More plans may follow.
    Planned,
    /// There is more to do, and no plan for it.
    Blocked(Obstacle),
    /// An operator has called the change off. Nothing is planned until the next change request.
    Aborted,
}

/// The phase of the current change, and what is remembered of the cluster from before it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Course {
    pub(super) phase: Phase,
    /// The highest id of a member when the cluster was last settled.
    pub(super) last_settled_node: u32,
    /// The capacities that change requests have changed since. An abort brings them back.
    pub(super) capacities_before: BTreeMap<NodeId, u32>,
}

impl Member {
    /// Whether the member is handing over all its replicas, to be removed afterwards.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.capacity == 0 && !self.is_gone
    }
}

impl Cluster {
    #[must_use]
    pub fn phase(&self) -> Phase {
        self.course.phase
    }

    /// True if nothing moves and nothing is left to plan.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.course.phase == Phase::Settled
    }

    /// True if the member has joined since the cluster was last settled, and is to stay.
    #[must_use]
    pub fn is_joining(&self, node: NodeId) -> bool {
        node.0 > self.course.last_settled_node && self.member(node).is_some_and(Member::may_hold)
    }

    /// How many more nodes the next plan waits for.
    #[must_use]
    pub fn nodes_awaited(&self) -> u32 {
        let Phase::Requested { awaited } = self.course.phase else {
            return 0;
        };
        awaited.saturating_sub(self.holder_count())
    }

    pub(super) fn holder_count(&self) -> u32 {
        self.members.values().filter(|member| member.may_hold()).count() as u32
    }

    /// Enters the phase `Requested`, because something has changed that needs a new plan of the replicas.
    pub(super) fn want_plan(&mut self) {
        if !matches!(self.course.phase, Phase::Requested { .. }) {
            self.course.phase = Phase::Requested { awaited: 0 };
        }
    }

    pub(super) fn change_request(
        &mut self,
        index: u64,
        capacities: &[(NodeId, u32)],
        removed: &[NodeId],
        awaited: u32,
    ) -> Result<Answer, Refusal> {
        for &(id, capacity) in capacities {
            self.set_capacity(id, capacity)?;
        }
        self.remove(index, removed)?;
        if capacities.is_empty() && !removed.is_empty() && awaited == 0 {
            self.keep_needed_leavers();
        }
        if self.holder_count() == 0 {
            return Err(Refusal::TooFewNodes);
        }
        self.course.phase = Phase::Requested { awaited };
        Ok(Answer::Done)
    }

    /// Makes the leaving members stay if, after a loss of members, the others are too few: no plan could replace the
    /// lost copies otherwise.
    pub(super) fn keep_needed_leavers(&mut self) {
        if self
            .placements
            .values()
            .all(|placement| self.check_room_for(placement).is_ok())
        {
            return;
        }
        for (id, member) in self.members.iter_mut().filter(|(_, member)| member.is_leaving()) {
            member.capacity = self.course.capacities_before.remove(id).unwrap_or(1);
        }
    }

    pub(super) fn set_capacity(&mut self, id: NodeId, capacity: u32) -> Result<(), Refusal> {
        let member = self.members.get_mut(&id).filter(|member| !member.is_gone);
        let before = std::mem::replace(&mut member.ok_or(Refusal::Unknown)?.capacity, capacity);
        if before != capacity {
            self.course.capacities_before.entry(id).or_insert(before);
            self.want_plan();
        }
        Ok(())
    }

    pub(super) fn call_off(&mut self, index: u64) {
        if self.is_settled() {
            return;
        }
        self.call_off_goals(index, |_| true);
        for (id, capacity) in std::mem::take(&mut self.course.capacities_before) {
            self.members.entry(id).and_modify(|member| member.capacity = capacity);
        }
        self.course.phase = Phase::Aborted;
    }

    /// Calls off the moves of the partitions of which `node` was to become a replica.
    pub(super) fn spare(&mut self, index: u64, node: NodeId) {
        self.call_off_goals(index, |part| part.targets().any(|target| target == node));
    }

    fn call_off_goals(&mut self, index: u64, is_meant: impl Fn(&Part) -> bool) {
        let before = self.clone();
        self.change_parts(index, |part| {
            if is_meant(part) && !before.is_orphan(part) {
                part.call_off();
            }
        });
    }

    pub(super) fn conclude(&mut self, obstacle: Option<Obstacle>) -> Result<Answer, Refusal> {
        match obstacle {
            Some(obstacle) => self.course.phase = Phase::Blocked(obstacle),
            None if self.is_at_rest() => self.mark_settled(),
            None => return Err(Refusal::Moving),
        }
        Ok(Answer::Done)
    }

    pub(super) fn mark_settled(&mut self) {
        self.course = Course {
            last_settled_node: self.last_node,
            ..Course::default()
        };
    }
}
