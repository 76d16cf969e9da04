//! What a server keeps for its Redis port: the topology (where to send clients), each peer's registry of its
//! clients' subscriptions, and what a subscriber has heard.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::protocol::client_registry::{Topology, Update};
use torc_core::protocol::effect::Outbox;

use crate::world::World;

/// One node's registry of subscriptions, as its peers see it.
pub(crate) type Table = BTreeMap<Bytes, Bytes>;

/// What a node has reported in its effects.
#[derive(Debug, Default)]
pub(crate) struct ClientFacts {
    /// The nodes to which clients are redirected.
    pub topology: Arc<Topology>,
    /// The registry of each of its peers.
    pub tables: BTreeMap<NodeId, Table>,
    /// The messages that a subscriber has got, until it was disconnected.
    pub heard: Vec<Bytes>,
    /// The node has disconnected its subscribers, because it may have missed a message.
    pub has_missed: bool,
}

impl ClientFacts {
    pub(super) fn on_published(&mut self, message: Bytes) {
        if !self.has_missed {
            self.heard.push(message);
        }
    }

    pub(super) fn on_update(&mut self, update: Update) {
        let table = self.tables.entry(update.node).or_default();
        if update.is_reset {
            table.clear();
        }
        for (key, value) in update.changes {
            match value {
                Some(value) => table.insert(key, value),
                None => table.remove(&key),
            };
        }
    }
}

impl World {
    /// A running host tells its peers that it publishes no more, as a server does just before it stops.
    pub(crate) fn stop_publishing(&mut self, host: usize) {
        let now = self.hosts[host].clock.now(self.now_us);
        let mut out = Outbox::new();
        let node = self.hosts[host].node.as_mut().expect("it runs");
        node.stop_publishing(now, &mut out);
        self.perform(host, out);
    }

    /// A running host begins to serve clients, as a server does when it starts.
    pub(crate) fn serve_clients(&mut self, host: usize) {
        let now = self.hosts[host].clock.now(self.now_us);
        let mut out = Outbox::new();
        self.hosts[host].client_facts = ClientFacts::default();
        let node = self.hosts[host].node.as_mut().expect("it runs");
        node.serve_clients(now, &format!("host{host}:7000"), &mut out);
        let deadline = node.next_deadline();
        self.perform(host, out);
        self.schedule_tick(host, deadline);
    }
}
