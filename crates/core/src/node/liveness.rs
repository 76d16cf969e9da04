//! Failure detection: feeds gossip with connections and time, and passes its verdicts to the peer table, the operations
//! and the operator.

use super::Node;
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::LivenessView;
use crate::consistent::pubsub;
use crate::gossip::Output;
use crate::gossip::liveness::Liveness;
use crate::gossip::member::{Load, Usage};
use crate::gossip::message::GossipMessage;
use crate::model::storage::{DiskSpace, StoreHealth};
use crate::protocol::effect::{Effect, Notice};
use crate::protocol::message::Message;
use crate::protocol::work::Work;
use crate::site::event::Event;
use crate::site::silence::SILENCE_MS_MAX;

/// The nonce of the probe that tells a leaving node which peers have heard the news. Gossip starts its own at random.
const LEAVING_NONCE: u64 = u64::MAX;
/// A timer that fires so many milliseconds late shows that the node could not run.
const TIMER_LATE_MS: u64 = 100;

impl Node {
    /// A connection came up or went away.
    pub(super) fn on_peer(&mut self, node: NodeId, up: bool) {
        if !self.site.peers.is_known(node) {
            return;
        }
        self.site.peers.set_connected(node, up);
        self.check_clients_now();
        self.site.circuits.on_connection(node, self.site.now.time);
        self.gossip.on_connection(node, up, self.site.now.time);
        // Gossip goes out before this node's greeting. So a peer that answers the greeting has heard that this node is
        // alive, and has said who else is.
        self.gossip_to_world();
        if up {
            self.boots.greet(node, &mut self.site);
            pubsub::greet(node, &mut self.site);
            self.anti_entropy.on_peer_up(node, &mut self.site);
        } else {
            self.site.step_aside.on_disconnected(node, self.site.now.time);
            self.anti_entropy.on_peer_down(node, &mut self.site);
            self.hints.on_peer_down(node, &mut self.site);
            self.rebuild.on_peer_down(node, &mut self.site);
            self.tombstone_gc.on_peer_down(node, &mut self.site);
            self.group.on_broken(node, &mut self.site);
            self.consistent.on_broken(node, &mut self.site);
            // An open comparison is no operation yet, and would not hear of the loss.
            self.send_open_comparisons();
            for id in self.operations.ids() {
                self.site.notify(id, Event::PeerDown(node));
            }
        }
    }

    /// Records it if this node has stood still for so long that peers may have given up on it. An idle node also rests
    /// that long, but is not late for a timer.
    #[inline]
    pub(super) fn notice_stall(&mut self, now: Time) {
        let has_rested = now >= self.site.now.time.plus_ms(SILENCE_MS_MAX);
        if has_rested && now >= self.next_deadline().plus_ms(TIMER_LATE_MS) {
            self.site.peers.record_own_stall(now, &mut self.site.random);
        }
    }

    /// Begins a period of gossip if it is time.
    pub(super) fn advance_gossip(&mut self) {
        let now = self.site.now.time;
        if now >= self.gossip.next_deadline() {
            self.gossip.raise_boot(self.boots.incarnation());
            let load = self.load();
            self.gossip.on_tick(load, now);
            self.site.record_disk(self.site.id, load.lacks_disk_space());
            let peers: Vec<NodeId> = self.site.peers.connected().collect();
            peers.into_iter().for_each(|peer| self.record_load(peer));
        }
    }

    /// The store's health has changed.
    pub(super) fn on_health(&mut self, health: StoreHealth) {
        let slow = self.site.health.slow;
        self.site.health = StoreHealth { slow, ..health };
        self.has_slow_syncs = health.slow;
        self.judge_disk();
        if health.is_damaged {
            self.scrub.on_damage(&self.site);
        }
    }

