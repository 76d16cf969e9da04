//! A node's child process. It reads its standard input, so however the supervisor dies, the pipe closes and the node
//! stops.

use std::fs::File;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Instant;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};

use super::cluster_file::Entry;
use super::plan::NodePlan;
use super::program;

/// One node while the cluster runs.
pub(crate) struct Process {
    /// Which node it is.
    pub plan: NodePlan,
    /// `None` once it is dead.
    pub child: Option<Child>,
    /// The node's pid, if somebody started it by hand after the supervisor's child had died.
    pub by_hand: Option<Pid>,
    /// Held open: the node stops when it closes.
    _stdin: Option<ChildStdin>,
    /// The last pid it ran under.
    pub pid: u32,
    /// When the supervisor is to restart the dead node (`--restart`).
    pub restart_at: Option<Instant>,
    /// The node was paused with SIGSTOP, from the console of `torc dev --lab`.
    pub is_paused: bool,
}

impl Process {
    /// Starts a node.
    ///
    /// # Errors
    /// If the process can't be spawned.
    pub(crate) fn start(plan: NodePlan) -> anyhow::Result<Self> {
        let (child, stdin) = spawn(&plan)?;
        Ok(Self {
            plan,
            pid: child.id().unwrap_or_default(),
            child: Some(child),
            by_hand: None,
            _stdin: stdin,
            restart_at: None,
            is_paused: false,
        })
    }

    /// What `cluster.json` says of it.
    pub(crate) fn entry(&self) -> Entry {
        Entry::new(&self.plan, self.pid)
    }

    /// Signals the child, if there is one. Until it is waited for, no other process can have its id.
    pub(crate) fn signal(&self, signal: Signal) {
        if let Some(pid) = self
            .child
            .as_ref()
            .and_then(|child| Pid::from_raw(child.id()?.cast_signed()))
        {
            let _ = kill_process(pid, signal);
        }
    }

    /// Ends the child with SIGKILL. It stays dead.
    ///
    /// # Errors
    /// The system refuses.
    pub(crate) async fn kill(&mut self) -> std::io::Result<()> {
        if let Some(child) = &mut self.child {
            child.kill().await?;
        }
        self.child = None;
        self.restart_at = None;
        self.is_paused = false;
        Ok(())
    }

    /// True if it runs, whoever started it.
    pub(crate) fn is_running(&self) -> bool {
        self.child.is_some() || self.by_hand.is_some()
    }
}

/// A node's process, in a group of its own: Ctrl-C reaches this process, which stops the nodes in order.
fn spawn(node: &NodePlan) -> anyhow::Result<(Child, Option<ChildStdin>)> {
    let program = program::path()?;
    let errors =
        File::create(node.dir.join("stderr")).with_context(|| format!("cannot write to {}", node.dir.display()))?;
    let mut command = Command::new(program);
    for variable in [
        "NAME",
        "DIR",
        "HOST",
        "ADVERTISE",
        "JOIN",
        "BASE_PORT",
        "DC",
        "RACK",
        "MACHINE",
        "CAPACITY",
        "LOG",
        "ADMIN_SOCKET",
    ] {
        // These variables describe a single node. Inherited, they would override the file of every node.
        command.env_remove(format!("TORC_{variable}"));
    }
    let child = command
        .arg("serve")
        .arg("--config")
        .arg(node.config())
        .arg("--exit-with-parent")
        .args(&node.flags)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(errors)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot start {}", node.name));
    let mut child = child?;
    // Waiting for a child closes its standard input, unless somebody else holds it.
    let stdin = child.stdin.take();
    Ok((child, stdin))
}

/// Waits for the first running node to exit.
pub(crate) async fn first_death(processes: &mut [Process]) -> (usize, std::io::Result<ExitStatus>) {
    let mut waits: Vec<_> = processes
        .iter_mut()
        .enumerate()
        .filter_map(|(at, process)| process.child.as_mut().map(|child| (at, Box::pin(child.wait()))))
        .collect();
    std::future::poll_fn(|context| {
        for (at, wait) in &mut waits {
            if let std::task::Poll::Ready(status) = wait.as_mut().poll(context) {
                return std::task::Poll::Ready((*at, status));
            }
        }
        std::task::Poll::Pending
    })
    .await
}

/// How a process ended, in words.
pub(crate) fn ended(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit code {code}"),
        (None, Some(signal)) => format!("was killed by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}

/// What a node last said on stderr.
pub(crate) fn last_words(dir: &Path) -> String {
    const LINES: usize = 20;
    let text = std::fs::read(dir.join("stderr")).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}
