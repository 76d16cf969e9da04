//! The client listeners: the accept loop, and when a node accepts clients. A leaving node closes its client ports just
//! before it is removed, because it then has no connections to its peers, and requests in flight would fail or stay in
//! doubt. If the removal does not come, the ports open again.

mod greeting;
pub mod shard_threads;

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, sleep_until, timeout};
use torc_core::cluster::Member;
use torc_frontends::resp::Redirects;

use crate::shell::health::readiness;
use crate::shell::net::ports::Listeners;
use crate::shell::shared::{SharedState, Stage};
use crate::shell::state::Shell;
use shard_threads::Shards;

/// How often a leaving node checks whether it is about to be removed. The removal follows a second after the node has
/// handed over its data.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// How long Sentinel and Cluster clients get to move on from a leaving node. The rest of the second before its removal
/// is for the last commands of all clients.
const MOVE_TIME_MAX: Duration = Duration::from_millis(300);
/// How long after this node the other nodes, and the clients that listen to them, may name the next primary.
const SWITCH_TIME: Duration = Duration::from_millis(200);
/// How long the ports stay closed for a removal. If it takes longer, the Raft group that decides on members is stuck,
/// and operators may need this node's HTTP port.
const CLOSED_TIME_MAX: Duration = Duration::from_secs(20);
const BIND_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// A node that has just started reaches no peer yet, and would refuse its first clients. So they wait until it is
/// ready, but no longer than this.
const FIRST_WAIT_MAX: Duration = Duration::from_millis(300);
const FIRST_CHECK_EVERY: Duration = Duration::from_millis(2);

/// Accepts clients, except while this node is about to be removed.
pub async fn accept_clients(shell: Rc<Shell>, shards: Rc<Shards>, mut listeners: Listeners) {
    let until = Instant::now() + FIRST_WAIT_MAX;
    while readiness::readiness(&shell).is_err() && Instant::now() < until {
        sleep(FIRST_CHECK_EVERY).await;
    }
    loop {
        tokio::select! {
            () = accept(&shell, &shards, &listeners) => {}
            () = becomes_dispensable(&shell) => {}
        }
        listeners.close_ports();
        tracing::info!("this node has handed over all that it held: it takes no more clients");
        shell.shared.enter(Stage::Closed);
        let mut rings = shell.shared.rings();
        let stays = rings.wait_for(|ring| ring.cluster().member(shell.shared.id).is_some_and(Member::may_hold));
        tokio::select! {
            // Callers at the admin socket are still accepted and then sent away, so that they don't hang without an
            // answer.
            () = accept(&shell, &shards, &listeners) => {}
            _ = timeout(CLOSED_TIME_MAX, stays) => {}
        }
        shell.shared.clients.resp.redirects.end();
        while let Err(error) = listeners.open_ports(&shell.shared.config) {
            tracing::error!("{error:#}");
            sleep(BIND_AGAIN_AFTER).await;
        }
        open_later_ports(&shell, &mut listeners);
        shell.shared.enter(Stage::Serving);
        tracing::info!("this node is still a member: it takes clients again");
    }
}

/// Opens the DynamoDB, memcached and etcd ports, and returns their addresses. A port that stays closed is reported in
/// the node's status.
pub fn open_later_ports(shell: &Shell, listeners: &mut Listeners) -> [Option<String>; 3] {
    let closed_ports = &mut shell.health.borrow_mut().closed_ports;
    listeners.open_later_ports(&shell.shared.config, shell.shared.ring().cluster(), closed_ports)
}

/// True if Sentinel or Cluster clients may go by what the nodes name as the primary.
pub fn is_followed(shared: &SharedState) -> bool {
    shared.config.redis_cluster || shared.clients.channels.roster.has_sentinel_clients()
}

/// The redirection of go-redis, if the operator has asked for it. It can't be the default: a plain go-redis client at
/// the address of a cluster client is redirected too, and fails.
pub fn redirects(shared: &SharedState) -> Option<&Redirects> {
    (shared.config.redis_cluster_redirects).then_some(&shared.clients.resp.redirects)
}

/// Starts to send go-redis's cluster clients to the next primary. Returns whether this node may have any.
pub fn begin_redirects(shared: &SharedState) -> bool {
    redirects(shared).is_some_and(|redirects| redirects.begin(shared.discovery(), shared.clock.now().wall))
}

async fn accept(shell: &Shell, shards: &Shards, listeners: &Listeners) {
    let clients = &shell.shared.clients;
    let security = &shell.shared.security;
    loop {
        shards.take(listeners.accept().await);
        // Evicted unauthenticated connections close in tasks of their own. Yield to those, or a burst of connections
        // would fill the half that is reserved for users.
        if security.is_secured() && clients.open() >= clients.max() / 2 {
            tokio::task::yield_now().await;
        }
        // Yielding does not help the closing tasks on other threads, so pause for them.
        if security.is_secured() && clients.open() > clients.max() / 4 * 3 {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Waits until this node is about to be removed, and its Sentinel and Cluster clients have been sent elsewhere. The
/// removal does not wait for that, so neither does this for more than [`MOVE_TIME_MAX`].
async fn becomes_dispensable(shell: &Shell) {
    let shared = &shell.shared;
    let mut named_at = becomes_dismissible(shell).await;
    let until = Instant::now() + MOVE_TIME_MAX;
    while is_followed(shared) && named_at.elapsed() < SWITCH_TIME && Instant::now() < until {
        sleep(CHECK_EVERY).await;
        if shared.discovery().sends_clients_here() {
            named_at = Instant::now();
        }
    }
    if begin_redirects(shared) {
        sleep_until(until.into()).await;
    }
}

/// Waits until this node has handed over all its data and is about to be removed. If that is so already, as after a
/// removal that did not come, it must first cease to be so. Returns the last time at which it may have sent clients to
/// itself.
async fn becomes_dismissible(shell: &Shell) -> Instant {
    let id = shell.shared.id;
    let is_dismissible = || {
        let engine = shell.engine.borrow();
        let node = engine.node();
        node.ring().cluster().dismissible(&node.liveness_view()).contains(&id)
    };
    while is_dismissible() {
        sleep(CHECK_EVERY).await;
    }
    let mut rings = shell.shared.rings();
    let mut named_at = None;
    while !is_dismissible() {
        drop(
            rings
                .wait_for(|ring| ring.cluster().member(id).is_some_and(Member::is_leaving))
                .await,
        );
        sleep(CHECK_EVERY).await;
        if named_at.is_none() || shell.shared.discovery().sends_clients_here() {
            named_at = Some(Instant::now());
        }
    }
    named_at.unwrap_or_else(Instant::now)
}
