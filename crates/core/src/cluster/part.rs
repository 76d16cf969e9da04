//! A partition's replica set. It moves to its *goal* by one [`Change`] of a replica at a time, in these [`Step`]s:
//!
//! ```text
//!            Join            Switch             Finish
//!  goal ───────────▶ joining ───────▶ leaving ──────────▶ the next replica, or done
//!    ▲  CallOff turns back  │                  the replica that went is `former` until it says Clear
//!    └──────────────────────┘
//! ```

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::{Copies, Refusal, Step};

/// Distinct nodes, in order.
pub type Replicas = SmallVec<NodeId, 3>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Part {
    /// The replicas, as long as nothing changes; with a change, those before it.
    pub replicas: Replicas,
    /// The nodes that take hints for an unreachable replica.
    pub fallbacks: Replicas,
    /// The index of the metadata log's entry that changed this partition last. Requests name it, and replicas refuse an
    /// older one.
    pub epoch: u64,
    /// The entry that last gave the partition another primary (first) replica, which runs its read-modify-write
    /// updates. An update in flight survives later changes, because no other node can have run one meanwhile.
    pub first_since: u64,
    /// The desired replicas. Those that are not replicas yet are copying.
    pub goal: Option<Replicas>,
    /// The replica that changes now.
    pub change: Option<Change>,
    /// Replicas that stay or come, and have reported with `Step::Ready` that they have done their part of the change's
    /// current stage.
    pub ready: Replicas,
    /// Nodes that may hold obsolete records. They are neither replicas nor fallbacks until they have cleaned up.
    pub former: Replicas,
}

/// One replica that changes. Only one does at a time, so the old and the new replica set share all but one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change {
    /// The replica that leaves; `None` if the partition gains a replica.
    pub source: Option<NodeId>,
    /// The replica that joins; `None` if the partition loses a replica.
    pub target: Option<NodeId>,
    pub stage: Stage,
}

/// How far a change is. In both stages a write needs w of the old replicas and w of the new ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Reads ask the old replicas.
    Joining,
    /// Reads ask the new replicas.
    Leaving,
}

impl Part {
    /// The replicas as they will be after the change that is under way.
    #[must_use]
    pub fn next_replicas(&self) -> Replicas {
        let mut replicas = self.replicas.clone();
        if let Some(Change { source, target, .. }) = self.change {
            match (replicas.iter().position(|replica| Some(*replica) == source), target) {
                (Some(at), Some(target)) => replicas[at] = target,
                (Some(at), None) => drop(replicas.remove(at)),
                (None, target) => replicas.extend(target),
            }
        }
        replicas
    }

    /// The replicas as they will be once the goal is reached.
    #[must_use]
    pub fn wanted(&self) -> Replicas {
        self.goal.clone().unwrap_or_else(|| self.next_replicas())
    }

    /// The replicas that reads ask.
    #[must_use]
    pub fn readers(&self) -> Replicas {
        match self.change {
            Some(change) if change.stage == Stage::Leaving => self.next_replicas(),
            Some(_) | None => self.replicas.clone(),
        }
    }

