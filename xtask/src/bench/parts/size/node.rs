//! A node in a cgroup of its own, and what it uses.

use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::json;

use crate::bench::context::Bench;
use crate::bench::measuring::cgroup::Cgroup;
use crate::client::Client;
use crate::{children, server};

/// The timeout of every wait.
pub const WAIT_MAX: Duration = Duration::from_secs(4 * 3_600);
const STOP_TIME_MAX: Duration = Duration::from_secs(120);
/// Compactions have ended once a node writes less than `REST_BYTES` in this time.
const REST_TIME: Duration = Duration::from_secs(2);
const REST_BYTES: u64 = 1 << 20;

pub struct Node {
    program: PathBuf,
    dir: PathBuf,
    base_port: u16,
    cgroup: Cgroup,
    process: Option<Child>,
}

/// What a node has used since its start.
#[derive(Clone, Copy)]
pub struct Used {
    pub cpu_us: f64,
    /// Bytes read from the disk, not from the page cache.
    pub read_bytes: u64,
    /// Bytes given to the kernel. Its own count of disk writes is not used, since that counts a whole page, however
    /// large, each time that it changes.
    pub written_bytes: u64,
}

impl Node {
    /// Configures a node; `more` are further lines of its configuration.
    pub fn new(bench: &Bench, dir: PathBuf, base_port: u16, more: &str) -> anyhow::Result<Self> {
        std::fs::write(dir.with_extension("toml"), server::torc_config(&dir, base_port, more))?;
        let limit_bytes = bench.options.size.node_memory << 20;
        Ok(Self {
            program: bench.program.clone(),
            cgroup: Cgroup::make(bench.options.cgroup.as_deref(), &base_port.to_string(), limit_bytes)?,
            dir,
            base_port,
            process: None,
        })
    }

    /// Starts the node. It is in its cgroup from the first instruction on, and takes its `memory_max` from that.
    pub fn start(&mut self) -> anyhow::Result<()> {
        let mut command = self.cgroup.command(&self.program);
        command.args(["serve", "--exit-with-parent", "--config"]);
        command.arg(self.dir.with_extension("toml"));
        server::logged(&mut command, &self.dir.with_extension("log"))?.stdin(std::process::Stdio::piped());
        self.process = Some(children::start(&mut command, "torc serve")?);
        Ok(())
    }

    /// Waits until the node is ready. Then pauses its scrub, whose reads would count as the cost of whatever is
    /// measured.
    pub fn await_ready(&mut self) -> anyhow::Result<()> {
        let client = Client::new();
        let begun = Instant::now();
        let log = self.dir.with_extension("log");
        while !client
            .get(&self.url("/readyz"))
            .is_ok_and(|answer| answer.status == 200)
        {
            let ended = self.process.as_mut().context("it was started")?.try_wait()?;
            ensure!(
                ended.is_none() && begun.elapsed() < WAIT_MAX,
                "a node is not ready; see {}",
                log.display()
            );
            std::thread::sleep(Duration::from_millis(10));
        }
        let paused = client.json("POST", &self.url("/v1/admin/scrub"), Some(&json!({"paused": true})));
        paused.map(drop)
    }

    /// Waits for its flushes and compactions, which belong to the writes that caused them.
    pub fn await_rest(&self) -> anyhow::Result<()> {
        let begun = Instant::now();
        loop {
            let before = self.used()?.written_bytes;
            std::thread::sleep(REST_TIME);
            if self.used()?.written_bytes - before < REST_BYTES {
                return Ok(());
            }
            ensure!(begun.elapsed() < WAIT_MAX, "a node goes on writing without any load");
        }
    }

    pub fn stop(&mut self) -> anyhow::Result<()> {
        let Some(mut process) = self.process.take() else {
            return Ok(());
        };
        children::signal(&mut process, Signal::TERM);
        children::await_end(&mut process, "torc serve", STOP_TIME_MAX).map(drop)
    }

    /// Kills it, and deletes its data.
    pub fn wipe(&mut self) -> anyhow::Result<()> {
        if let Some(mut process) = self.process.take() {
            children::end_group(&mut process);
        }
        Ok(std::fs::remove_dir_all(&self.dir)?)
    }

    /// Runs a command of `torc` at it.
    pub fn order(&self, words: &str) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        command.args(["--addr", &format!("127.0.0.1:{}", self.base_port + 2)]);
        children::said(command.env_remove("TORC_PROFILE").args(words.split(' '))).map(drop)
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.base_port + 2)
    }

    /// Where it speaks the Redis protocol.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.base_port + 3)
    }

    pub fn used(&self) -> anyhow::Result<Used> {
        let counts = std::fs::read_to_string(format!("/proc/{}/io", self.pid()?))?;
        let count = |name: &str| {
            let count = counts.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
            count.context("this kernel does not count a process's disk reads and writes")
        };
        Ok(Used {
            cpu_us: children::cpu_us(&[self.pid()?])?,
            read_bytes: count("read_bytes: ")?,
            written_bytes: count("wchar: ")?,
        })
    }

    /// The peak memory of the node's process since its start, without the page cache.
    pub fn peak_memory_bytes(&self) -> anyhow::Result<u64> {
        Ok(children::memory_bytes(self.pid()?, "VmHWM:"))
    }

    /// The size of the node's data without its write-ahead log, whose size does not depend on the data.
    pub fn table_bytes(&self) -> u64 {
        bytes_in(&self.dir.join("store/tables"))
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    fn pid(&self) -> anyhow::Result<u32> {
        Ok(self.process.as_ref().context("the node is stopped")?.id())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}

/// The size of the files in a folder. Files that are deleted meanwhile don't count.
pub fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let bytes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.len()),
    });
    bytes.sum()
}
