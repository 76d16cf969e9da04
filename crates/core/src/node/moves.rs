//! Rebalancing at one node: each ring change gives it partitions to copy, to complete or to clean up. A *place* is one
//! partition of one bucket. To *hold* a place is to record its replica state on disk. A move advances by *steps*, which
//! the nodes propose to the cluster group once they have done their share.

use std::sync::Arc;

use super::Node;
use crate::available::cleanup::Extent;
use crate::available::coordinator::Operation;
use crate::base::id::{NodeId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::ring::Ring;
use crate::cluster::role::{Role, role_of};
use crate::cluster::{self, Command, Part, Step};
use crate::model::storage::{DiskSpace, ReplicaState};
use crate::recovery::moves::{PROPOSAL_INTERVAL_MS, inherits, is_copied_by_other, next_step};
use crate::recovery::rebuild::Aim;

/// How soon to check again whether the updates that a step waits for have ended, in milliseconds.
const DRAIN_MS: u64 = 1;

impl Node {
    /// Acts on every place whose replicas have changed since the ring `before`.
    pub(super) fn follow_places(&mut self, before: &Ring) {
        let ring = Arc::clone(self.ring());
        let has_lost_member = before.members().iter().any(|member| ring.member(member.id).is_none());
        // A new bucket is empty, so its replica is complete at once. That does not hold after the loss of a disk: the
        // bucket may only look new, and have had records on that disk.
        let remembers_all = !self.site.is_unsettled && self.site.replica_states.buckets_rebuilding().next().is_none();
        for place in ring.places() {
            let is_new = before.part(place).is_none();
            if let Some(state) = self.moves.early.remove(&place) {
                // The replica has missed writes since the start, and may have lost some with it.
                let is_complete = state == ReplicaState::Complete;
                self.hold(place, Some(if is_complete { ReplicaState::Rebuilding } else { state }));
            } else if is_new && remembers_all && matches!(self.role(place), Role::Replica | Role::Leaving) {
                self.hold(place, Some(ReplicaState::Complete));
            }
            if has_lost_member || before.epoch_of(place) != ring.epoch_of(place) {
                self.take_up(place);
            }
        }
        for bucket in before
            .catalog()
            .iter()
            .filter(|bucket| ring.catalog().bucket(bucket.id).is_none())
        {
            self.site.dropped.insert(bucket.id, bucket.storage);
            self.site.generations.retain(|place, _| place.1 != bucket.id);
            for place in ring.partitions().all().map(|partition| (partition, bucket.id)) {
                // A replica that was being cleaned up or rebuilt has lost records of which its tree was not told.
                if !self.site.replica_states.is_complete(place) {
                    self.site.trees.forget(place);
                }
                self.take_up(place);
            }
        }
        let mut parts = ring.cluster().parts();
        let are_others_copying = parts.any(|part| is_copied_by_other(self.site.id, part));
        self.moves.is_ending = !are_others_copying && !ring.cluster().is_at_rest();
        self.check_moves_soon();
    }

    fn check_moves_soon(&mut self) {
        let is_working = !self.rebuild.is_idle() || !self.cleanup.is_idle();
        self.moves.check_soon(is_working, &self.site);
    }

    /// Called after each page of cleanup. Once cleanup is idle, the steps that are ready need not wait to be batched
    /// with further ones.
    pub(super) fn on_cleaned(&mut self) {
        if self.cleanup.is_idle() && self.moves.batches_proposals() {
            self.check_moves_soon();
        }
    }

    /// For the simulator: proposes the steps of moves without batching them, so that more fit into a run.
    pub fn skip_batching(&mut self) {
        self.moves.skips_batching = true;
    }

    fn role(&self, place: Place) -> Role {
        let part = self.site.routing.part(place);
        part.map_or(Role::Nobody, |part| role_of(self.site.id, part))
    }

    fn inherits(&self, place: Place) -> bool {
        self.site
            .routing
            .part(place)
            .is_some_and(|part| inherits(self.site.id, part) && !active(Mutant::ShrinkUnread))
    }

    /// Starts the copy, rebuild or cleanup that a place needs, given this node's role there and its replica state.
    pub(super) fn take_up(&mut self, place: Place) {
        self.rebuild.forget(place);
        self.replacement.forget(place);
        let has_copied = self.moves.copied.remove(&place);
        if self.scrub.is_discarding(place) {
            return;
        }
        match (self.role(place), self.site.replica_states.of(place)) {
            (Role::Former, Some(ReplicaState::Copying)) if active(Mutant::CopyKept) => self.hold(place, None),
            (Role::Target, Some(ReplicaState::Complete)) if active(Mutant::FormerJoins) => {
                self.on_pulled(place, Aim::FirstCopy)
            }
            // A place that is being cleaned up is taken up again once it is empty.
            (_, Some(ReplicaState::Clearing)) | (Role::Former | Role::Nobody, None) => {}
            (Role::Replica | Role::Leaving, Some(ReplicaState::Outdated)) => self.replacement.begin(place),
            (_, Some(ReplicaState::Outdated)) => self.clear_out(place),
            (Role::Replica, Some(ReplicaState::Complete)) if self.inherits(place) => {
                self.pull(place, Aim::CatchUp, ReplicaState::Complete)
            }
            (Role::Replica | Role::Leaving | Role::Joining, Some(ReplicaState::Complete)) => {}
            (Role::Replica | Role::Leaving, _) => self.pull(place, Aim::Restore, ReplicaState::Rebuilding),
            (Role::Joining, _) => self.pull(place, Aim::CatchUp, ReplicaState::Copying),
            (Role::Target, Some(ReplicaState::Copying)) if has_copied => self.on_pulled(place, Aim::FirstCopy),
            (Role::Target, None | Some(ReplicaState::Copying)) => {
                self.pull(place, Aim::FirstCopy, ReplicaState::Copying)
            }
            (Role::Target | Role::Former | Role::Nobody, Some(_)) => self.clear_out(place),
        }
    }

    fn pull(&mut self, place: Place, aim: Aim, meanwhile: ReplicaState) {
        if aim == Aim::Restore && self.site.replica_states.of(place).is_none() {
            self.rebuild.doubts.record_routine(place);
        }
        if self.rebuild.begin(place, aim, &mut self.site) {
            self.on_pulled(place, aim);
        } else if self.site.replica_states.of(place) != Some(meanwhile) {
            // If this node has hints for the place, the epoch stored for them stays: they may be older than the copy.
            if aim == Aim::FirstCopy && !self.hints.has_for(place, &self.site) {
                self.site.begin_keeping(place);
            }
            self.hold(place, Some(meanwhile));
        }
    }

    /// Called when all pages of a place have been pulled and are durable.
    pub(super) fn on_pulled(&mut self, place: Place, aim: Aim) {
        self.check_moves_soon();
        let has_lost_disk = self.boots.has_regressed();
        self.rebuild.doubts.on_pulled(place, has_lost_disk, &mut self.site);
        if aim == Aim::FirstCopy || self.site.replica_states.is_complete(place) {
            self.moves.copied.insert(place);
            return;
        }
        if aim == Aim::Restore {
            // What the replica held before may have been discarded or collected.
            self.site.trees.forget(place);
        }
        self.hold(place, Some(ReplicaState::Complete));
        self.take_up(place);
    }

    pub(super) fn clear_out(&mut self, place: Place) {
        self.rebuild.forget(place);
        self.replacement.forget(place);
        self.moves.copied.remove(&place);
        self.hold(place, Some(ReplicaState::Clearing));
    }

    pub(super) fn hold(&mut self, place: Place, replica_state: Option<ReplicaState>) {
        let token = self.site.hold(place, replica_state);
        self.moves.on_asked(place, token);
    }

    /// A place's replica state is durable. So are all earlier writes, so cleanup misses none.
    pub(super) fn on_replica_state_saved(&mut self, token: Token) {
        let Some(place) = self.moves.on_stored(token) else {
            return;
        };
        if self.site.replica_states.of(place) == Some(ReplicaState::Clearing) {
            self.cleanup.add(place, Extent::Everything);
        }
        self.check_moves_soon();
    }

    /// Finishes the cleanup of places that are clear, and proposes all steps that are ready.
    pub(super) fn advance_moves(&mut self) {
        if self.site.now.time < self.moves.due && self.moves.batches_proposals() {
            return self.check_moves_soon();
        }
        self.moves.due = Time::NEVER;
        let is_clear = |place: &Place| self.moves.is_saved(*place) && self.cleanup.is_clear(*place);
        for place in self
            .site
            .replica_states
            .clearing()
            .iter()
            .copied()
            .filter(is_clear)
            .collect::<Vec<_>>()
        {
            self.site.trees.on_cleared(place);
            self.hold(place, None);
            self.take_up(place);
        }
        if self.site.out_of_service || self.site.is_unsettled {
            return;
        }
        let ring = self.ring();
        let mut steps = Vec::new();
        for (at, part) in ring.cluster().restless() {
            // The buckets of a placement move together.
            let mut buckets = ring
                .available()
                .filter(|bucket| ring.placement_of(*bucket) == Some(at.placement));
            if let Some(step) = next_step(self.site.id, at, ring.cluster())
                && buckets.all(|bucket| self.has_done_its_share((at.partition, bucket)))
                && self.consistent.have_done_their_share(at, part, &self.site)
                && self.can_follow_through(step, part)
            {
                steps.push((at, part.epoch, step));
            }
        }
        if self.hand_over(&mut steps) && self.moves.proposes(&steps, self.site.now.time) {
            self.group.propose(Command::Steps(steps), &mut self.site);
        }
    }

    /// Removes the steps that a partition's outgoing primary replica, on another node, is to propose. Returns false
    /// while updates at this node must end before the rest is proposed.
    fn hand_over(&mut self, steps: &mut Vec<(cluster::PartId, u64, Step)>) -> bool {
        let now = self.site.now.time;
        let site = &mut self.site;
        let cluster = site.routing.ring().cluster();
        let first = |place| cluster.part(place).and_then(Part::outgoing_first);
        let ready = steps
            .iter()
            .filter(|step| step.2 == Step::Switch && first(step.0).is_some());
        site.handovers.set(ready.map(|step| (step.0, step.1)), now);
        steps.retain(|&(place, epoch, _)| {
            let is_for_peer = first(place).is_some_and(|first| site.peers.is_up(first));
            // The primary replica may have begun one proposal interval later.
            let then = Time(now.0.saturating_sub(PROPOSAL_INTERVAL_MS * 1_000));
            !is_for_peer || site.handovers.waits_until(place, epoch, then).is_none()
        });
        let delays =
            |operation: &Operation| matches!(operation, Operation::Update(update) if update.delays_handover(site));
        let must_wait = !steps.is_empty() && self.operations.all().any(delays);
        if must_wait {
            self.moves.due = now.plus_ms(DRAIN_MS);
        }
        !must_wait
    }

    fn has_done_its_share(&self, place: Place) -> bool {
        let is_done = match self.role(place) {
            Role::Target => self.moves.copied.contains(&place) && self.site.health.space == DiskSpace::Enough,
            Role::Joining => self.site.replica_states.is_complete(place),
            Role::Replica if self.inherits(place) => {
                self.moves.copied.contains(&place) && self.site.replica_states.is_complete(place)
            }
            Role::Former if active(Mutant::HintsStray) => self.site.replica_states.of(place).is_none(),
            Role::Former => self.site.replica_states.of(place).is_none() && !self.has_hints_to_deliver(place),
            Role::Replica => self.site.replica_states.is_complete(place),
            Role::Leaving | Role::Nobody => true,
        };
        is_done && self.moves.is_saved(place)
    }

    /// True if this former node must deliver hints before it reports that it has cleaned up.
    fn has_hints_to_deliver(&self, place: Place) -> bool {
        let ring = self.ring();
        let may_keep_them = ring
            .part(place)
            .is_some_and(|part| ring.cluster().lacks_successor(part));
        !may_keep_them && self.hints.has_for(place, &self.site)
    }

    /// True if a step of a move can be proposed now. During a change, writes need both the old and the new replicas, so
    /// no change begins that would have to wait for a node that is away.
    fn can_follow_through(&self, step: Step, part: &Part) -> bool {
        let is_away = |node: &NodeId| self.site.peers.is_known(*node) && !self.site.peers.is_up(*node);
        let Step::Join { source, target } = step else {
            // Reads don't switch to a target that has been away since it was ready. The target proposes that step
            // itself, once its copy is complete.
            let is_back =
                |node| self.moves.greeted_in.get(&node) >= Some(&part.epoch) && !active(Mutant::OldReadyCounts);
            let target = part.change.and_then(|change| change.target);
            return step != Step::Switch || !target.is_some_and(|target| is_away(&target) || is_back(target));
        };
        match source.filter(|source| target.is_some() && self.site.peers.is_known(*source)) {
            Some(source) => !is_away(&source),
            None => !part.replicas.iter().any(is_away),
        }
    }
}
