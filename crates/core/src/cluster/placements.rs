//! Placements: the assignment of partitions to nodes for one replication factor. Buckets with the same replication
//! share one. A partition's *goal* is the set of replicas that a plan wants it to have, and it gets there in [`Step`]s.
//! Its *epoch* is the index of the log entry that changed it last; a step that names another epoch is stale.

use crate::base::features;
use crate::base::id::{NodeId, PartitionId};
use crate::base::limits::REPLICAS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::Wanted;
use crate::cluster::{Answer, Cluster, Copies, Part, Phase, Refusal, Step};

/// The id of a placement. Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PlacementId(pub u32);

/// A partition of a placement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PartId {
    pub placement: PlacementId,
    pub partition: PartitionId,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Placement {
    /// The replication that its buckets ask for. There are fewer replicas where the cluster has fewer nodes.
    pub wanted: Wanted,
    /// Each partition's replicas and their move, indexed by partition number.
    pub parts: Vec<Part>,
}

impl Cluster {
    /// All placements, by id.
    pub fn placements(&self) -> impl Iterator<Item = (PlacementId, &Placement)> {
        self.placements.iter().map(|(id, placement)| (*id, placement))
    }

    /// True if nothing moves, and nobody has to clean up.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.parts().all(Part::is_at_rest)
    }

    /// True if all replicas of a partition were removed. What its targets (the nodes that are to become replicas) have
    /// copied is all that is left, so its goal must not be called off.
    #[must_use]
    pub(crate) fn is_orphan(&self, part: &Part) -> bool {
        part.replicas.iter().all(|replica| self.was_removed(*replica)) && !active(Mutant::LastCopyCalledOff)
    }

    /// True if all replicas of a partition were removed, and the last plan has given it no goal. That plan may be
    /// waiting for a former node to clean up, although the node's hints are the only copies.
    #[must_use]
    pub(crate) fn lacks_successor(&self, part: &Part) -> bool {
        let is_plan_due = matches!(self.phase(), Phase::Requested { .. } | Phase::Aborted);
        !is_plan_due && part.goal.is_none() && part.change.is_none() && self.is_orphan(part)
    }

    /// True if a former node that has cleaned up becomes a fallback. It may have kept hints, and any successor must
    /// wait for them.
    fn recalls_fallbacks(&self, part: &Part) -> bool {
        let has_room = part.fallbacks.len() < usize::from(REPLICAS_MAX);
        let is_on = self.has_feature(features::RELEASE_0_5) && !active(Mutant::FormerNotRecalled);
        is_on && has_room && part.goal.is_none() && self.is_orphan(part)
    }

    /// A partition's replicas, and what changes there.
    #[must_use]
    pub fn part(&self, place: PartId) -> Option<&Part> {
        let placement = self.placements.get(&place.placement)?;
        placement.parts.get(usize::from(place.partition.0))
    }

    pub(super) fn part_mut(&mut self, place: PartId) -> Result<&mut Part, Refusal> {
        let placement = self.placements.get_mut(&place.placement);
        let part = placement.and_then(|placement| placement.parts.get_mut(usize::from(place.partition.0)));
        part.ok_or(Refusal::Unknown)
    }

    /// Changes a partition, which then has another epoch.
    fn change_part(
        &mut self,
        index: u64,
        place: PartId,
        change: impl FnOnce(&mut Part) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let part = self.part_mut(place)?;
        let before = part.clone();
        change(part)?;
        part.date(&before, index);
        Ok(())
    }

    /// Whether these can be replicas and fallbacks: members, each once, and not too many.
    fn check_copies(&self, copies: &Copies) -> Result<(), Refusal> {
        let Copies { replicas, fallbacks } = copies;
        let mut all: Vec<NodeId> = replicas.iter().chain(fallbacks).copied().collect();
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        let is_valid = !replicas.is_empty() && replicas.len().max(fallbacks.len()) <= usize::from(REPLICAS_MAX);
        if !is_valid || all.len() < count {
            return Err(Refusal::Invalid);
        }
        let is_member = |node: &NodeId| self.members.get(node).is_some_and(|member| !member.is_gone);
        if all.iter().all(is_member) {
            Ok(())
        } else {
            Err(Refusal::Unknown)
        }
    }

    pub(super) fn place(&mut self, index: u64, wanted: Wanted, replicas: Vec<Copies>) -> Result<PlacementId, Refusal> {
        if replicas.len() != usize::from(self.partitions) {
            return Err(Refusal::Invalid);
        }
        replicas.iter().try_for_each(|copies| self.check_copies(copies))?;
        let part = |copies: Copies| Part {
            replicas: copies.replicas,
            fallbacks: copies.fallbacks,
            epoch: index,
            ..Part::default()
        };
        let parts = replicas.into_iter().map(part).collect();
        Ok(self.add_placement(Placement { wanted, parts }))
    }

    pub(super) fn add_placement(&mut self, placement: Placement) -> PlacementId {
        self.last_placement += 1;
        let id = PlacementId(self.last_placement);
        self.placements.insert(id, placement);
        id
    }

    pub(super) fn plan(&mut self, index: u64, expected: u64, goals: Vec<(PartId, Copies)>) -> Result<Answer, Refusal> {
        self.expect(expected)?;
        let mut is_overtaken = false;
        let mut has_changed = false;
        for (place, copies) in goals {
            self.check_copies(&copies)?;
            let part = self.part_mut(place)?;
            // Steps go on while a plan is made. If each could invalidate the whole plan, a busy cluster would never get
            // one. So only the goal that a step has made unfit is skipped.
            if part.epoch > expected && part.check(&copies).is_err() {
                is_overtaken = true;
                continue;
            }
            self.change_part(index, place, |part| part.plan(copies))?;
            has_changed |= self.part_mut(place)?.epoch == index;
        }
        if is_overtaken && !has_changed {
            return Err(Refusal::Stale);
        }
        self.course.phase = Phase::Planned;
        Ok(Answer::Done)
    }

    /// Takes the steps that are still current. The command is refused only if none is.
    pub(super) fn steps(&mut self, index: u64, steps: Vec<(PartId, u64, Step)>) -> Result<Answer, Refusal> {
        let results = steps
            .into_iter()
            .map(|(place, expected, step)| self.step(index, place, expected, step));
        results.fold(Err(Refusal::Invalid), Result::or).map(|()| Answer::Done)
    }

    fn step(&mut self, index: u64, place: PartId, expected: u64, step: Step) -> Result<(), Refusal> {
        let is_recalled = self.part(place).is_some_and(|part| self.recalls_fallbacks(part));
        let part = self.part_mut(place)?;
        if part.epoch != expected && !active(Mutant::ArrivedTwice) {
            Err(Refusal::Stale)
        } else if matches!(step, Step::Ready(_)) {
            part.step(step)
        } else if let Step::Clear(node) = step
            && is_recalled
        {
            self.change_part(index, place, |part| part.recall(node))
        } else {
            self.change_part(index, place, |part| part.step(step))
        }
    }

    /// Applies `change` to every partition; those that it alters get a new epoch.
    pub(super) fn change_parts(&mut self, index: u64, change: impl Fn(&mut Part)) {
        for part in self.placements.values_mut().flat_map(|placement| &mut placement.parts) {
            let before = part.clone();
            change(part);
            part.date(&before, index);
        }
    }
}
