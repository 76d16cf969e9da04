//! Bootstrap, before there is a core: a node whose store knows no cluster founds or joins one, and saves its first
//! snapshot of the cluster's state. It calls all known addresses in rounds, and [`Bootstrap`] decides from their
//! replies.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use torc_core::base::Backoff;
use torc_core::base::features;
use torc_core::base::id::{NodeId, Token};
use torc_core::cluster::handshake::{Bootstrap, Hello, Next, Reply};
use torc_core::cluster::{Cluster, Member, Snapshot, Upgrade};
use torc_core::metadata::group::known;
use torc_core::model::bucket::Bucket;
use torc_core::model::storage::{LogChange, StoreOp, StoreReply};
use torc_host::config::{Config, peer_address};
use torc_host::data_dir::departure::Departure;
use torc_host::files::secrets;
use torc_host::security::certificate::now_seconds;
use torc_host::tls;
use torc_store::Opened;

use crate::shell::admin::begin_bucket_history;
use crate::shell::engine::completions::Completions;
use crate::shell::net::ports::Ports;
use crate::shell::peers::dial::RETRY_TIME_MAX;
use crate::shell::peers::handshake::{Call, InboundHandshakes, Warnings};
use crate::shell::peers::remembered;
use crate::shell::peers::startup::Startup;
use crate::shell::peers::transport::TransportPolicy;
use crate::shell::security::Security;
use crate::shell::system::random::seed;
use crate::shell::system::signals::{Stop, StopRequest};
use crate::shell::system::systemd;

/// The waits between two rounds.
const ROUND_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(250));
/// Nodes that are started together find one another in this time. After it, the log and clients are told what the node
/// waits for.
const QUIET_TIME: Duration = Duration::from_secs(2);
/// How long a node listens before it founds a cluster alone. If it is a member that has lost its disk, its peers dial
/// it in this time.
const LISTEN_TIME: Duration = RETRY_TIME_MAX.saturating_add(Duration::from_millis(200));
const TELL_AGAIN_AFTER: Duration = Duration::from_secs(30);

/// Gives a store that knows no cluster its first snapshot. `None`: the node was asked to stop before that.
///
/// # Errors
/// The cluster refuses the node, or the disk fails.
pub async fn enter(
    config: &Config,
    security: &Arc<Security>,
    ports: &Ports,
    mut opened: Opened,
    completions: &Completions,
    stop: &mut Stop,
) -> anyhow::Result<Option<Opened>> {
    let dir = config.dir.display();
    ensure!(
        opened.boot.replica_states.is_empty() && opened.boot.logs.is_empty(),
        "{dir} holds data, but this release can't read which cluster they belong to; start the release that wrote \
         them, or use --rebuild=always"
    );
    Departure::forget(&config.dir).with_context(|| format!("cannot write to {dir}"))?;
    let hello = config.hello(seed());
    let bootstrap = Rc::new(RefCell::new(Bootstrap::new(hello.clone())));
    let startup = Startup::default();
    let found = tokio::select! {
        change = find_cluster(config, security, &hello, &bootstrap, &startup) => change.map(Some),
        StopRequest { reason, .. } = stop.asked() => {
            tracing::info!(reason, "the node stops before it has a cluster");
            Ok(None)
        }
        never = answer_nodes(ports.peers.as_ref(), &bootstrap, config, security) => never,
        never = startup.answer_clients(&ports.clients, security, QUIET_TIME) => never,
    };
    let Ok(Some(change)) = found else {
        // Release the directory, so that the operator can still correct the name of the node or of the cluster.
        opened
            .store
            .abandon()
            .with_context(|| format!("cannot write to {dir}"))?;
        return found.map(|_| None);
    };
    opened.boot.change_log(&change);
    if let Some((_, cluster)) = known(&opened.boot) {
        begin_bucket_history(&config.dir, &cluster).with_context(|| format!("cannot write to {dir}"))?;
    }
    let store = &mut opened.store;
    let token = Token(1);
    let reply = match store.submit(token, StoreOp::ChangeLog(Box::new(change))) {
        Some(reply) => reply,
        None => completions.answer(store, token).await,
    };
    if let StoreReply::Failed(error) = reply {
        bail!("cannot write to {dir}: {error}; see to the disk, and start the node again");
    }
    Ok(Some(opened))
}

