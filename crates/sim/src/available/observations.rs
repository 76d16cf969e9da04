//! Hands what the world has observed to the clients, the history and the checkers, after every event.

use std::sync::Arc;

use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::node::Node;
use torc_core::protocol::effect::Notice;

use crate::available::AvailableRun;
use crate::checkers::forgetting::{self, Forgot};
use crate::checkers::{Violation, causality, damage, hints, moving, replacement, tombstone_gc};
use crate::excuses::Excuse;
use crate::history::keys::{CleanedUp, GoneCopy};
use crate::world::disk::Changed;
use crate::world::image::Records;
use crate::world::observations::{LossKind, Observation};

impl AvailableRun {
    /// Checks what the last event brought about.
    pub(super) fn check_effects(&mut self) -> Result<(), Violation> {
        while !self.world.observations.is_empty() {
            for observation in std::mem::take(&mut self.world.observations) {
                self.on_observation(observation)?;
            }
        }
        Ok(())
    }

    fn on_observation(&mut self, observation: Observation) -> Result<(), Violation> {
        match observation {
            Observation::Replied(request, outcome) => {
                if let Some(judged) = self
                    .redis
                    .on_reply(request, &outcome, &mut self.history, &mut self.world)
                {
                    return judged;
                }
                if let Some(judged) = self.hot_key.on_reply(request, &outcome, &mut self.world) {
                    return judged;
                }
                if let Some(judged) =
                    self.abandoned_keys
                        .on_reply(request, &outcome, &mut self.history, &mut self.world)
                {
                    return judged;
                }
                if let Some(judged) = self.merging.on_reply(request, &outcome, &self.history, &self.world) {
                    return judged;
                }
                self.last_reply = Some((request, outcome.clone()));
                self.clients
                    .on_reply(request, outcome, &mut self.history, &mut self.world)
            }
            Observation::HungUp(request) => {
                self.redis.on_hung_up(request, &mut self.history, &mut self.world);
                self.hot_key.on_hung_up(request, &mut self.world);
                self.abandoned_keys
                    .on_hung_up(request, &mut self.history, &mut self.world);
                self.merging.on_hung_up(request, &self.history, &self.world);
                self.clients.on_hung_up(request, &mut self.history, &mut self.world);
                Ok(())
            }
            Observation::Asked(name, record) => self.stamps.check(&mut self.history, &name, &record, &self.world),
            Observation::Applied(host, mut changed) if self.replaces_outdated(host, &changed) => {
                let before = changed.before.take().filter(|before| *before != changed.after);
                if let Some(before) = before {
                    self.on_set_aside(host, changed.key.clone(), before);
                }
                self.on_observation(Observation::Applied(host, changed))
            }
            Observation::Applied(host, changed) | Observation::Kept(host, changed) => {
                self.history.learn(&changed);
                self.dots.check(&changed)?;
                self.merging.history.learn(&changed);
                self.share_steps.check(&changed)?;
                self.note_counter(&changed);
                self.hot_key.on_applied(&changed);
                causality::check(&self.history, host, &changed, &self.world)?;
                let forgot = forgetting::check(&self.history, host, &changed, &self.world)?;
                self.on_forgotten(forgot, host, &changed);
                Ok(())
            }
            Observation::Removed(host, name, record) => self.on_removed(host, name, record),
            Observation::Delivered(host, hint) => {
                hints::check_delivered(&self.history, host, &hint, &self.world)?;
                self.history.on_hint_gone(&hint.key, &self.world);
                self.merging.history.on_hint_gone(&hint.key, &self.history, &self.world);
                if let Some(key) = self.history.key_of(&hint.key)
                    && self.world.is_removed(self.world.index_of(hint.replica))
                {
                    let record = hint.record;
                    self.history.keys[key].handed_over.push(GoneCopy { host, record });
                }
                Ok(())
            }
            Observation::Lost {
                host,
                before,
                hints,
                loss,
            } => {
                for (name, record) in &before {
                    if self.world.believed(host, name) != Some(record) {
                        self.redis.on_lost(name, &self.world);
                        self.hot_key.on_lost(name, &mut self.world);
                    }
                }
                hints.iter().for_each(|name| self.redis.on_lost(name, &self.world));
                self.history.on_lost(host, &before, loss, &self.world);
                self.history.on_hints_lost(&hints, &self.world);
                self.merging.history.follow_losses(&self.history, &self.world);
                Ok(())
            }
            Observation::Destroyed(host, records) => {
                for (name, record) in records {
                    self.redis.on_lost(&name, &self.world);
                    if let Some(key) = self.history.key_of(&name) {
                        self.history.keys[key].destroyed.push(GoneCopy { host, record });
                    }
                }
                Ok(())
            }
            Observation::Moved => {
                for key in 0..self.history.keys.len() {
                    if self.history.follow(key, &self.world) {
                        moving::check(&self.history, key, &self.world)?;
                    }
                }
                self.merging.history.follow_losses(&self.history, &self.world);
                Ok(())
            }
            Observation::Noticed(host, notice) => {
                damage::check(host, &notice, &self.world)?;
                if let Notice::ContextPruned { key, dropped } = notice {
                    self.history.on_pruned(host, &key, &dropped);
                }
                Ok(())
            }
        }
    }

