//! The state that the tasks of the node's thread, the one that runs the core, share. What other threads see too is in
//! `shared.rs`.

mod autoscaler;
pub mod health;
pub mod relays;

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::oneshot;
use torc_core::base::time::Time;
use torc_core::model::command::Command;
use torc_core::model::outcome::Outcome;
use torc_frontends::http::FaultSet;

use crate::shell::engine::Engine;
use crate::shell::engine::waiters::Waiter;
use crate::shell::measures::history;
use crate::shell::shared::SharedState;
use relays::Relays;

/// How long a peer's refusal is remembered, in milliseconds: longer than the pause between two dials.
const TURNED_AWAY_MS: u64 = 10_000;

/// Everything that the tasks of the node's thread share.
pub struct Shell {
    pub shared: Arc<SharedState>,
    /// The core with its store and its connections to peers.
    pub engine: RefCell<Engine>,
    /// The faults that a test has injected.
    pub faults: RefCell<FaultSet>,
    pub health: RefCell<health::Health>,
    /// The recent request counts, second by second.
    pub history: RefCell<history::History>,
    pub scaling: RefCell<autoscaler::Scaling>,
    /// The warning that `join` is ignored, if it names other nodes and this one was alone at its start.
    pub join_warning: Option<String>,
    /// When a peer last refused this node's handshake, and its reason.
    pub turned_away: RefCell<Option<(Time, String)>>,
    /// The requests that this node has passed on to other nodes, and whose answers it awaits.
    pub relays: Relays,
}

impl Shell {
    /// Runs a command of the node's own; `None` if the node stops first.
    pub async fn request(&self, command: Command) -> Option<Outcome> {
        let (sender, outcome) = oneshot::channel();
        self.engine.borrow_mut().begin_turn();
        self.engine.borrow_mut().request(command, Waiter::Task(sender));
        outcome.await.ok()
    }

    /// Remembers that a peer has just refused this node's handshake.
    pub fn record_turned_away(&self, why: String) {
        self.turned_away.replace(Some((self.shared.clock.time(), why)));
    }

    /// The reason given by a peer that has refused this node's handshake in the last seconds.
    pub fn why_turned_away(&self) -> Option<String> {
        let (at, why) = self.turned_away.borrow().clone()?;
        (at.ms_until(self.shared.clock.time()) < TURNED_AWAY_MS).then_some(why)
    }

    /// Publishes the counts of expired and evicted keys to all threads, for `INFO`.
    pub fn publish(&self) {
        let engine = self.engine.borrow();
        let stats = engine.node().stats();
        self.shared.expired_keys.store(stats.expired_keys, Ordering::Relaxed);
        self.shared.evicted_keys.store(stats.evicted_keys, Ordering::Relaxed);
    }

    /// Publishes the store's size to all threads. Finding it takes a disk access.
    pub fn publish_store(&self) {
        let bytes = self.engine.borrow().store().stats().disk_bytes;
        self.shared.disk_bytes.store(bytes, Ordering::Relaxed);
    }
}