/// Compares the configuration with the cluster that the disk knows. Gives a departure if this node is no member of it
/// any more.
///
/// # Errors
/// This release is too old for the cluster, or the node is less protected than the cluster is.
pub fn resume(config: &Config, id: NodeId, cluster: &Cluster) -> anyhow::Result<Option<Departure>> {
    let noted = Departure::of(&config.dir);
    let Some(member) = cluster.member(id).filter(|member| !member.is_gone && noted.is_none()) else {
        return Ok(noted.or(Some(Departure::Removed)));
    };
    ensure!(
        cluster.features() & !features::ALL == 0,
        "this release of Torc is older than what the cluster uses; install the release that the other members run"
    );
    ensure!(
        config.is_tls_only() || !cluster.is_secured(),
        "this node's cluster is secured, and its data directory holds the cluster's secrets; start it with its \
         `token_file` (a node that is alone: or `password_file`), and without `plain_peers` in `allow`"
    );
    ensure!(
        !config.must_be_alone() || cluster.members().all(|(other, member)| other == id || member.is_gone),
        "this node has only a password, which does not protect its links to the other members; give all nodes the same \
         `token_file`: see \"Securing a running cluster\" in docs/operations/security.md"
    );
    if *member.dc != config.dc || *member.rack != config.rack {
        tracing::warn!(
            dc = &*member.dc,
            rack = &*member.rack,
            "the configured `dc` and `rack` are ignored: a member stays where it has joined; to move it, let it leave \
             and join anew"
        );
    }
    if !cluster.allows_rolling_upgrade() && (config.upgrade_hold || cluster.to_end_earlier_hold().is_some()) {
        tracing::warn!(
            "this start ends any hold that led back to 0.4.0: no release before 0.5.0 opens this directory any more"
        );
    }
    if config.upgrade_hold && cluster.upgrade(true) == Upgrade::Final {
        tracing::warn!("`upgrade_hold` has no effect until the next release: the upgrade to this one is final");
    }
    if member.capacity != config.capacity {
        tracing::info!(
            capacity = member.capacity,
            "the configured `capacity` is ignored: `torc cluster set-capacity` changes that of a member"
        );
    }
    Ok(None)
}

/// Calls the known addresses in rounds until this node joins or founds a cluster. Returns the first content of the
/// node's Raft log of the cluster's state.
async fn find_cluster(
    config: &Config,
    security: &Security,
    hello: &Hello,
    bootstrap: &RefCell<Bootstrap>,
    startup: &Startup,
) -> anyhow::Result<LogChange> {
    let listed = addresses(config)?;
    let began = Instant::now();
    let mut told = String::new();
    let mut told_at = Instant::now();
    let mut backoff = ROUND_BACKOFF;
    loop {
        let mut pause = backoff.next_pause();
        // Also call any member that has dialled this address for one of its peers: this node may be that peer, and have
        // lost its disk.
        let seeker = bootstrap.borrow().seeker().and_then(peer_address);
        let mut addresses = listed.clone();
        addresses.extend(seeker.filter(|address| !listed.contains(address)));
        let round = ask_all(&addresses, hello, &policy(config, security), bootstrap).await;
        let next = bootstrap.borrow_mut().on_round(&round);
        match next {
            Next::Join(id, snapshot) => {
                tracing::info!(cluster = config.cluster, id = id.0, "this node has joined its cluster");
                return Ok(snapshot.log_of(id, seed()));
            }
            Next::Found(members) if members.len() == 1 && began.elapsed() < LISTEN_TIME => {
                pause = LISTEN_TIME.saturating_sub(began.elapsed());
            }
            Next::Found(mut members) => {
                if config.upgrade_hold {
                    members = members.into_iter().map(Member::held).collect();
                }
                tracing::info!(
                    cluster = config.cluster,
                    members = members.len(),
                    "this node founds a cluster"
                );
                let mut buckets = config.first_buckets(&members);
                buckets.iter_mut().for_each(Bucket::let_ttl_cover_all);
                let mut cluster = Cluster::found(seed(), config.partitions, members, buckets);
                // A node that takes only TLS has reached all founders over TLS, so the cluster is secured from the
                // start.
                if config.is_tls_only() {
                    let secret = config.secret.is_empty().then(secrets::draw).transpose()?;
                    cluster = cluster.secured(tls::clients::new_authority(now_seconds())?, secret);
                }
                return Ok(Snapshot::founding(cluster, NodeId(1), seed()).log_of_founder());
            }
            Next::GiveUp(why) => bail!("cannot join: {why}"),
            Next::Wait(waits_for) => {
                startup.waits_for.replace(waits_for.clone());
                let is_due = waits_for != told || told_at.elapsed() > TELL_AGAIN_AFTER;
                if is_due && began.elapsed() >= QUIET_TIME {
                    tracing::warn!(waits_for, "this node has no cluster yet, and keeps trying");
                    systemd::show(&startup.words());
                    told = waits_for;
                    told_at = Instant::now();
                }
            }
        }
        tokio::time::sleep(pause).await;
    }
}