    /// Steers peers away from this node by reporting slow syncs. A probe follows, whose answer arrives after everything
    /// that a peer sent before it knew.
    pub(super) fn on_leave(&mut self) {
        self.is_leaving = true;
        self.consistent.on_leave(&mut self.site);
        let load = self.load();
        self.gossip.announce(load, self.site.now.time);
        self.gossip_to_world();
        self.uninformed = self.site.peers.up().collect();
        if !self.uninformed.is_empty() {
            let question = GossipMessage::Probe { nonce: LEAVING_NONCE };
            self.site.send(&self.uninformed, Message::Gossip(question));
        }
    }

    /// A peer has answered the probe that followed the news that this node leaves.
    pub(super) fn record_informed(&mut self, node: NodeId, message: &GossipMessage) {
        if matches!(message, GossipMessage::ProbeReply { nonce, .. } if *nonce == LEAVING_NONCE) {
            self.uninformed.retain(|other| *other != node);
        }
    }

    /// True once no peer that is up can still send a command because it does not know that this node leaves.
    #[must_use]
    pub fn is_known_to_leave(&self) -> bool {
        !self.uninformed.iter().any(|node| self.site.peers.is_up(*node))
    }

    /// A peer's reported load steers which replicas are asked to read and to coordinate.
    pub(super) fn record_load(&mut self, node: NodeId) {
        let load = self.gossip.state(node).map(|state| state.load).unwrap_or_default();
        self.site.circuits.set_slow(node, load.slow);
        self.site.record_disk(node, load.lacks_disk_space());
    }

    /// Sets this node's disk usage and readiness, as the driver has measured them. Peers hear of it with the next
    /// period of gossip.
    pub fn set_usage(&mut self, usage: Usage) {
        self.usage = Some(usage);
        let liveness = self.liveness_view();
        (self.consistent.growth).on_usage(usage.busy_percent, &liveness, self.site.now.time);
    }

    /// What this node sees of the members.
    #[must_use]
    pub fn liveness_view(&self) -> LivenessView {
        let mut view = LivenessView {
            voters: self.group.voters().collect(),
            missing_voters: self.group.voters().filter(|id| !self.is_reachable(*id)).collect(),
            is_leaderless: self.group.is_leaderless(self.site.now.time),
            ..LivenessView::default()
        };
        for id in self.ring().members().iter().map(|member| member.id) {
            let is_own = id == self.site.id;
            let load = if is_own {
                self.load()
            } else {
                self.load_of(id).unwrap_or_default()
            };
            view.away.extend((!is_own && !self.is_reachable(id)).then_some(id));
            view.dead.extend((self.liveness(id) == Liveness::Dead).then_some(id));
            view.full.extend(load.full.then_some(id));
            view.usage.extend(load.usage.map(|usage| (id, usage)));
        }
        view
    }

    /// The load that this node reports through gossip.
    pub(super) fn load(&self) -> Load {
        Load {
            operations: self.operations_in_flight() as u32,
            full: self.site.health.space != DiskSpace::Enough,
            slow: self.site.health.slow || self.site.out_of_service || self.is_leaving,
            usage: self.usage.map(|usage| Usage {
                is_ready: usage.is_ready && !self.is_leaving,
                transfers_seconds_left: self.backlog(Work::Transfers).seconds_left,
                ..usage
            }),
        }
    }

    /// Sends gossip's messages, and passes its verdicts on peers to the rest of the node.
    pub(super) fn gossip_to_world(&mut self) {
        while let Some(output) = self.gossip.take() {
            match output {
                Output::Send { to, message } => self.site.send(&to, Message::Gossip(message)),
                Output::Liveness { node, from, to, reason } => {
                    self.site.peers.set_liveness(node, to, self.site.now.time);
                    self.site.notice(Notice::Liveness { node, from, to, reason });
                }
                Output::Reachable { node, is_reachable } => {
                    self.site.peers.set_reachable(node, is_reachable);
                    if is_reachable {
                        self.anti_entropy.on_peer_up(node, &mut self.site);
                    }
                    self.site.notice(Notice::Reachable { node, is_reachable });
                }
                Output::Reconnect { node } => self.site.out.push(Effect::Reconnect { node }),
            }
        }
    }
}
