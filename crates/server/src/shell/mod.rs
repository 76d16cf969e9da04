//! The shell: the IO around a node's core. The node's thread owns the peer sockets and drives the core; the store has
//! threads of its own. Clients are served by the node's thread or by shards on their own threads. A socket's owner
//! decodes all that has arrived and writes all of a turn's replies with one call. The core is stepped once per input.

mod admin;
mod allocator;
mod budget;
mod common;
mod engine;
mod health;
#[cfg(target_os = "linux")]
mod huge_pages;
mod metrics;
mod neighbours;
mod net;
mod peers;
mod ports;
mod queues;
mod security;
mod stop;
mod stream;
mod systemd;

use std::cell::RefCell;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::shell::engine::clock::Clock;
use crate::shell::engine::completions::Completions;
use crate::shell::net::shards::Shards;
use crate::shell::peers::links::Links;
use crate::shell::peers::membership::Membership;
use crate::shell::peers::relay::Relays;
use crate::shell::ports::Ports;
use crate::shell::security::Security;
use anyhow::Context;
use common::{Common, StartFacts};
use engine::Engine;
use tokio::runtime::LocalRuntime;
use tokio::signal::unix::{SignalKind, signal};
use torc_core::base::random::Random;
use torc_core::base::time::Time;
use torc_core::cluster::ring::Ring;
use torc_core::consistent;
use torc_core::metadata;
use torc_core::node::Node;
use torc_core::protocol::effect::Outbox;
use torc_frontends::http::FaultSet;
use torc_store::{OpenError, Opened, Store};

use crate::config::{Config, HTTP_PORT, RESP_PORT, why_not_opened};
use crate::logging::Log;
use crate::serve::Rebuild;

pub use crate::shell::net::http::respond;
pub use crate::shell::peers::membership::Departure;
pub use crate::shell::security::{Files, PeerTrust, exposures};

/// Inputs that a task of the node's thread hands to the core before other tasks have their turn: a few milliseconds'
/// work.
const TURN_INPUTS_MAX: usize = 256;

/// How often a node that has never been ready checks whether it is.
const READY_LOOK_EVERY: Duration = Duration::from_millis(100);

/// How long a peer's refusal is remembered, in milliseconds: longer than the pause between two dials.
const TURNED_AWAY_MS: u64 = 10_000;

/// Everything that the tasks of the node's thread share.
struct Shell {
    common: Arc<Common>,
    engine: RefCell<Engine>,
    faults: RefCell<FaultSet>,
    health: RefCell<health::Health>,
    history: RefCell<metrics::history::History>,
    scaling: RefCell<crate::shell::admin::scaling::Scaling>,
    /// If the node was alone at its start, and `join` names others.
    join_warning: Option<String>,
    /// When a peer last refused this node's handshake, and its reason.
    turned_away: RefCell<Option<(Time, String)>>,
    relays: Relays,
}

impl Shell {
    /// The reason given by a peer that has refused this node's handshake in the last seconds.
    fn why_turned_away(&self) -> Option<String> {
        let (at, why) = self.turned_away.borrow().clone()?;
        (at.ms_until(self.common.clock.time()) < TURNED_AWAY_MS).then_some(why)
    }

    /// Publishes to all threads the facts that any of them may be asked for.
    fn publish(&self) {
        let engine = self.engine.borrow();
        let stats = engine.node().stats();
        self.common.expired_keys.store(stats.expired_keys, Ordering::Relaxed);
        self.common.evicted_keys.store(stats.evicted_keys, Ordering::Relaxed);
    }

    /// The same for the store, whose size takes a disk access to find.
    fn publish_store(&self) {
        let bytes = self.engine.borrow().store().stats().disk_bytes;
        self.common.disk_bytes.store(bytes, Ordering::Relaxed);
    }
}

/// Runs a node until it is told to stop: by SIGTERM or SIGINT, or by the end of its standard input if it is to end with
/// the process that started it.
///
/// # Errors
/// Why it can't start, in one line that says what to do.
pub fn serve(config: Config, log: Log, ends_with_parent: bool, rebuild: Option<Rebuild>) -> anyhow::Result<ExitCode> {
    let runtime = LocalRuntime::new().context("cannot start the runtime")?;
    runtime.block_on(run(config, log, ends_with_parent, rebuild))
}

