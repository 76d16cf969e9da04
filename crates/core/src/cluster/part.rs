//! One partition of one placement, and how its homes change: one at a time, so that old and new homes have all but one in common.
//!
//! ```text
//!            Join            Switch             Finish
//!  goal ───────────▶ joining ───────▶ leaving ──────────▶ the next home, or done
//!    ▲  CallOff turns back  │                  the home that went is `former` until it says Clear
//!    └──────────────────────┘
//! ```

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::{Copies, Refusal, Step};

/// Distinct nodes, in order.
pub type Homes = SmallVec<[NodeId; 3]>;

/// See the module.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Part {
    /// The homes, as long as nothing changes; with a change, those before it.
    pub homes: Homes,
    /// Who takes writes for a home that is away.
    pub fallbacks: Homes,
    /// The entry that changed this partition last. Requests name it, and homes refuse an older one.
    pub epoch: u64,
    /// The entry that last gave it another first home. An update goes on over later changes: no other node has run any since.
    pub first_since: u64,
    /// Who is to be home. Those who are not yet are copying.
    pub goal: Option<Homes>,
    /// The home that changes now.
    pub change: Option<Change>,
    /// Homes that stay or come, and have done their share of the change's stage.
    pub ready: Homes,
    /// Nodes that may hold something old. They are neither homes nor fallbacks until they have cleared out.
    pub former: Homes,
}

/// One home that changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change {
    /// Who goes; `None` if there will be one home more.
    pub source: Option<NodeId>,
    /// Who comes; `None` if there will be one home less.
    pub target: Option<NodeId>,
    /// How far it is.
    pub stage: Stage,
}

/// How far a change is. In both stages a write needs w of the old homes and w of the new ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Reads ask the old homes.
    Joining,
    /// Reads ask the new homes.
    Leaving,
}

impl Part {
    /// The homes as they will be after the change that is under way.
    #[must_use]
    pub fn next_homes(&self) -> Homes {
        let mut homes = self.homes.clone();
        if let Some(Change { source, target, .. }) = self.change {
            match (homes.iter().position(|home| Some(*home) == source), target) {
                (Some(at), Some(target)) => homes[at] = target,
                (Some(at), None) => drop(homes.remove(at)),
                (None, target) => homes.extend(target),
            }
        }
        homes
    }

    /// The homes as they will be once the goal is reached.
    #[must_use]
    pub fn wanted(&self) -> Homes {
        self.goal.clone().unwrap_or_else(|| self.next_homes())
    }

    /// Whom reads ask.
    #[must_use]
    pub fn readers(&self) -> Homes {
        match self.change {
            Some(change) if change.stage == Stage::Leaving => self.next_homes(),
            Some(_) | None => self.homes.clone(),
        }
    }

