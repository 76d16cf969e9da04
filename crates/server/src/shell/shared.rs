//! State shared by all threads of a node. It is immutable except for the ring (the cluster's current state), the
//! topology that Redis clients are told, findings, counters, the peers' time, the client list and the shutdown stage.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use tokio::sync::watch;
use torc_core::base::id::NodeId;
use torc_core::base::time::{Now, Time, Wall};
use torc_core::cluster::ring::Ring;
use torc_core::model::seal::Seals;
use torc_frontends::findings::Published;
use torc_frontends::requests::RequestCounts;
use torc_frontends::resp::{Discovery, HashCursors, KeyCounts};
use torc_host::config::Config;

use crate::shell::clients::Clients;
use crate::shell::measures::dynamodb::DynamoDbMeasures;
use crate::shell::measures::etcd::EtcdMeasures;
use crate::shell::measures::slow_requests::SlowRequests;
use crate::shell::security::Security;
use crate::shell::system::clock::Clock;

/// The stage of a node's shutdown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Stage {
    Serving,
    /// The node is about to leave its cluster, and sends clients away. It serves again if it stays a member.
    Closed,
    /// Clients are sent away: pending requests are answered, then their connections are closed.
    Draining,
    /// The shards' threads end.
    Over,
}

/// Facts about the system, read at startup.
#[derive(Clone, Copy, Debug)]
pub struct StartFacts {
    /// The number of client connections that the open-file limit allows.
    pub connections_max: usize,
    /// Nobody but this machine can reach the node.
    pub is_local: bool,
}

#[derive(Debug)]
pub struct SharedState {
    pub id: NodeId,
    /// The configuration as it was read at start-up.
    pub config: Config,
    /// The keys that sign the contexts (version vectors) and cursors given to clients, so that forged ones are noticed.
    pub seals: Seals,
    pub security: Arc<Security>,
    pub clock: Clock,
    /// The client connections of all shards.
    pub clients: Arc<Clients>,
    /// The cursors that HSCAN has returned.
    pub hash_cursors: HashCursors,
    /// The key counts that INFO has reported.
    pub key_counts: KeyCounts,
    pub dynamodb: DynamoDbMeasures,
    pub etcd: EtcdMeasures,
    pub slow: SlowRequests,
    /// The node's host names, if only its own machine can reach it. HTTP requests for other hosts are then refused.
    pub local_names: Option<Vec<String>>,
    /// When the process began to serve.
    pub started: Instant,
    /// Keys that the node has deleted as a leader, as last published by its thread.
    pub expired_keys: AtomicU64,
    pub evicted_keys: AtomicU64,
    /// Bytes on disk, as last published by the node's thread.
    pub disk_bytes: AtomicU64,
    /// Bytes of messages that shards have published, and the node's thread has yet to take.
    pub published_bytes: AtomicUsize,
    /// 0 while this node's wall clock agrees with its peers'. Otherwise what their clocks showed, in Unix milliseconds,
    /// when this node's monotonic clock began (`Time(0)`): times to live are then counted by their time.
    peers_wall_at_start: AtomicU64,
    ring: watch::Sender<Arc<Ring>>,
    discovery: watch::Sender<Arc<Discovery>>,
    full_peers: watch::Sender<Vec<NodeId>>,
    stage: watch::Sender<Stage>,
}

impl SharedState {
    pub fn new(
        id: NodeId,
        config: Config,
        security: Arc<Security>,
        ring: Arc<Ring>,
        clock: Clock,
        facts: StartFacts,
    ) -> Self {
        let shards = usize::from(config.shards());
        security.follow(ring.cluster().access());
        let clients = Clients::new(facts.connections_max, shards, &config.limits).of_node(id);
        let slow_us = config.slow_ms.saturating_mul(1_000).cast_signed();
        clients
            .resp
            .statistics
            .set_slow_us(if slow_us == 0 { -1 } else { slow_us });
        Self {
            id,
            seals: config.seals_in(ring.cluster()),
            security,
            clients: Arc::new(clients),
            discovery: watch::Sender::new(Arc::new(
                Discovery::new(
                    config.sentinel_names(),
                    config.redis_cluster,
                    config.redis_cluster_stale_reads,
                )
                .announcing_leaders(config.redis_cluster_leaders),
            )),
            key_counts: KeyCounts::default(),
            dynamodb: DynamoDbMeasures::default(),
            etcd: EtcdMeasures::default(),
            slow: SlowRequests::default(),
            hash_cursors: HashCursors::default(),
            local_names: facts.is_local.then(|| {
                let mut names = vec![config.host.clone()];
                names.extend(config.http_hosts.clone());
                if config.is_secured() {
                    names.extend(config.host_names());
                }
                names
            }),
            config,
            ring: watch::Sender::new(ring),
            clock,
            started: Instant::now(),
            expired_keys: AtomicU64::new(0),
            evicted_keys: AtomicU64::new(0),
            disk_bytes: AtomicU64::new(0),
            published_bytes: AtomicUsize::new(0),
            peers_wall_at_start: AtomicU64::new(0),
            full_peers: watch::Sender::new(Vec::new()),
            stage: watch::Sender::new(Stage::Serving),
        }
    }