async fn run(config: Config, log: Log, ends_with_parent: bool, rebuild: Option<Rebuild>) -> anyhow::Result<ExitCode> {
    let mut stop = stop::Stop::listen(ends_with_parent)?;
    crate::shell::net::clients::raise_files_limit();
    allocator::tune(config.memory_max.0);
    tokio::task::spawn_local(log.reopen_at(signal(SignalKind::hangup())?));
    let security = Security::start(&config)?;
    // Bind first: a port that is in use must not cost an actor epoch.
    let mut ports = Ports::bind(&config)?;
    let completions = Arc::new(Completions::default());
    let mut opened = open(&config, &completions, rebuild)?;
    security::hide_store(&config);
    ports.clients.open_admin_socket(&config)?;
    systemd::started();
    if let Some((id, cluster)) = metadata::known(&opened.boot) {
        if let Some(departure) = crate::shell::peers::membership::resume(&config, id, &cluster)? {
            return departure.tell(&config);
        }
    } else {
        admin::scaling::start_founders(&config);
        match crate::shell::peers::membership::enter(&config, &security, &ports, opened, &completions, &mut stop)
            .await?
        {
            Some(entered) => opened = entered,
            None => return Ok(ExitCode::SUCCESS),
        }
    }
    let shell = assemble(config, security, opened, &ports)?;
    tokio::task::spawn_local(completions.deliver(Rc::clone(&shell)));
    serve_until_stopped(&shell, ports, stop).await
}

/// Builds the core from a store that knows its cluster, and everything that drives it.
fn assemble(
    config: Config,
    security: Arc<Security>,
    Opened { store, boot }: Opened,
    ports: &Ports,
) -> anyhow::Result<Rc<Shell>> {
    let clock = Clock::new(config.clock.offset_ms);
    let mut out = Outbox::new();
    let redis = torc_redis::Redis {
        interpreter: Some(Rc::new(torc_scripts::Lua::default())),
    };
    let languages = torc_txn::Languages::from(redis).with(torc_dynamodb::DynamoDb);
    let mut node = Node::new(seed(), boot, languages, clock.now(), &mut out);
    let ring = Arc::clone(node.ring());
    node.set_admission(config.admission());
    node.set_group_bytes_max(config.group_bytes_max.0);
    node.set_group_budget(torc_core::consistent::Budget::of(config.memory_max.0));
    tracing::info!(
        node = config.name,
        incarnation = node.incarnation(),
        dir = %config.dir.display(),
        "the node starts"
    );
    warn_about_copies(&ring);
    if let Some(warning) = config.redis_warning(ring.catalog()) {
        tracing::warn!("{warning}");
    }
    let join_warning = (ring.members().len() == 1).then(|| config.join_warning()).flatten();
    if let Some(warning) = &join_warning {
        tracing::warn!("{warning}");
    }
    if config.secret.is_empty() && ring.cluster().access().is_none_or(|access| access.secret().is_none()) {
        tracing::info!(
            "`secret` is not set: clients can make their own contexts, which are judged by their bounds alone"
        );
    }
    let links = Links::new(config.limits.peer_queue_bytes_max.0 as usize, seed());
    let facts = StartFacts {
        connections_max: crate::shell::net::clients::connections_max(&config, ring.members().len(), None)?,
        is_local: ports.clients.are_local(),
    };
    let common = Arc::new(Common::new(node.id(), config, security, ring, clock, facts));
    let engine = Engine::new(node, store, links, &common, out);
    Ok(Rc::new(Shell {
        common,
        engine: RefCell::new(engine),
        faults: RefCell::default(),
        health: RefCell::default(),
        history: RefCell::default(),
        scaling: RefCell::default(),
        join_warning,
        turned_away: RefCell::default(),
        relays: Relays::new(seed()),
    }))
}

