//! A shard is a thread that serves some of the node's client connections. This is the state that those connections
//! share, and their route to the core, which runs on the first shard's thread ("the node's thread"). A *turn* is one
//! run of a task between two waits, and the *ring* is the cluster's current state.

pub mod channel;
pub mod etcd_hub;
pub mod watch_hub;
mod watch_openings;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tokio::sync::watch;
use torc_core::access::{Keyring, Rights};
use torc_core::base::id::BucketId;
use torc_core::base::random::Random;
use torc_core::base::time::Now;
use torc_core::cluster::ring::Ring;
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_frontends::http::{Code, HttpReply, NodeRequest, Problem};
use torc_frontends::resp::ServerFacts;
use torc_host::config::RESP_PORT;

use crate::shell::clients::{Client, ROUND, Turns, timeouts};
use crate::shell::engine::waiters::Waiter;
use crate::shell::node_api;
use crate::shell::security::audit;
use crate::shell::shared::SharedState;
use crate::shell::state::Shell;
use crate::shell::system::process;
use channel::ShardEnd;
use etcd_hub::EtcdHub;
use watch_hub::Hubs;

/// How long a node that ceases to serve waits for a busy client's last command.
const LAST_COMMAND_TIME: Duration = Duration::from_millis(500);

/// How a shard reaches the core.
pub enum CoreRoute {
    /// The core runs on this thread.
    Local(Rc<Shell>),
    /// The core runs on another thread, behind a channel.
    Remote(Rc<ShardEnd>),
}

/// A thread's share of a node's clients.
pub struct Shard {
    /// What all threads of the node share.
    pub shared: Arc<SharedState>,
    /// The shard's pipelines that wait for their turn.
    pub pipelines: Turns,
    /// The shard's pub/sub subscribers that wait for their turn to write. Lagging ones wait in `Clients::behind`
    /// instead.
    pub deliveries: Turns,
    /// The readers of change feeds that the shard's watchers share.
    pub hubs: Hubs,
    /// The watch streams of etcd's API, by bucket.
    pub etcd_hubs: RefCell<BTreeMap<BucketId, Rc<EtcdHub>>>,
    /// The shard's index. Shard 0 runs on the node's thread.
    pub number: usize,
    route: CoreRoute,
    /// The last ring that the shard saw, and the subscription to the next.
    ring: RefCell<(Arc<Ring>, watch::Receiver<Arc<Ring>>)>,
    keyrings: RefCell<watch::Receiver<Arc<Keyring>>>,
    random: RefCell<Random>,
    /// The shard's connections, by client id.
    clients: RefCell<BTreeMap<u64, Rc<Client>>>,
}

impl Shard {
    pub fn new(shared: Arc<SharedState>, number: usize, route: CoreRoute, seed: u64) -> Self {
        let rings = shared.rings();
        Self {
            ring: RefCell::new((shared.ring(), rings)),
            keyrings: RefCell::new(shared.security.keyrings()),
            shared,
            pipelines: Turns::default(),
            deliveries: Turns::default(),
            hubs: Hubs::default(),
            etcd_hubs: RefCell::default(),
            number,
            route,
            random: RefCell::new(Random::new(seed)),
            clients: RefCell::default(),
        }
    }

    /// Reads the clocks: at the start of every turn.
    pub fn begin_turn(&self) -> Now {
        match &self.route {
            CoreRoute::Local(shell) => shell.engine.borrow_mut().begin_turn(),
            CoreRoute::Remote(end) => end.begin_turn(),
        }
        self.now()
    }

    /// The clocks of this turn.
    pub fn now(&self) -> Now {
        match &self.route {
            CoreRoute::Local(shell) => shell.engine.borrow().now(),
            CoreRoute::Remote(end) => end.now(),
        }
    }

    /// The ring that the node acts on. This takes a lock only if the ring has changed.
    pub fn ring(&self) -> Arc<Ring> {
        let (ring, rings) = &mut *self.ring.borrow_mut();
        if rings.has_changed().unwrap_or(false) {
            *ring = Arc::clone(&rings.borrow_and_update());
        }
        Arc::clone(ring)
    }

