//! Start-up: opens the ports and the store, finds the node's cluster, builds the core and starts all tasks. It then
//! waits for the node's end, and runs the shutdown.

use std::cell::RefCell;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use tokio::runtime::LocalRuntime;
use tokio::signal::unix::{SignalKind, signal};
use torc_core::base::random::Random;
use torc_core::cluster::ring::Ring;
use torc_core::metadata;
use torc_core::node::Node;
use torc_core::protocol::effect::Outbox;
use torc_core::site::clocks::TimeService;
use torc_frontends::resp::RedisPrograms;
use torc_host::config::flags::ServeArgs;
use torc_host::config::{Config, HTTP_PORT, RESP_PORT};
use torc_store::Opened;

use crate::logging::Log;
use crate::shell::engine::completions::Completions;
use crate::shell::engine::{Engine, bursts, subscriptions};
use crate::shell::health;
use crate::shell::health::readiness;
use crate::shell::lifecycle::open_store;
use crate::shell::lifecycle::stop;
use crate::shell::links::Links;
use crate::shell::listeners::shard_threads::Shards;
use crate::shell::net::ports::Ports;
use crate::shell::peers::{self, JoinCheck, Membership};
use crate::shell::resp::scripts::Scripts;
use crate::shell::security::Security;
use crate::shell::shared::{SharedState, StartFacts};
use crate::shell::state::Shell;
use crate::shell::state::health::Health;
use crate::shell::state::relays::Relays;
use crate::shell::system::clock::Clock;
#[cfg(target_os = "linux")]
use crate::shell::system::huge_pages;
use crate::shell::system::random::seed;
use crate::shell::system::signals::{DRAIN_TIME_MAX, Stop, StopRequest};
use crate::shell::system::{allocator, systemd};
use crate::shell::{admin, autoscaler, backups, clients, listeners, metrics, node_api};

/// Runs a node until it is told to stop: by SIGTERM or SIGINT, or by the end of its standard input if it is to end with
/// the process that started it.
///
/// # Errors
/// Why it can't start, in one line that says what to do.
pub fn serve(config: Config, log: Log, args: &ServeArgs) -> anyhow::Result<ExitCode> {
    let runtime = LocalRuntime::new().context("cannot start the runtime")?;
    runtime.block_on(run(config, log, args))
}

async fn run(config: Config, log: Log, args: &ServeArgs) -> anyhow::Result<ExitCode> {
    let mut stop = Stop::listen(args.exit_with_parent)?;
    clients::raise_files_limit();
    allocator::tune(config.memory_max.0);
    tokio::task::spawn_local(log.reopen_at(signal(SignalKind::hangup())?));
    let security = Security::start(&config)?;
    peers::check_first_start(&config, &security).await?;
    // Bind before opening the store. A start that fails after that counts as a crash, and the node must then write
    // under a new identity (an actor epoch), which adds an entry to the version vectors of the keys that it writes.
    let mut ports = Ports::bind(&config)?;
    let completions = Arc::new(Completions::default());
    let mut opened = open_store::open(&config, &completions, args.rebuild)?;
    open_store::close_to_others(&config);
    ports.clients.open_admin_socket(&config)?;
    systemd::started();
    if let Some((id, cluster)) = metadata::known(&opened.boot) {
        if let Some(departure) = peers::resume(&config, id, &cluster)? {
            return stop::tell_departure(departure, &config);
        }
    } else {
        autoscaler::start_founders(&config);
        match peers::enter(&config, &security, &ports, opened, &completions, &mut stop).await? {
            Some(entered) => opened = entered,
            None => return Ok(ExitCode::SUCCESS),
        }
    }
    let shell = assemble(config, args, security, opened, &ports)?;
    spawn(&shell, async move |shell| completions.deliver(&shell.engine).await);
    serve_until_stopped(&shell, ports, stop).await
}