async fn serve_until_stopped(shell: &Rc<Shell>, ports: Ports, mut stop: stop::Stop) -> anyhow::Result<ExitCode> {
    let Ports { peers, mut clients } = ports;
    let config = &shell.common.config;
    let [dynamodb, memcached] = clients.open_later_ports(shell);
    let shards = Rc::new(Shards::start(shell, Random::new(seed()))?);
    tokio::task::spawn_local(Rc::clone(&shell.engine.borrow().published).go_on());
    tokio::task::spawn_local(crate::shell::net::presence::tell_peers(Rc::clone(shell)));
    tokio::task::spawn_local(crate::shell::engine::bursts::end_each(Rc::clone(shell)));
    #[cfg(target_os = "linux")]
    tokio::task::spawn_local(huge_pages::avoid_during_moves(shell.common.rings()));
    tokio::task::spawn_local(metrics::history::record(Rc::clone(shell)));
    crate::shell::admin::start(shell);
    health::start(shell);
    let membership = Membership::start(shell, peers);
    let accepting = tokio::task::spawn_local(crate::shell::net::listeners::accept_clients(
        Rc::clone(shell),
        Rc::clone(&shards),
        clients,
    ));
    tracing::info!(
        http = config.address(HTTP_PORT),
        redis = config.address(RESP_PORT),
        dynamodb,
        memcached,
        shards = config.shards(),
        "the node serves"
    );
    tokio::task::spawn_local(log_when_ready(Rc::clone(shell)));
    tokio::task::spawn_local(systemd::show_readiness(Rc::clone(shell)));
    let (reason, time_max) = tokio::select! {
        asked = stop.asked() => asked,
        () = membership.ended() => ("it is no member any more", stop::DRAIN_TIME_MAX),
    };
    tracing::info!(reason, "the node stops");
    systemd::stopping();
    let began = Instant::now();
    stop::send_clients_away(shell, time_max).await;
    accepting.abort();
    stop::drain(shell, &shards, time_max.saturating_sub(began.elapsed())).await;
    let code = stop::finish(shell, &shards);
    membership
        .departure()
        .map_or(Ok(code), |departure| departure.tell(config))
}

/// Logs once that the node is ready, which is later than when it begins to serve.
async fn log_when_ready(shell: Rc<Shell>) {
    while crate::shell::admin::status::readiness(&shell).is_err() {
        tokio::time::sleep(READY_LOOK_EVERY).await;
    }
    tracing::info!("the node is ready");
}

fn open(config: &Config, completions: &Arc<Completions>, rebuild: Option<Rebuild>) -> anyhow::Result<Opened> {
    let options = config.store_options();
    let open = || {
        let opened = Store::open(options.clone(), Arc::<Completions>::clone(completions))?;
        if consistent::can_read(&opened.boot.logs) {
            return Ok(opened);
        }
        let what =
            "this release can't read the log of a consistent bucket; if another release wrote it, start that one";
        Err(OpenError::Damaged(config.dir.clone(), what.into()))
    };
    let why = match (open(), rebuild) {
        (Ok(opened), Some(Rebuild::Always)) if !opened.boot.is_rebuilding() => {
            drop(opened);
            "as --rebuild=always asks for".to_owned()
        }
        (Ok(opened), Some(Rebuild::Salvage)) => {
            crate::shell::admin::salvage::run(&config.dir, opened)?;
            return Ok(open()?);
        }
        (Err(error), Some(Rebuild::Salvage)) => anyhow::bail!("nothing can be salvaged: {}", why_not_opened(&error)),
        (Ok(opened), asked) => {
            if asked.is_some() {
                tracing::warn!("--rebuild changes nothing: the data can be opened, or are being rebuilt already");
            }
            return Ok(opened);
        }
        (Err(error), Some(_)) if error.is_damage() => error.to_string(),
        (Err(error), _) => anyhow::bail!("{}", why_not_opened(&error)),
    };
    if !crate::shell::peers::membership::knows_others(config) {
        anyhow::bail!(
            "{why}; but there is no other node to rebuild from: restore {} from a copy",
            config.dir.display()
        );
    }
    let aside = torc_store::set_aside(&config.dir)?;
    tracing::warn!(
        why,
        aside = %aside.display(),
        "the data are set aside; this node's copies are rebuilt from the other nodes"
    );
    open().with_context(|| format!("cannot open {}", config.dir.display()))
}

/// Warns if there are fewer nodes than replicas: there is then only one replica per node, which surprises people.
fn warn_about_copies(ring: &Ring) {
    if ring.members().len() == 1 {
        return tracing::info!("this node is alone, so each record has one copy until others join");
    }
    for bucket in ring.catalog().iter() {
        let copies = ring.copies(bucket.id);
        if copies < bucket.n {
            tracing::warn!(
                bucket = %bucket.name,
                wanted = bucket.n,
                copies,
                "fewer nodes than copies: each record has as many copies as there are nodes"
            );
        }
    }
}

/// A number unique to this boot: it seeds ids, actor epochs and back-offs.
fn seed() -> u64 {
    let mut bytes = [0_u8; 8];
    getrandom::fill(&mut bytes).map_or_else(
        |_| {
            u64::from(std::process::id())
                ^ std::time::SystemTime::UNIX_EPOCH
                    .elapsed()
                    .map_or(0, |since| since.as_nanos() as u64)
        },
        |_| u64::from_le_bytes(bytes),
    )
}
