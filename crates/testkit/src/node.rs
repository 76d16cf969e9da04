//! A node on loopback: its files, its ports, and its process while it runs.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;

use crate::http;
use crate::process::{self, Process};

/// Dropping a node kills its process.
pub struct Node {
    pub name: String,
    pub base_port: u16,
    pub dir: PathBuf,
    pub config: PathBuf,
    process: Mutex<Option<Process>>,
}

impl Node {
    /// A node whose data, configuration and log are in `folder`. Nothing is written yet.
    pub fn new(name: &str, base_port: u16, folder: &Path) -> Self {
        Self {
            name: name.to_owned(),
            base_port,
            dir: folder.join(name),
            config: folder.join(format!("{name}.toml")),
            process: Mutex::default(),
        }
    }

    /// Writes the node's configuration, which ends with the lines of `more`.
    pub fn write_config(&self, more: &str) -> Result<()> {
        Ok(std::fs::write(
            &self.config,
            torc_config(&self.dir, self.base_port, more),
        )?)
    }

    /// Runs a command of [`process::serve`] as the node's process.
    pub fn spawn(&self, serve: &mut Command) -> Result<()> {
        *self.process() = Some(Process::start(serve).context("cannot start `torc serve`")?);
        Ok(())
    }

    /// Waits until the node says that its data can be relied on.
    pub fn ready_within(&self, time_max: Duration) -> Result<()> {
        let began = Instant::now();
        let name = &self.name;
        while !http::is_ready(&self.http_address()) {
            ensure!(!self.has_ended(), "{name} has ended: {}", self.last_words());
            ensure!(began.elapsed() < time_max, "{name} is not ready: {}", self.last_words());
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// Waits for the end of the process. If the time runs out, the process is killed.
    pub fn ended_within(&self, time_max: Duration) -> Result<ExitStatus> {
        let process = self.process().take().context("the node was not started")?;
        let status = process.await_end(time_max);
        status.with_context(|| format!("{} did not end within {time_max:?}", self.name))
    }

    /// Sends a signal, unless the node is down.
    pub fn signal(&self, signal: Signal) {
        if let Some(process) = &mut *self.process()
            && process.status().is_none()
        {
            process.signal(signal).expect("a child of ours");
        }
    }

    /// Sends SIGKILL, and waits for the end.
    pub fn kill(&self) {
        *self.process() = None;
    }

    /// True from the node's start until it is killed or its end is awaited.
    pub fn is_running(&self) -> bool {
        self.process().is_some()
    }

    /// True if the process has ended by itself.
    pub fn has_ended(&self) -> bool {
        self.process().as_mut().and_then(Process::status).is_some()
    }

    pub fn pid(&self) -> Result<u32> {
        self.process().as_ref().map(Process::pid).context("the node is down")
    }

    /// All that the node's processes have logged.
    pub fn log(&self) -> String {
        process::log_of(&self.config)
    }

    /// The last line of the log.
    pub fn last_words(&self) -> String {
        self.log().lines().last().unwrap_or_default().to_owned()
    }

    pub fn peer_address(&self) -> String {
        self.address(1)
    }

    pub fn http_address(&self) -> String {
        self.address(2)
    }

    pub fn resp_address(&self) -> String {
        self.address(3)
    }

    pub fn dynamodb_address(&self) -> String {
        self.address(4)
    }

    pub fn memcached_address(&self) -> String {
        self.address(5)
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.http_address())
    }

    fn address(&self, offset: u16) -> String {
        format!("127.0.0.1:{}", self.base_port + offset)
    }

    fn process(&self) -> MutexGuard<'_, Option<Process>> {
        self.process.lock().expect("no holder panics")
    }
}

/// The configuration of a node that is named after its data directory. It ends with the lines of `more`.
///
/// Unless `more` sets `redis`, database 0 is available. So tests and benchmarks reach one engine through database 0,
/// and the other through database 1.
pub fn torc_config(dir: &Path, base_port: u16, more: &str) -> String {
    let sets_redis = more.lines().any(|line| line.trim_start().starts_with("redis ="));
    let redis = if sets_redis { "" } else { "redis = \"available\"\n" };
    // TOML has JSON's escapes.
    let name = json!(dir.file_name().unwrap_or_default().to_string_lossy());
    format!(
        "name = {name}\ndir = {}\nbase_port = {base_port}\n{redis}{more}\n",
        json!(dir)
    )
}