/// Builds the core from a store that knows its cluster, and everything that drives it.
fn assemble(
    config: Config,
    args: &ServeArgs,
    security: Arc<Security>,
    Opened { store, boot }: Opened,
    ports: &Ports,
) -> anyhow::Result<Rc<Shell>> {
    let clock = Clock::new(config.clock.offset_ms);
    let health = Health {
        args: Some(args.clone()),
        restarts: health::restarts::record(&config.dir, &boot, clock.now().wall),
        earlier_losses: health::losses::read(&config.dir),
        ..Health::default()
    };
    let mut out = Outbox::new();
    let scripts = Rc::new(Scripts::default());
    let redis = torc_redis::Redis {
        interpreter: Some(Rc::<Scripts>::clone(&scripts)),
    };
    let languages = torc_txn::Languages::from(redis)
        .with(torc_dynamodb::DynamoDb)
        .with(torc_etcd::Etcd);
    let mut node = Node::new(seed(), boot, languages, clock.now(), &mut out);
    let ring = Arc::clone(node.ring());
    node.set_program_runner(Rc::new(RedisPrograms::new(Some(Rc::<Scripts>::clone(&scripts)))));
    node.set_time_service(TimeService::Unsynchronized);
    node.set_admission(config.admission());
    node.set_group_bytes_max(config.group_bytes_max.0);
    node.set_group_budget(torc_core::consistent::Budget::of(config.memory_max.0));
    tracing::info!(
        node = config.name,
        incarnation = node.incarnation(),
        dir = %config.dir.display(),
        "the node starts"
    );
    if let Some(notice) = torc_host::build_profile::speed_notice() {
        tracing::info!("{notice}");
    }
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
        connections_max: clients::connections_max(&config, ring.members().len(), None)?,
        is_local: ports.clients.are_local(),
    };
    let shared = Arc::new(SharedState::new(node.id(), config, security, ring, clock, facts));
    scripts.attach(&shared);
    let engine = Engine::new(node, store, links, &shared, out);
    Ok(Rc::new(Shell {
        shared,
        engine: RefCell::new(engine),
        faults: RefCell::default(),
        health: RefCell::new(health),
        history: RefCell::default(),
        scaling: RefCell::default(),
        join_warning,
        turned_away: RefCell::default(),
        relays: Relays::new(seed()),
    }))
}

async fn serve_until_stopped(shell: &Rc<Shell>, ports: Ports, mut stop: Stop) -> anyhow::Result<ExitCode> {
    let Ports { peers, mut clients } = ports;
    let config = &shell.shared.config;
    let [dynamodb, memcached, etcd] = listeners::open_later_ports(shell, &mut clients);
    let shards = Rc::new(Shards::start(shell, Random::new(seed()))?);
    tokio::task::spawn_local(Rc::clone(&shell.engine.borrow().pubsub).deliver_queued());
    spawn(shell, async |shell| {
        subscriptions::tell_peers(&shell.engine, &shell.shared).await
    });
    spawn(shell, async |shell| {
        bursts::end_each(&shell.engine, shell.shared.clock).await
    });
    #[cfg(target_os = "linux")]
    tokio::task::spawn_local(huge_pages::avoid_during_moves(shell.shared.rings()));
    tokio::task::spawn_local(metrics::stats::record(Rc::clone(shell)));
    admin::start(shell, node_api::revision_clocks::synchronize_for);
    tokio::task::spawn_local(backups::drive(Rc::clone(shell)));
    tokio::task::spawn_local(autoscaler::drive(Rc::clone(shell)));
    health::start(shell);
    let membership = Membership::start(shell, peers);
    // The first check comes before any client is served, and after the peer port answers: `join` may name this node.
    let mut join_check = JoinCheck::new(&membership);
    if let Err(refusal) = join_check.run().await {
        stop::drain(shell, &shards, DRAIN_TIME_MAX).await;
        let _ = stop::finish(shell, &shards);
        return Err(refusal);
    }
    let accepting = tokio::task::spawn_local(listeners::accept_clients(Rc::clone(shell), Rc::clone(&shards), clients));
    tracing::info!(
        http = config.address(HTTP_PORT),
        redis = config.address(RESP_PORT),
        dynamodb,
        memcached,
        etcd,
        shards = config.shards(),
        "the node serves"
    );
    tokio::task::spawn_local(readiness::log_when_ready(Rc::clone(shell)));
    tokio::task::spawn_local(readiness::show_readiness(Rc::clone(shell)));
    let mut refusal = None;
    let StopRequest { reason, time_max } = tokio::select! {
        failure = join_check.failure() => {
            refusal = Some(failure);
            StopRequest { reason: "its `join` names another cluster", time_max: DRAIN_TIME_MAX }
        }
        asked = stop.asked() => asked,
        () = membership.ended() => StopRequest { reason: "it is no member any more", time_max: DRAIN_TIME_MAX },
    };
    tracing::info!(reason, "the node stops");
    systemd::stopping();
    let began = Instant::now();
    stop::send_clients_away(shell, time_max).await;
    accepting.abort();
    stop::drain(shell, &shards, time_max.saturating_sub(began.elapsed())).await;
    let code = stop::finish(shell, &shards);
    if let Some(refusal) = refusal {
        return Err(refusal);
    }
    membership
        .departure()
        .map_or(Ok(code), |departure| stop::tell_departure(departure, config))
}

/// Starts a task on the node's thread that borrows parts of the shell.
fn spawn(shell: &Rc<Shell>, task: impl AsyncFnOnce(&Shell) + 'static) {
    let shell = Rc::clone(shell);
    tokio::task::spawn_local(async move { task(&shell).await });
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