    /// Whether nothing changes and nobody has to clear out: only then may a deleted record be forgotten.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.goal.is_none() && self.change.is_none() && self.former.is_empty()
    }

    /// Whether a node has or had something to do with this partition.
    #[must_use]
    pub fn names(&self, node: NodeId) -> bool {
        let change = self.change.and_then(|change| change.target);
        let goal = self.goal.iter().flatten();
        let all = self.homes.iter().chain(&self.former).chain(&self.fallbacks).chain(goal);
        all.chain(&change).any(|named| *named == node)
    }

    /// Notes the entry, if it has changed this partition.
    pub(super) fn date(&mut self, before: &Self, index: u64) {
        if self == before {
            return;
        }
        self.epoch = index;
        if self.readers().first() != before.readers().first() {
            self.first_since = index;
        }
    }

    /// Who copies, or takes part in writes, without being a home yet.
    fn incoming(&self) -> Homes {
        let changing = self.change.and_then(|change| change.target);
        let wanted = self.goal.iter().flatten().copied().chain(changing);
        let mut new: Homes = wanted.filter(|node| !self.homes.contains(node)).collect();
        new.sort_unstable();
        new.dedup();
        new
    }

    /// Whether this can be the goal: what is changing already must fit.
    pub(super) fn check(&self, copies: &Copies) -> Result<(), Refusal> {
        let Copies { homes, fallbacks } = copies;
        let is_fitting = |change: Change| {
            let comes = change.target.is_none_or(|target| homes.contains(&target));
            comes && change.source.is_none_or(|source| !homes.contains(&source))
        };
        // A node that has not cleared out could take its old copy for the new one.
        let is_former = |node: &NodeId| self.former.contains(node);
        let is_free = |node: &NodeId| !is_former(node) && !self.homes.contains(node);
        if homes.iter().any(is_former) || !fallbacks.iter().all(is_free) || !self.change.is_none_or(is_fitting) {
            return Err(Refusal::Moving);
        }
        Ok(())
    }

    /// Sets other homes as the goal.
    pub(super) fn plan(&mut self, copies: Copies) -> Result<(), Refusal> {
        if active(Mutant::FormerJoins) {
            self.former.clear();
        }
        self.check(&copies)?;
        let Copies { homes, fallbacks } = copies;
        let mut before = self.incoming();
        // A fallback may still keep a write for a home.
        before.extend(self.fallbacks.iter().copied().filter(|node| !fallbacks.contains(node)));
        self.goal = Some(homes);
        self.fallbacks = fallbacks;
        self.settle();
        self.dismiss(before);
        Ok(())
    }

    /// Those of these who are to be no homes any more must clear out.
    fn dismiss(&mut self, before: Homes) {
        let now = self.incoming();
        let dismissed = before
            .into_iter()
            .filter(|node| !now.contains(node) && !self.homes.contains(node));
        self.former.extend(dismissed);
        let former = &self.former;
        self.fallbacks.retain(|node| !former.contains(node));
    }

    pub(super) fn call_off(&mut self) {
        let before = self.incoming();
        self.goal = None;
        // Once reads ask the new homes, the old ones may lack what was written since.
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
            (Step::Ready(node), Some(_)) if self.next_homes().contains(&node) && !self.ready.contains(&node) => {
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

    /// Whether this leads to the goal.
    fn may_change(&self, source: Option<NodeId>, target: Option<NodeId>) -> bool {
        let Some(goal) = &self.goal else { return false };
        let is_fitting = match (source, target) {
            (Some(_), Some(_)) => true,
            (None, Some(_)) => self.homes.len() < goal.len(),
            (Some(_), None) => self.homes.len() > goal.len(),
            (None, None) => false,
        };
        let goes = |node| self.homes.contains(&node) && !goal.contains(&node);
        let comes = |node| goal.contains(&node) && !self.homes.contains(&node);
        is_fitting && source.is_none_or(goes) && target.is_none_or(comes)
    }

    fn finish(&mut self) {
        self.homes = self.next_homes();
        self.ready.clear();
        let source = self.change.take().and_then(|change| change.source);
        self.former.extend(source);
        self.fallbacks.retain(|node| Some(*node) != source);
        self.settle();
    }

    /// True if the homes are those of the goal, and only their order is still to change.
    #[must_use]
    pub fn lacks_only_order(&self) -> bool {
        let is_same =
            |goal: &Homes| goal.len() == self.homes.len() && goal.iter().all(|home| self.homes.contains(home));
        self.change.is_none() && self.goal.as_ref().is_some_and(is_same)
    }

    /// The first home, if `Switch` is next and makes another one the first.
    #[must_use]
    pub fn outgoing_first(&self) -> Option<NodeId> {
        let goes = |first| {
            self.change
                .is_some_and(|change| change.stage == Stage::Joining && change.source == Some(first))
        };
        self.homes
            .first()
            .copied()
            .filter(|first| goes(*first) || self.lacks_only_order())
    }

    /// Ends a goal that is reached. Another first home takes a `Switch`, so that the one before can end its updates.
    fn settle(&mut self) {
        if self.wanted().first() == self.homes.first() {
            self.take_order();
        }
    }

    fn take_order(&mut self) {
        if self.lacks_only_order()
            && let Some(goal) = self.goal.take()
        {
            self.homes = goal;
        }
    }

    /// A node will never answer again.
    pub(super) fn forget(&mut self, node: NodeId, is_orphan: bool) {
        self.former.retain(|former| *former != node);
        self.fallbacks.retain(|fallback| *fallback != node);
        // A home that leaves has taken part in every write so far. It must not give up its copy for one that is lost.
        let relies_on_it = |change: Change| {
            change
                .target
                .map_or(change.source != Some(node), |target| target == node)
        };
        if self.change.is_some_and(relies_on_it) && self.next_homes().contains(&node) {
            self.change = None;
            self.ready.clear();
        }
        let is_new = !self.homes.contains(&node);
        if !is_new {
            self.take_order();
        }
        // Without a living home, the other targets have the last copies.
        let has_heir = is_orphan && self.incoming().iter().any(|target| *target != node);
        if has_heir && !active(Mutant::HeirsGoTogether) {
            if let Some(goal) = self.goal.as_mut().filter(|_| is_new) {
                goal.retain(|home| *home != node);
            }
            return;
        }
        // Nor may living homes be given up for it.
        let is_void = |goal: &Homes| goal.contains(&node) && (is_new || goal.len() < self.homes.len());
        if self.goal.as_ref().is_some_and(is_void) {
            self.call_off();
            self.former.retain(|former| *former != node);
        }
    }
}
