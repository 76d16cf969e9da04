//! Keeps the cluster-wide registry of Redis subscriptions and connections current: passes this node's changes
//! to the core, which sends them to the peers, and applies the peers' changes. It also keeps the topology that Sentinel
//! and Cluster clients are told.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use torc_core::protocol::client_registry::{Topology, Update};
use torc_frontends::resp::{Discovery, RedisNode};
use torc_host::config::RESP_PORT;

use crate::shell::engine::Engine;
use crate::shell::shared::SharedState;

/// Changes are batched for this long per member that must receive them. Most short connections are over by then.
const GATHER_TIME: Duration = Duration::from_millis(1);

/// Hands this node's changes to the core, for ever.
pub async fn tell_peers(engine: &RefCell<Engine>, shared: &SharedState) {
    let registry = &shared.clients.channels.roster;
    loop {
        let changes = std::future::poll_fn(|context| registry.poll_changes(context)).await;
        engine.borrow_mut().change_subscriptions(changes);
        tokio::time::sleep(GATHER_TIME * shared.ring().members().len() as u32).await;
    }
}

/// What the engine remembers of the core's reports about other nodes' clients and about the topology.
#[derive(Debug, Default)]
pub struct RemoteClients {
    /// The node that Sentinel clients were last given as the primary. A change is announced against it.
    named: Option<RedisNode>,
    /// Updates that were truncated for lack of memory.
    cut_updates: u64,
}

impl RemoteClients {
    /// Gives the new topology to clients that ask or have subscribed.
    pub fn on_topology(&mut self, topology: &Topology, shared: &SharedState) {
        let mut discovery = Discovery::clone(&shared.discovery());
        discovery.follow(topology, shared.ring().cluster().id(), RESP_PORT);
        let discovery = Arc::new(discovery);
        shared.set_discovery(Arc::clone(&discovery));
        if let Some(primary) = discovery.primary()
            && let Some(before) = self.named.replace(primary.clone())
        {
            discovery.announce(&before, &shared.clients.channels);
        }
    }

    /// Applies a peer's update to the subscription registry.
    pub fn on_update(&mut self, update: Update, shared: &SharedState) {
        if shared.clients.channels.roster.on_update(update) {
            return;
        }
        self.cut_updates += 1;
        if self.cut_updates.is_power_of_two() {
            tracing::warn!(
                so_far = self.cut_updates,
                "PUBLISH, PUBSUB and CLIENT LIST count too few: the other nodes have more subscriptions than this one \
                 has memory for; raise memory_max, or use fewer channels and patterns"
            );
        }
    }
}