    /// True if no replica moves and no former one has to clean up: only then may tombstones be collected.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.goal.is_none() && self.change.is_none() && self.former.is_empty()
    }

    /// True if the node is a replica, a fallback, a future replica, or a former one that has yet to clean up.
    #[must_use]
    pub fn names(&self, node: NodeId) -> bool {
        let change = self.change.and_then(|change| change.target);
        let goal = self.goal.iter().flatten();
        let all = self
            .replicas
            .iter()
            .chain(&self.former)
            .chain(&self.fallbacks)
            .chain(goal);
        all.chain(&change).any(|named| *named == node)
    }

    /// Makes `index` the partition's epoch, if the partition differs from `before`.
    pub(super) fn date(&mut self, before: &Self, index: u64) {
        if self == before {
            return;
        }
        self.epoch = index;
        if self.readers().first() != before.readers().first() {
            self.first_since = index;
        }
    }

    /// The nodes that copy the partition's records, or take part in writes, without being replicas yet.
    fn incoming(&self) -> Replicas {
        let changing = self.change.and_then(|change| change.target);
        let wanted = self.goal.iter().flatten().copied().chain(changing);
        let mut new: Replicas = wanted.filter(|node| !self.replicas.contains(node)).collect();
        new.sort_unstable();
        new.dedup();
        new
    }

    /// Checks that these copies can become the goal: they must fit the change that is under way.
    pub(super) fn check(&self, copies: &Copies) -> Result<(), Refusal> {
        let Copies { replicas, fallbacks } = copies;
        let is_fitting = |change: Change| {
            let comes = change.target.is_none_or(|target| replicas.contains(&target));
            comes && change.source.is_none_or(|source| !replicas.contains(&source))
        };
        // A node that has not cleaned up could mistake its old records for the new ones.
        let is_former = |node: &NodeId| self.former.contains(node);
        let is_free = |node: &NodeId| !is_former(node) && !self.replicas.contains(node);
        if replicas.iter().any(is_former) || !fallbacks.iter().all(is_free) || !self.change.is_none_or(is_fitting) {
            return Err(Refusal::Moving);
        }
        Ok(())
    }

    /// Sets other replicas as the goal.
    pub(super) fn plan(&mut self, copies: Copies) -> Result<(), Refusal> {
        if active(Mutant::FormerJoins) {
            self.former.clear();
        }
        self.check(&copies)?;
        let Copies { replicas, fallbacks } = copies;
        let mut before = self.incoming();
        // A fallback that is dropped must clean up too: it may still keep a hint (a write for an unreachable replica).
        before.extend(self.fallbacks.iter().copied().filter(|node| !fallbacks.contains(node)));
        self.goal = Some(replicas);
        self.fallbacks = fallbacks;
        self.settle();
        self.dismiss(before);
        Ok(())
    }

    /// Adds to `former` those nodes of `before` that neither are replicas nor are to become ones, so that they clean
    /// up.
    fn dismiss(&mut self, before: Replicas) {
        let now = self.incoming();
        let dismissed = before
            .into_iter()
            .filter(|node| !now.contains(node) && !self.replicas.contains(node));
        self.former.extend(dismissed);
        let former = &self.former;
        self.fallbacks.retain(|node| !former.contains(node));
    }

    pub(super) fn call_off(&mut self) {
        let before = self.incoming();
        self.goal = None;
        // Only a change that is still `Joining` is taken back. Once reads ask the new replicas, the old ones may lack
        // what was written since.
        if self.change.take_if(|change| change.stage == Stage::Joining).is_some() {
            self.ready.clear();
        }
        self.dismiss(before);
    }

    pub(super) fn step(&mut self, step: Step) -> Result<(), Refusal> {
        let stage = self.change.map(|change| change.stage);
        match (step, stage) {
            (Step::Join { source, target }, _)
                if (stage.is_none() || active(Mutant::TwoAtOnce)) && self.may_change(source, target) =>
            {
                let stage = Stage::Joining;
                self.change = Some(Change { source, target, stage });
            }
            (Step::Ready(node), Some(_)) if self.next_replicas().contains(&node) && !self.ready.contains(&node) => {
                self.ready.push(node);
            }
            (Step::Switch, Some(Stage::Joining)) => {
                self.ready.clear();
                self.change = self.change.map(|change| Change {
                    stage: Stage::Leaving,
                    ..change
                });
            }
            (Step::Switch, None) if self.lacks_only_order() => self.take_order(),
            (Step::Finish, Some(Stage::Leaving)) => self.finish(),
            (Step::Clear(node), _) if self.former.contains(&node) => self.former.retain(|former| *former != node),
            (Step::Join { .. } | Step::Ready(_) | Step::Switch | Step::Finish | Step::Clear(_), _) => {
                return Err(Refusal::NotNext);
            }
        }
        Ok(())
    }

    /// Makes a former node that has cleaned up a fallback.
    pub(super) fn recall(&mut self, node: NodeId) -> Result<(), Refusal> {
        self.step(Step::Clear(node))?;
        self.fallbacks.push(node);
        Ok(())
    }

    /// Whether replacing `source` by `target` leads towards the goal.
    fn may_change(&self, source: Option<NodeId>, target: Option<NodeId>) -> bool {
        let Some(goal) = &self.goal else { return false };
        let is_fitting = match (source, target) {
            (Some(_), Some(_)) => true,
            (None, Some(_)) => self.replicas.len() < goal.len(),
            (Some(_), None) => self.replicas.len() > goal.len(),
            (None, None) => false,
        };
        let goes = |node| self.replicas.contains(&node) && !goal.contains(&node);
        let comes = |node| goal.contains(&node) && !self.replicas.contains(&node);
        is_fitting && source.is_none_or(goes) && target.is_none_or(comes)
    }

    fn finish(&mut self) {
        self.replicas = self.next_replicas();
        self.ready.clear();
        let source = self.change.take().and_then(|change| change.source);
        self.former.extend(source);
        self.fallbacks.retain(|node| Some(*node) != source);
        self.settle();
    }

    /// True if the replicas are those of the goal, and only their order is still to change.
    #[must_use]
    pub(crate) fn lacks_only_order(&self) -> bool {
        let is_same = |goal: &Replicas| {
            goal.len() == self.replicas.len() && goal.iter().all(|replica| self.replicas.contains(replica))
        };
        self.change.is_none() && self.goal.as_ref().is_some_and(is_same)
    }

    /// The primary replica, if `Switch` is next and makes another replica the primary.
    #[must_use]
    pub(crate) fn outgoing_first(&self) -> Option<NodeId> {
        let goes = |first| {
            self.change
                .is_some_and(|change| change.stage == Stage::Joining && change.source == Some(first))
        };
        self.replicas
            .first()
            .copied()
            .filter(|first| goes(*first) || self.lacks_only_order())
    }

    /// Ends a goal that is reached. Changing the primary replica takes a `Switch`, so that the old primary can finish
    /// its updates.
    fn settle(&mut self) {
        if self.wanted().first() == self.replicas.first() {
            self.take_order();
        }
    }

    fn take_order(&mut self) {
        if self.lacks_only_order()
            && let Some(goal) = self.goal.take()
        {
            self.replicas = goal;
        }
    }

    /// Takes a removed node out of the goal, the change and the fallbacks. `is_orphan` says that all replicas were
    /// removed.
    pub(super) fn forget(&mut self, node: NodeId, is_orphan: bool) {
        self.former.retain(|former| *former != node);
        self.fallbacks.retain(|fallback| *fallback != node);
        // A change that relies on the removed node is taken back. The leaving replica has taken part in every write so
        // far, and must not give up its records for a target that is lost.
        let relies_on_it = |change: Change| {
            change
                .target
                .map_or(change.source != Some(node), |target| target == node)
        };
        if self.change.is_some_and(relies_on_it) && self.next_replicas().contains(&node) {
            self.change = None;
            self.ready.clear();
        }
        let is_new = !self.replicas.contains(&node);
        if !is_new {
            self.take_order();
        }
        // Without a living replica, the other future replicas have the last copies, so the goal is not called off.
        let has_heir = is_orphan && self.incoming().iter().any(|target| *target != node);
        if has_heir && !active(Mutant::HeirsGoTogether) {
            if let Some(goal) = self.goal.as_mut()
                && is_new
            {
                goal.retain(|replica| *replica != node);
            }
            return;
        }
        // Living replicas must not be given up for a goal that counts on the removed node.
        let is_void = |goal: &Replicas| goal.contains(&node) && (is_new || goal.len() < self.replicas.len());
        if self.goal.as_ref().is_some_and(is_void) {
            self.call_off();
            self.former.retain(|former| *former != node);
        }
    }
}
