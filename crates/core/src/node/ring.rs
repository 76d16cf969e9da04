//! Ring changes at one node, in two phases. Once a new ring is on its disk, the node stops serving what has changed.
//! Once every write that it accepted before is durable, it acts on the new ring.

use std::sync::Arc;

use super::Node;
use crate::available::coordinator::validate;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::command::Command;
use crate::model::outcome::{Cause, Failure, Outcome};
use crate::protocol::effect::Effect;
use crate::site::event::Event;

/// How long a node that has started waits for its peers to confirm its ring, in milliseconds. Connections are there
/// within a second, and a node that is alone must still take writes.
pub(super) const DOUBT_MS: u64 = 2_000;

impl Node {
    pub(super) fn hear_of_ring(&mut self) {
        if self.site.routing.hear(self.group.cluster()) {
            self.asked_before_ring = self.local_replica.last_commit();
        }
    }

    /// Switches to the new ring, once all writes accepted before it are durable. So a node that copies from this one
    /// under the new ring finds all that this one has ever acknowledged.
    pub(super) fn act_on_ring(&mut self) {
        if !self.site.routing.is_changing() {
            return;
        }
        if !self.local_replica.is_answered_up_to(self.asked_before_ring) && !active(Mutant::ServesWhileChanging) {
            return;
        }
        let Some(before) = self.site.routing.take() else { return };
        let ring = Arc::clone(self.site.routing.ring());
        self.site.out.push(Effect::Ring(Arc::clone(&ring)));
        self.site.catalog = Arc::clone(ring.catalog());
        self.quotas.follow(&self.site.catalog, self.site.now.time);
        if before.members() != ring.members() && !active(Mutant::BannedAccepted) {
            self.follow_members();
        }
        self.site.trees.follow(self.site.id, &ring);
        self.follow_places(&before);
        self.consistent.follow_ring(&mut self.site);
        self.anti_entropy.on_ring(&mut self.site);
        self.site.follow_ring_with_lag(&before);
        self.hints.on_ring(&self.site);
        self.site.damage.on_ring();
        self.quarantine.on_ring(&before, &self.site);
        self.group.spread_news(&mut self.site);
        self.begin_postponed();
        self.wake_operations();
    }

    /// Records the ring on which a peer acts. If that is a new one, the peer may now accept the requests that it has
    /// refused.
    pub(super) fn on_ring_number(&mut self, from: NodeId, number: u64) {
        if self.on_other_ring.contains(&from) && number > self.site.peers.ring_number_of(from) {
            self.on_other_ring.remove(&from);
            self.wake_operations();
        }
        self.site.peers.set_ring_number(from, number);
        self.group.on_ring_number(from, number, &mut self.site);
    }

    pub(super) fn wake_operations(&mut self) {
        for id in self.operations.ids() {
            self.site.notify(id, Event::Check);
        }
    }

    /// The peers are the other members of the ring.
    pub(super) fn follow_members(&mut self) {
        let members = self.site.routing.members().iter().map(|member| member.id);
        let peers: Vec<NodeId> = members.filter(|node| *node != self.site.id).collect();
        let is_removed = |node: &NodeId| peers.binary_search(node).is_err();
        for node in self.site.peers.connected().filter(is_removed).collect::<Vec<_>>() {
            self.on_peer(node, false);
        }
        let now = self.site.now.time;
        self.moves.greeted_in.retain(|node, _| !is_removed(node));
        self.site.peers.set_peers(&peers);
        let routing = &self.site.routing;
        (self.site.peers).set_data_centres(routing.own_dc(), |node| routing.dc_of(node));
        self.site.circuits.set_peers(&peers, now);
        self.gossip.set_members(peers.into_iter(), now);
    }

    /// True for a command that one node could answer alone, while this node's ring may be an old one: that of a
    /// restored disk, or one that a peer with such a disk has given it. If this node has long ceased to be the replica,
    /// its reads would miss writes, and its cleanup would later delete the writes that it accepts.
    pub(super) fn waits_for_ring(&self, command: &Command) -> bool {
        if self.doubts_ring_until.is_none() || active(Mutant::WritesOnOldRing) {
            return false;
        }
        let write = match command {
            Command::Import(import) => import.records.first().map(|first| (&first.0, &import.options)),
            other => other.write(),
        };
        let Some((target, options)) = write else {
            return (command.bucket()).is_some_and(|bucket| self.ring().has_lone_replica(bucket));
        };
        validate::plan(target, &self.site).is_ok_and(|plan| {
            let w = options.write.unwrap_or(plan.bucket.w);
            let need = w.need(&plan.replicas, self.site.routing.own_dc());
            need.is_ok_and(|need| need.count() == 1)
        })
    }

    /// Ends a starting node's doubt about its ring once all peers have accepted this disk or the time is up, unless a
    /// peer has named a newer ring. One peer is not enough: a restored node and a wiped one would confirm each other.
    pub(super) fn confirm_ring(&mut self) {
        let Some(until) = self.doubts_ring_until else { return };
        let peers = &self.site.peers;
        let members = self.site.routing.members();
        let is_late = until <= self.site.now.time;
        let own = self.site.routing.ring_epoch().number;
        // A connection that has broken is soon back. A peer that stays away must not hold this node up.
        let is_ahead = |peer| (!is_late || peers.is_heard(peer)) && peers.ring_number_of(peer) > own;
        let has_accepted = |node| node == self.site.id || peers.is_up(node);
        let is_over = is_late || members.iter().all(|member| has_accepted(member.id));
        if is_over && !members.iter().any(|member| is_ahead(member.id)) {
            self.doubts_ring_until = None;
            self.begin_postponed();
        }
    }

    fn begin_postponed(&mut self) {
        for (origin, command, deadline) in std::mem::take(&mut self.postponed) {
            self.site.begin(origin, *command, deadline);
        }
    }

    /// Refuses the commands that have waited for the new ring until their deadline. They had no effect.
    pub(super) fn refuse_postponed(&mut self) {
        let now = self.site.now.time;
        for (origin, ..) in self.postponed.extract_if(.., |waiting| waiting.2 <= now) {
            let failure = Failure::refused(Cause::Busy { retry_after_ms: 100 });
            self.site.finish(origin, Outcome::Failed(failure));
        }
    }
}