    /// 64 random bits.
    pub fn random(&self) -> u64 {
        self.random.borrow_mut().next_u64()
    }

    /// Starts a client's command. The answer goes to `waiter`, perhaps before this returns.
    pub fn request(&self, command: Command, waiter: Waiter) {
        match &self.route {
            CoreRoute::Local(shell) => shell.engine.borrow_mut().request(command, waiter),
            CoreRoute::Remote(end) => end.request(command, waiter),
        }
    }

    /// Ends the wait of the client's blocking command, if it has one. The outcome comes soon.
    pub fn abandon(&self, client: &Client) {
        let Some(number) = client.blocked.take() else { return };
        match &self.route {
            CoreRoute::Local(shell) => shell.engine.borrow_mut().abandon(number),
            CoreRoute::Remote(end) => end.abandon(number),
        }
    }

    /// Passes a message to the other nodes. False if the queue is full.
    pub fn publish(&self, channel: Bytes, message: Bytes) -> bool {
        match &self.route {
            CoreRoute::Local(shell) => {
                shell.engine.borrow_mut().publish(channel, message);
                true
            }
            CoreRoute::Remote(end) => end.publish(channel, message),
        }
    }

    /// Answers a read at once from memory, which only the node's thread can do. `None`: the read must be a
    /// [`Self::request`].
    pub fn answer_now(&self, command: &Command) -> Option<Outcome> {
        match &self.route {
            CoreRoute::Local(shell) => shell.engine.borrow_mut().answer_now(command),
            CoreRoute::Remote(_) => None,
        }
    }