pub(super) fn policy(config: &Config, security: &Security) -> TransportPolicy {
    TransportPolicy {
        trust: security.peer_trust(),
        takes_plain: !config.is_tls_only(),
    }
}

/// The addresses to call: those of `join`, then those that the data directory remembers.
fn addresses(config: &Config) -> anyhow::Result<Vec<String>> {
    let dir = config.dir.display();
    let mut former = remembered::read(&config.dir).with_context(|| format!("cannot read {dir}/peers"))?;
    former.retain(|address| !config.join.contains(address));
    if !former.is_empty() {
        tracing::info!("this node asks its former peers too; to found a new cluster instead, delete {dir}/peers");
    }
    Ok([config.join.clone(), former].concat())
}

/// Calls all addresses at once. The round ends early if one of them admits this node.
async fn ask_all(
    addresses: &[String],
    hello: &Hello,
    policy: &TransportPolicy,
    bootstrap: &RefCell<Bootstrap>,
) -> Vec<(String, Result<Reply, String>)> {
    let mut round = Vec::new();
    let mut calls = JoinSet::new();
    for (at, address) in addresses.iter().enumerate() {
        round.push((address.clone(), Err("no answer yet".to_owned())));
        let address = address.clone();
        let hello = hello.clone();
        let policy = policy.clone();
        calls.spawn_local(async move { (at, Call::make(&address, &hello, &policy).await) });
    }
    while let Some(Ok((at, called))) = calls.join_next().await {
        let reply = called.map(|(reply, _)| reply).map_err(|error| format!("{error:#}"));
        let is_admitted = reply
            .as_ref()
            .is_ok_and(|reply| bootstrap.borrow().admission(reply).is_some());
        round[at].1 = reply;
        if is_admitted {
            break;
        }
    }
    round
}

/// Tells callers at the peer port that this node has no cluster. Dropping the future also ends the handshakes under
/// way, so no caller gets that answer once the node has a cluster.
async fn answer_nodes(
    listener: Option<&TcpListener>,
    bootstrap: &Rc<RefCell<Bootstrap>>,
    config: &Config,
    security: &Arc<Security>,
) -> ! {
    let Some(listener) = listener else {
        std::future::pending().await
    };
    let handshakes = InboundHandshakes::default();
    let warnings = Rc::<Warnings>::default();
    let mut callers = JoinSet::new();
    loop {
        let (mut inbound, socket) = handshakes.accept(listener).await;
        while callers.try_join_next().is_some() {}
        let bootstrap = Rc::clone(bootstrap);
        let warnings = Rc::clone(&warnings);
        let security = Arc::clone(security);
        let policy = policy(config, &security);
        let seals = config.seals();
        callers.spawn_local(async move {
            match inbound.hello(socket, &policy).await {
                Ok((caller, call)) => {
                    let reply = bootstrap.borrow_mut().reply(&caller, &seals, inbound.origin());
                    drop(inbound.reply(call, &reply).await);
                }
                Err(error) => warnings.turned_away(&security, inbound.address, &error),
            }
        });
    }
}