    /// The counts of all protocols' requests, by the outcome that their clients saw.
    pub fn requests(&self) -> &RequestCounts {
        &self.clients.resp.requests
    }

    /// The current wall-clock time, from which clients' times to live are counted: by this node's clock, or by its
    /// peers' if the two are far apart.
    pub fn agreed_wall(&self, now: Now) -> Wall {
        match self.peers_wall_at_start.load(Ordering::Relaxed) {
            0 => now.wall,
            start_ms => Wall(start_ms + Time(0).ms_until(now.time)),
        }
    }

    /// Publishes to all threads whether times to live follow the peers' clock; `None` if this node's own is used.
    pub fn set_peers_wall_at_start(&self, wall: Option<Wall>) {
        let ms = wall.map_or(0, |wall| wall.0);
        // It seldom changes, and each write would take it out of the other processors' caches.
        if self.peers_wall_at_start.load(Ordering::Relaxed) != ms {
            self.peers_wall_at_start.store(ms, Ordering::Relaxed);
        }
    }

    /// The ring that the node acts on. This takes a lock, so clients' commands use the copy that their thread keeps
    /// (`Shard::ring`).
    pub fn ring(&self) -> Arc<Ring> {
        Arc::clone(&self.ring.borrow())
    }

    /// Subscribes to later rings.
    pub fn rings(&self) -> watch::Receiver<Arc<Ring>> {
        self.ring.subscribe()
    }

    pub fn set_ring(&self, ring: Arc<Ring>) {
        self.security.follow(ring.cluster().access());
        self.ring.send_replace(ring);
    }

    /// What Sentinel and Cluster clients are told.
    pub fn discovery(&self) -> Arc<Discovery> {
        Arc::clone(&self.discovery.borrow())
    }

    pub fn set_discovery(&self, discovery: Arc<Discovery>) {
        self.discovery.send_replace(discovery);
    }

    /// The node's findings, as last published by its thread.
    pub fn findings(&self) -> Arc<Published> {
        self.clients.resp.findings()
    }

    /// True if the node is ready, as `TORC.READY` says it.
    pub fn is_ready(&self) -> bool {
        self.discovery().waits_for().is_none()
    }

    /// The other members in reach that refuse values for lack of space.
    pub fn full_peers(&self) -> Vec<NodeId> {
        self.full_peers.borrow().clone()
    }

    pub fn set_full_peers(&self, peers: Vec<NodeId>) {
        self.full_peers.send_replace(peers);
    }

    /// Advances the shutdown, or goes back to serving.
    pub fn enter(&self, stage: Stage) {
        self.stage.send_replace(stage);
    }

    /// Subscribes to later stages.
    pub fn stages(&self) -> watch::Receiver<Stage> {
        self.stage.subscribe()
    }

    /// True if clients may stay connected.
    pub fn is_serving(&self) -> bool {
        *self.stage.borrow() == Stage::Serving
    }

    /// Waits until the shutdown has reached this stage.
    pub async fn reached(&self, stage: Stage) {
        let mut stages = self.stages();
        // The wait can't fail: the sender is part of `self`.
        drop(stages.wait_for(|&reached| reached >= stage).await);
    }

    /// True if nothing more is to be read from clients.
    pub fn is_draining(&self) -> bool {
        *self.stage.borrow() >= Stage::Draining
    }
}
