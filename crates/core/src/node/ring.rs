//! How a node follows the cluster group. It hears of a new ring once that is on its disk, and stops serving what has changed. It
//! acts on the ring once every write that it took before is durable.

use std::sync::Arc;

use super::Node;
use crate::effect::Effect;
use crate::event::Event;
use crate::id::NodeId;
use crate::mutants::{Mutant, active};
use crate::outcome::{Cause, Failure, Outcome};

impl Node {
    pub(super) fn hear_of_ring(&mut self) {
        if self.site.places.hear(self.group.cluster()) {
            self.asked_before_ring = self.replica.last_commit();
        }
    }

    /// From now on a node that copies from this one under the new ring finds all that this one has ever acknowledged.
    pub(super) fn act_on_ring(&mut self) {
        if !self.site.places.is_changing() {
            return;
        }
        if !self.replica.is_answered_up_to(self.asked_before_ring) && !active(Mutant::ServesWhileChanging) {
            return;
        }
        let Some(before) = self.site.places.take() else { return };
        let ring = Arc::clone(self.site.places.ring());
        self.site.out.push(Effect::Ring(Arc::clone(&ring)));
        self.site.catalog = Arc::clone(ring.catalog());
        if before.members() != ring.members() {
            self.follow_members();
        }
        self.site.trees.follow(self.site.id, &ring);
        self.follow_places(&before);
        self.consistent.follow_ring(&mut self.site);
        self.entropy.on_ring(&self.site);
        self.hints.on_ring(&self.site);
        self.site.damage.on_ring();
        self.quarantine.on_ring(&before, &self.site);
        self.group.spread_news(&mut self.site);
        for (origin, command, deadline) in std::mem::take(&mut self.postponed) {
            self.site.begin(origin, *command, deadline);
        }
        for id in self.operations.ids() {
            self.site.notify(id, Event::Look);
        }
    }

    /// The peers are the other members of the ring.
    pub(super) fn follow_members(&mut self) {
        let members = self.site.places.members().iter().map(|member| member.id);
        let peers: Vec<NodeId> = members.filter(|node| *node != self.site.id).collect();
        let is_removed = |node: &NodeId| peers.binary_search(node).is_err();
        for node in self.site.peers.connected().filter(is_removed).collect::<Vec<_>>() {
            self.on_peer(node, false);
        }
        let now = self.site.now.time;
        self.site.peers.set_peers(&peers);
        self.site.circuits.set_peers(&peers, now);
        self.gossip.set_members(peers.into_iter(), now);
    }

    /// Commands that have waited for the new ring until their deadline: nothing of them was done.
    pub(super) fn refuse_postponed(&mut self) {
        let now = self.site.now.time;
        for (origin, ..) in self.postponed.extract_if(.., |waiting| waiting.2 <= now) {
            let failure = Failure::refused(Cause::Busy { retry_after_ms: 100 });
            self.site.finish(origin, Outcome::Failed(failure));
        }
    }
}