    /// Judges a record that a host has removed from its store: it is lost, cleaned up after a move, or collected by
    /// tombstone GC.
    fn on_removed(&mut self, host: usize, name: RecordKey, record: Arc<Record>) -> Result<(), Violation> {
        let this = &self.world.hosts[host];
        let place = self.world.ring.partitions().place_of(&name);
        let is_clearing = this.disk.is_clearing(place);
        let is_outdated = this.disk.is_outdated(place) || this.node.as_ref().is_some_and(Node::is_settling);
        if is_outdated || (this.has_old_disk && is_clearing) {
            if !is_clearing {
                replacement::check(host, &name, &record, &self.world)?;
            }
            self.on_set_aside(host, name, record);
            return Ok(());
        }
        // A node that reads don't ask may delete its copy: it has left the partition, or restarts its transfer.
        // A rescue can take back a move of which the rescuer had not heard, when the cleanup has already begun. That
        // excuses no lost write. The upper half of an epoch counts rescues.
        let is_replica = (self.world.ring.replicas(place).iter()).any(|replica| replica.node == this.id);
        let is_rescued = self.world.ring.cluster().epoch() >> 32 > 0;
        if is_clearing && (!is_replica || is_rescued) {
            if is_replica {
                self.world.coverage.excuse(Excuse::RescueUndoesMove);
            } else if self.world.takes_writes(host, &name) {
                self.world.coverage.excuse(Excuse::TargetCopiesAgain);
            }
            if let Some(key) = self.history.key_of(&name) {
                let at_us = self.world.now_us;
                self.history.keys[key].cleared_out.push(CleanedUp { at_us, record });
            }
            return Ok(());
        }
        self.history.on_collected(&name, &record);
        self.merging.history.on_collected(&name, &record);
        self.note_collected(&name, &record);
        tombstone_gc::check_removed(&self.history, host, &name, &record, &self.world)
    }

    fn replaces_outdated(&self, host: usize, changed: &Changed) -> bool {
        let place = self.world.ring.partitions().place_of(&changed.key);
        changed.before.is_some() && self.world.hosts[host].disk.is_outdated(place)
    }

    /// A host has found that its disk is an older copy, and has given up this record. To that host, it is lost.
    fn on_set_aside(&mut self, host: usize, name: RecordKey, record: Arc<Record>) {
        self.redis.on_lost(&name, &self.world);
        self.hot_key.on_lost(&name, &mut self.world);
        let before = Records::from([(name, record)]);
        self.history.on_lost(host, &before, LossKind::Known, &self.world);
        self.merging.history.follow_losses(&self.history, &self.world);
    }

    fn on_forgotten(&mut self, forgot: Forgot, host: usize, changed: &Changed) {
        let now_us = self.world.now_us;
        let trace = &mut self.world.trace;
        match forgot {
            Forgot::Nothing => {}
            Forgot::Pruned => trace.event(now_us, host, || format!("prunes {:?}", changed.key)),
            Forgot::Folded => {
                trace.event(now_us, host, || format!("folds {:?}", changed.key));
                self.history.on_folded(changed);
            }
        }
    }
}
