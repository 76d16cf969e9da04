//! What asks a node to stop: SIGTERM, SIGINT, or the exit of the process that started it.

use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

/// How long a node may take to shut down.
pub const DRAIN_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a shutdown may take once the parent process is gone: whoever killed that counts on the nodes to be gone in
/// two seconds.
const ORPHAN_DRAIN_TIME_MAX: Duration = Duration::from_secs(1);

/// What can ask a node to stop.
pub struct Stop {
    terminate: Signal,
    interrupt: Signal,
    parent: mpsc::UnboundedReceiver<()>,
    /// Keeps the channel open, so that `parent` never fires if there is no parent to watch.
    _sender: mpsc::UnboundedSender<()>,
}

/// Why the node is to stop, and how long it may take.
pub struct StopRequest {
    pub reason: &'static str,
    pub time_max: Duration,
}

impl Stop {
    /// Installs the signal handlers, and watches the parent process if asked to.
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

    /// Waits for a signal, or for the end of the parent process.
    pub async fn asked(&mut self) -> StopRequest {
        let (reason, time_max) = tokio::select! {
            _ = self.terminate.recv() => ("SIGTERM", DRAIN_TIME_MAX),
            _ = self.interrupt.recv() => ("SIGINT", DRAIN_TIME_MAX),
            _ = self.parent.recv() => ("the process that started it has ended", ORPHAN_DRAIN_TIME_MAX),
        };
        StopRequest { reason, time_max }
    }
}
