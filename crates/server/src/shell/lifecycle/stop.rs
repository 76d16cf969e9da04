//! Graceful shutdown: triggered by a signal or by the exit of the parent process, it drains the node and marks the stop
//! as clean.

use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use torc_core::node::Node;
use torc_host::config::Config;
use torc_host::data_dir::departure::Departure;

use crate::shell::listeners::shard_threads::Shards;
use crate::shell::listeners::{begin_redirects, is_followed, redirects};
use crate::shell::shared::Stage;
use crate::shell::state::Shell;

const DRAIN_POLL: Duration = Duration::from_millis(5);
/// How long commands may still arrive after the peers have acknowledged that this node is stopping: an acknowledgement
/// has a higher priority on the connection, so it overtakes commands that were sent before it.
const LEAVE_TIME: Duration = Duration::from_millis(100);

/// How long Sentinel clients get to move to the next primary. Some of them don't resend a command whose connection was
/// closed.
const MOVE_TIME: Duration = Duration::from_millis(500);
/// How long go-redis's cluster clients are redirected after that. One that sends a command in this time learns of the
/// next primary.
const REDIRECT_TIME: Duration = Duration::from_secs(1);

/// Makes all nodes name another node as the primary to Redis Sentinel and Redis Cluster clients. If such clients follow
/// this node, it keeps serving until they have moved. It hands over its Raft groups first, so that they move only once,
/// to the next leader.
pub async fn send_clients_away(shell: &Rc<Shell>, time_max: Duration) {
    let shared = &shell.shared;
    let engine = || shell.engine.borrow_mut();
    let redirects = redirects(shared);
    let is_named = is_followed(shared) && shared.discovery().sends_clients_here();
    // go-redis stays with a former primary for up to a minute.
    let may_have_clients = is_named || redirects.is_some_and(|redirects| redirects.has_hosts(shared.clock.now().wall));
    if !(may_have_clients && engine().links.is_any_connected()) {
        return engine().withdraw();
    }
    engine().leave();
    wait_while(Instant::now() + time_max / 10, || {
        has_a_group_to_hand_over(engine().node())
    })
    .await;
    tokio::time::sleep(LEAVE_TIME.min(time_max / 20)).await;
    engine().withdraw();
    tokio::time::sleep(MOVE_TIME.min(time_max / 10)).await;
    if begin_redirects(shared) {
        tokio::time::sleep(REDIRECT_TIME.min(time_max / 10)).await;
    }
}

/// Lets the requests of clients and of other nodes finish, and ends all connections. At most one more pipeline is read
/// from a client, or a busy one would keep the node from stopping. Each step has its own part of `time_max`, so the
/// replies that other nodes wait for are sent however slow a client or a peer is.
pub async fn drain(shell: &Rc<Shell>, shards: &Shards, time_max: Duration) {
    let clients = &shell.shared.clients;
    shell.shared.enter(Stage::Draining);
    let began = Instant::now();
    // The deadlines of the steps: the peers know of the stop, clients are done, commits are done, links are closed.
    let [others_know, clients_go, commits_end, connections_end] =
        [2, 6, 8, 10].map(|tenths| began + time_max * tenths / 10);
    let engine = || shell.engine.borrow_mut();
    engine().leave();
    if engine().links.is_any_connected() {
        // A command that comes meanwhile is refused, so that another replica runs it.
        wait_while(others_know, || !engine().node().is_known_to_leave()).await;
        wait_while(others_know, || has_a_group_to_hand_over(engine().node())).await;
        tokio::time::sleep(LEAVE_TIME).await;
    }
    // Wait also for requests whose client has gone.
    wait_while(clients_go, || {
        let is_busy = clients.open() > 0 || shards.in_flight() > 0 || engine().requests_in_flight() > 0;
        is_busy || engine().node().admission().forwarded > 0
    })
    .await;
    engine().stop_hearing();
    wait_while(commits_end, || engine().node().holds_up_stop()).await;
    // The replies that other nodes wait for are queued by now, and each connection closes once its queue is written.
    engine().links.finish();
    wait_while(connections_end, || engine().links.is_any_connected()).await;
}

/// True if the node leads a consistent bucket whose other voters can go on without it.
fn has_a_group_to_hand_over(node: &Node) -> bool {
    node.groups().iter().any(|group| {
        let successors = group
            .voters
            .iter()
            .filter(|voter| **voter != node.id() && node.is_reachable(**voter));
        group.leader == Some(node.id()) && successors.count() * 2 > group.voters.len()
    })
}

async fn wait_while(until: Instant, mut is_busy: impl FnMut() -> bool) {
    while is_busy() && Instant::now() < until {
        tokio::time::sleep(DRAIN_POLL).await;
    }
}

/// Ends the core and the shards, and closes the store.
pub fn finish(shell: &Rc<Shell>, shards: &Shards) -> ExitCode {
    shell.shared.enter(Stage::Over);
    shards.join();
    // Nothing steps the core from here on: this thread runs nothing else.
    match shell.engine.borrow_mut().stop() {
        Ok(Some(_)) => {
            tracing::info!("stopped cleanly");
            ExitCode::SUCCESS
        }
        Ok(None) => {
            tracing::warn!("stopped with work in flight: the next start is like one after a crash");
            ExitCode::SUCCESS
        }
        Err(error) => {
            tracing::error!(%error, "the store did not close cleanly");
            ExitCode::FAILURE
        }
    }
}

/// Records in the data directory that the node is no member any more, and tells the operator.
///
/// # Errors
/// The node was removed: why it ends, and what to do.
pub fn tell_departure(departure: Departure, config: &Config) -> anyhow::Result<ExitCode> {
    if let Err(error) = departure.record(&config.dir) {
        tracing::warn!(%error, "cannot note in the data directory that this node is no member");
    }
    let Config { name, cluster, .. } = config;
    let remedy = format!(
        "to join as a new member, empty {} and start the node with --join",
        config.dir.display()
    );
    match departure {
        Departure::Left => {
            crate::logging::last_words(format!(
                "torc: node '{name}' has left cluster '{cluster}' and was removed from its members; {remedy}"
            ));
            Ok(ExitCode::SUCCESS)
        }
        Departure::Removed => anyhow::bail!(
            "node '{name}' was removed from cluster '{cluster}': its data are out of date and could bring back \
             what was deleted; {remedy}"
        ),
    }
}
