//! Finds how much capacity the cluster's clients leave for bulk requests. Bulk requests also load other nodes, such as
//! a group's leader, whose clients the coordinator never sees. And a replica can't tell them from clients' requests. So
//! the coordinator polls its peers, and slows down for the busiest. A node's *room* is its answer: whether it has
//! clients, and the rate that it allows background work.

use std::collections::BTreeMap;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::protocol::client_registry::{RegistryMessage, Room};
use crate::protocol::message::Message;
use crate::site::Site;

/// The peers are asked this often while bulk requests come, in milliseconds.
const ASK_MS: u64 = 200;
/// A client's request and a peer's answer count for so long, in milliseconds.
const FRESH_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Rooms {
    /// The count of this node's client requests at the last check.
    requests_seen: u64,
    has_clients_until: Time,
    /// Each peer's last answer, and until when it counts.
    of_peers: BTreeMap<NodeId, (Room, Time)>,
    /// When the peers are to be asked again.
    pub(super) ask_at: Time,
}

impl Rooms {
    pub(super) fn record_clients(&mut self, site: &Site) {
        if std::mem::replace(&mut self.requests_seen, site.stats.requests) < site.stats.requests {
            self.has_clients_until = site.now.time.plus_ms(FRESH_MS);
        }
    }

    pub(super) fn own(&self, site: &Site) -> Room {
        Room {
            has_clients: site.now.time < self.has_clients_until,
            bytes_per_second: site.background.controller.budget(),
        }
    }

    /// Asks the peers, if it is time.
    pub(super) fn ask(&mut self, site: &mut Site) {
        let now = site.now.time;
        if now < self.ask_at {
            return;
        }
        self.ask_at = now.plus_ms(ASK_MS);
        self.of_peers.retain(|_, (_, until)| now < *until);
        let peers = Vec::from_iter(site.peers.up());
        if !peers.is_empty() {
            site.send(&peers, Message::Presence(RegistryMessage::AskRoom));
        }
    }

    pub(super) fn on_answer(&mut self, from: NodeId, room: Room, now: Time) {
        self.of_peers.insert(from, (room, now.plus_ms(FRESH_MS)));
    }

    /// The lowest budget, and whether any node has clients. A peer that has not answered may have some.
    pub(super) fn least(&self, site: &Site) -> Room {
        let mut least = self.own(site);
        if !active(Mutant::BulkIgnoresPeers) {
            for peer in site.peers.up() {
                let Some((room, _)) = self.of_peers.get(&peer) else {
                    least.has_clients = true;
                    continue;
                };
                least.has_clients |= room.has_clients;
                least.bytes_per_second = least.bytes_per_second.min(room.bytes_per_second);
            }
        }
        least
    }
}