    /// Passes a string value that is in memory to `show` without copying it, which only the node's thread can do. False
    /// if the read must be a [`Self::request`].
    pub fn show_now(
        &self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&[u8]>),
    ) -> bool {
        match &self.route {
            CoreRoute::Local(shell) => shell.engine.borrow_mut().show_now(bucket, key, options, show),
            CoreRoute::Remote(_) => false,
        }
    }

    /// Prefetches keys that the next commands will probably name. That helps only on the thread that holds the records.
    pub fn look_ahead(&self, bucket: BucketId, keys: &mut dyn Iterator<Item = &[u8]>) {
        if let CoreRoute::Local(shell) = &self.route {
            let engine = shell.engine.borrow();
            engine.node().look_ahead(bucket, keys, engine.store());
        }
    }

    /// Answers an admin or status request.
    pub async fn document(&self, request: NodeRequest, method: &Method, rights: &Rights) -> HttpReply {
        match &self.route {
            CoreRoute::Local(shell) => node_api::answer(shell, request, method, rights).await,
            CoreRoute::Remote(end) => {
                let gone = || Problem::new(Code::Unavailable, "the node is stopping").reply();
                end.document(request, method.clone(), rights.clone())
                    .await
                    .unwrap_or_else(gone)
            }
        }
    }

    /// What INFO, CONFIG GET and CLIENT LIST say.
    pub fn facts(&self) -> ServerFacts {
        if let CoreRoute::Local(shell) = &self.route {
            shell.publish();
            shell.publish_store();
        }
        published_facts(&self.shared)
    }

    /// Registers a new connection. If the node has ceased to serve, the connection is told to end at once.
    pub fn add(&self, id: u64, address: SocketAddr) -> Rc<Client> {
        let client = Rc::new(Client::new(
            Arc::clone(&self.shared.clients),
            address,
            self.shared.clock.now().time,
        ));
        if !self.shared.is_serving() {
            client.end();
        }
        self.clients.borrow_mut().insert(id, Rc::clone(&client));
        client
    }

    pub fn remove(&self, id: u64) {
        if let Some(client) = self.clients.borrow_mut().remove(&id) {
            self.shared
                .clients
                .count_requests(id, &client, self.shared.clock.now().time);
        }
    }

    /// Counts the requests of connections, and ends those that take too long, for ever.
    pub async fn watch(self: Rc<Self>) {
        loop {
            tokio::time::sleep(ROUND).await;
            let clients = &self.shared.clients;
            let is_short = clients.memory_budget.is_short();
            let now = self.shared.clock.now().time;
            for (&id, client) in &*self.clients.borrow() {
                clients.count_requests(id, client, now);
                if let Some(state) = client.pass_round(clients, is_short) {
                    tracing::debug!(client = id, state = state.name(), "a client's connection took too long");
                }
            }
        }
    }

    /// Gives connections the grants that their users have gained, and closes those whose key or grant is revoked. Each
    /// turn of a Redis connection begins with this, so once a node has confirmed a change, no command runs under the
    /// old grants.
    pub fn follow_keys(&self) {
        let mut keyrings = self.keyrings.borrow_mut();
        if !keyrings.has_changed().unwrap_or(false) {
            return;
        }
        let keyring = Arc::clone(&keyrings.borrow_and_update());
        for client in self.clients.borrow().values() {
            let before = client.caller.identity();
            if let Err(revoked) = client.caller.follow(&keyring) {
                let why = "its key or one of its grants is revoked";
                audit::write(&revoked, client.address(), "close the connection", why);
                client.cut();
            } else if client.caller.identity().rights != before.rights {
                client.has_new_grants.set(true);
                client.wake();
            }
        }
    }

    /// Calls [`Self::follow_keys`] at each change of the keys, for the sake of connections that are idle or listening.
    pub async fn keep_following_keys(self: Rc<Self>) {
        let mut changes = self.shared.security.keyrings();
        while changes.changed().await.is_ok() {
            self.follow_keys();
        }
    }

    /// Wakes the connections that block whenever buckets or databases change, so that they follow their database.
    pub async fn keep_following_databases(self: Rc<Self>) {
        let mut rings = self.shared.rings();
        let mut known = Arc::clone(self.ring().catalog());
        while rings.changed().await.is_ok() {
            let ring = self.ring();
            if !Arc::ptr_eq(&known, ring.catalog()) {
                known = Arc::clone(ring.catalog());
                let clients = self.clients.borrow();
                let blocked = clients.values().filter(|client| client.blocked.get().is_some());
                blocked.for_each(|client| client.wake());
            }
        }
    }

    /// Ends all connections whenever the node ceases to serve.
    pub async fn stop(self: Rc<Self>) {
        let mut stages = self.shared.stages();
        while stages.changed().await.is_ok() {
            if !self.shared.is_serving() {
                let clients = Vec::from_iter(self.clients.borrow().values().map(Rc::downgrade));
                let open = || clients.iter().filter_map(Weak::upgrade);
                open().for_each(|client| client.send_away());
                tokio::time::sleep(LAST_COMMAND_TIME).await;
                open().for_each(|client| client.end());
            }
        }
    }
}

/// What the node says about itself, with the counters as its thread has last published them.
pub fn published_facts(shared: &SharedState) -> ServerFacts {
    ServerFacts {
        version: env!("CARGO_PKG_VERSION").into(),
        node: shared.config.name.clone(),
        process_id: std::process::id(),
        host: shared.config.host.clone(),
        idle_seconds_max: shared.config.limits.redis_idle_seconds_max(),
        keepalive_seconds: timeouts::KEEPALIVE_TIME.as_secs(),
        port: shared.config.base_port + RESP_PORT,
        uptime_seconds: shared.started.elapsed().as_secs(),
        run_id: shared.clients.run_id.clone(),
        used_memory_bytes: process::resident_bytes(),
        peak_memory_bytes: process::peak_resident_bytes(),
        connections_max: shared.clients.max(),
        memory_bytes_max: shared.config.memory_max.0,
        expired_keys: shared.expired_keys.load(Ordering::Relaxed),
        evicted_keys: shared.evicted_keys.load(Ordering::Relaxed),
        connections: shared.clients.accepted(),
        clients: shared.clients.redis(),
        blocked_clients: shared.clients.blocked.load(Ordering::Relaxed),
        disk_bytes: shared.disk_bytes.load(Ordering::Relaxed),
    }
}
