//! Client presence: passes this node's subscriptions and connections to the core, and what the core learns about the
//! other nodes' to all shards.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use torc_core::protocol::presence::{Topology, Update};
use torc_frontends::resp::{Discovery, RedisNode};
use torc_host::config::RESP_PORT;

use crate::shell::engine::Engine;
use crate::shell::shared::Common;

/// Changes are batched for this long per member that must receive them. Most short connections are over by then.
const GATHER_TIME: Duration = Duration::from_millis(1);

/// Hands this node's changes to the core, for ever.
pub async fn tell_peers(engine: &RefCell<Engine>, common: &Common) {
    let roster = &common.clients.channels.roster;
    loop {
        let changes = std::future::poll_fn(|context| roster.poll_changes(context)).await;
        engine.borrow_mut().change_presence(changes);
        tokio::time::sleep(GATHER_TIME * common.ring().members().len() as u32).await;
    }
}

/// What the engine remembers between the core's effects.
#[derive(Debug, Default)]
pub struct Follower {
    /// The last known primary.
    named: Option<RedisNode>,
    /// Updates that were truncated for lack of memory.
    cut_updates: u64,
}

impl Follower {
    /// Gives the new topology to clients that ask or have subscribed.
    pub fn on_topology(&mut self, topology: &Topology, common: &Common) {
        let mut discovery = Discovery::clone(&common.discovery());
        discovery.follow(topology, common.ring().cluster().id(), RESP_PORT);
        let discovery = Arc::new(discovery);
        common.set_discovery(Arc::clone(&discovery));
        if let Some(primary) = discovery.primary()
            && let Some(before) = self.named.replace(primary.clone())
        {
            discovery.announce(&before, &common.clients.channels);
        }
    }

    /// Applies a peer's update to the counts.
    pub fn on_update(&mut self, update: Update, common: &Common) {
        if common.clients.channels.roster.on_update(update) {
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
