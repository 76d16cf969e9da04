//! Graceful shutdown: triggered by a signal or by the exit of the parent process, it drains the node and marks the stop
//! as clean.

use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use torc_core::node::Node;

use crate::shell::Shell;
use crate::shell::common::Stage;
use crate::shell::net::shards::Shards;

/// How long a node may take to end.
pub const DRAIN_TIME_MAX: Duration = Duration::from_secs(10);
/// The same once the process that started the node is gone: whoever killed it counts on the nodes to be gone in two
/// seconds.
const ORPHAN_DRAIN_TIME_MAX: Duration = Duration::from_secs(1);
const DRAIN_POLL: Duration = Duration::from_millis(5);
/// How long commands may still arrive after the peers have acknowledged that this node is stopping: the more urgent
/// acknowledgement overtakes those sent earlier.
const LEAVE_TIME: Duration = Duration::from_millis(100);

/// How long Sentinel clients get to move to the next primary. Some of them don't resend a command whose connection was
/// closed.
const MOVE_TIME: Duration = Duration::from_millis(500);

/// What can ask a node to stop.
pub struct Stop {
    terminate: Signal,
    interrupt: Signal,
    parent: mpsc::UnboundedReceiver<()>,
    /// Without a parent to watch, the channel must stay open.
    _sender: mpsc::UnboundedSender<()>,
}

impl Stop {
    /// Listens from now on.
    ///
    /// # Errors
    /// If the signal handlers can't be installed.
    pub fn listen(ends_with_parent: bool) -> anyhow::Result<Self> {
        let (sender, parent) = mpsc::unbounded_channel();
        if ends_with_parent {
            let sender = sender.clone();
            let watch = move || {
                // Reads to the end, which comes when the parent is gone, however it ended.
                drop(std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink()));
                // Nobody listens any more if the node is stopping already.
                let _ = sender.send(());
            };
            let thread = std::thread::Builder::new().name("parent".into());
            thread.spawn(watch).context("cannot watch the parent")?;
        }
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            parent,
            _sender: sender,
        })
    }

    /// Waits for the first of them; says which it was, and how long the node may take to end.
    pub async fn asked(&mut self) -> (&'static str, Duration) {
        tokio::select! {
            _ = self.terminate.recv() => ("SIGTERM", DRAIN_TIME_MAX),
            _ = self.interrupt.recv() => ("SIGINT", DRAIN_TIME_MAX),
            _ = self.parent.recv() => ("the process that started it has ended", ORPHAN_DRAIN_TIME_MAX),
        }
    }
}

/// Has all nodes name another primary. If clients follow this one, it serves on until they have moved. It hands its
/// groups over first, so that they move once, to the next leader.
pub async fn send_clients_away(shell: &Rc<Shell>, time_max: Duration) {
    let common = &shell.common;
    let engine = || shell.engine.borrow_mut();
    let is_followed = common.config.redis_cluster || common.clients.channels.roster.has_sentinel_clients();
    if !(is_followed && common.discovery().sends_clients_here() && engine().links.is_any_connected()) {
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
}

/// Lets what is in flight finish, for clients and for the other nodes, and all connections end. At most one more
/// pipeline is read from a client, or those that ask on and on would keep the node from ending. Each step has a part of
/// the time: what the other nodes wait for leaves, however slow a client or one of them is.
pub async fn drain(shell: &Rc<Shell>, shards: &Shards, time_max: Duration) {
    let clients = &shell.common.clients;
    shell.common.enter(Stage::Draining);
    let began = Instant::now();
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
    // Those whose client has gone are finished too.
    wait_while(clients_go, || {
        let is_busy = clients.open() > 0 || shards.in_flight() > 0 || engine().requests_in_flight() > 0;
        is_busy || engine().node().admission().forwarded > 0
    })
    .await;
    engine().stop_hearing();
    wait_while(commits_end, || engine().node().holds_up_stop()).await;
    // What the others wait for is on its way by now.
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
    shell.common.enter(Stage::Over);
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
