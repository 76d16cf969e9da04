//! The timers of all parts of a node: when the next is due, and what a tick runs.

use super::{HOUSEKEEPING_MS, Node, PULSE_MS};
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::model::storage::ReplicaState;
use crate::protocol::message::Message;
use crate::site::event::Event;

impl Node {
    /// When `Input::Tick` is due next.
    #[must_use]
    pub fn next_deadline(&self) -> Time {
        if self.is_in_burst() {
            return self.site.now.time;
        }
        self.site
            .deadlines
            .next()
            .min(self.site.looks.next())
            .min(self.admission.due())
            .min(self.write_windows.due())
            .min(self.bulk.due())
            .min(self.accounts_due())
            .min(self.local_replica.due())
            .min(self.local_replica.field_scans_due())
            .min(self.housekeeping_at)
            .min(self.gossip.next_deadline())
            .min(self.scrub.due())
            .min(self.anti_entropy.due(&self.site))
            .min(self.hints.next_deadline(&self.site))
            .min(self.tombstone_gc.due())
            .min(self.cleanup.due())
            .min(self.rebuild.due())
            .min(self.replacement.due(self.site.now.time))
            .min(self.moves.due)
            .min(self.step_aside_due())
            .min(self.group.due())
            .min(self.clients_due())
            .min(self.consistent.due(self.site.now.time))
            .min(
                self.postponed
                    .iter()
                    .map(|waiting| waiting.2)
                    .min()
                    .unwrap_or(Time::NEVER),
            )
    }

    /// Runs the timers.
    pub(super) fn on_time(&mut self) {
        let now = self.site.now;
        while let Some(due) = self.site.deadlines.pop_due(now.time) {
            for id in due.into_iter().filter(|id| self.operations.has(*id)) {
                self.site.notify(id, Event::Deadline);
            }
        }
        self.turn_away_late();
        self.local_replica.turn_away_late(&mut self.site);
        self.local_replica.advance_field_scans(&mut self.site);
        self.refuse_postponed();
        self.advance_pacing();
        while let Some(due) = self.site.looks.pop_due(now.time) {
            for id in due.into_iter().filter(|id| self.operations.has(*id)) {
                self.site.notify(id, Event::Check);
            }
        }
        self.advance_gossip();
        self.advance_step_aside();
        self.advance_accounts();
        self.scrub.advance(&mut self.site);
        self.anti_entropy.advance(&mut self.site);
        self.hints.advance(&mut self.site);
        self.advance_gc();
        self.cleanup
            .advance(|key| self.local_replica.is_busy_with(key), &mut self.site);
        self.advance_settling();
        self.advance_replacement();
        self.group.advance(&mut self.site);
        if now.time >= self.rebuild.due().min(self.housekeeping_at) {
            self.advance_rebuild();
        }
        if now.time >= self.moves.due.min(self.housekeeping_at) {
            self.advance_moves();
        }
        if now.time < self.housekeeping_at {
            return;
        }
        self.housekeeping_at = now.time.plus_ms(HOUSEKEEPING_MS);
        self.site.on_housekeeping();
        self.judge_disk();
        self.local_replica.tighten();
        self.check_transfers();
        self.check_sweeps();
        self.boots.retain_kept(|place| {
            self.hints.has_for(place, &self.site) || self.site.replica_states.of(place) == Some(ReplicaState::Copying)
        });
        self.boots.advance(&mut self.site);
        let replica = &self.local_replica;
        (self.site).age_writes(replica.last_commit(), |commit| replica.is_answered_up_to(commit));
        self.tombstone_gc.on_tick(&mut self.site);
        self.repair();
        let has_jumped = self.site.has_just_jumped();
        if now.time >= self.pulse_at || has_jumped {
            self.pulse_at = now.time.plus_ms(PULSE_MS);
            // Peers that have recently got a gossip message need no pulse.
            let is_stale = |node: &NodeId| has_jumped || self.gossip.said_at(*node).plus_ms(PULSE_MS / 2) <= now.time;
            let peers: Vec<NodeId> = self.site.peers.connected().filter(is_stale).collect();
            if !peers.is_empty() {
                self.site.send(&peers, Message::Pulse);
            }
        }
    }
}
