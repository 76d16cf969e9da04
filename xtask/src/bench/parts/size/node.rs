//! A node in a cgroup of its own, and what it uses.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::json;
use torc_testkit::client::Client;
use torc_testkit::{node, process};

use crate::bench::context::Bench;
use crate::bench::measuring::cgroup::Cgroup;
use crate::children;

/// The timeout of every wait.
pub const WAIT_MAX: Duration = Duration::from_secs(4 * 3_600);
const STOP_TIME_MAX: Duration = Duration::from_secs(120);
/// Compactions have ended once a node writes less than `REST_BYTES` in this time.
const REST_TIME: Duration = Duration::from_secs(2);
const REST_BYTES: u64 = 1 << 20;

pub struct Node {
    program: PathBuf,
    plain: node::Node,
    cgroup: Cgroup,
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

impl Deref for Node {
    type Target = node::Node;

    fn deref(&self) -> &node::Node {
        &self.plain
    }
}

impl Node {
    /// Configures a node; `more` are further lines of its configuration.
    pub fn new(bench: &Bench, folder: &Path, name: &str, base_port: u16, more: &str) -> anyhow::Result<Self> {
        let plain = node::Node::new(name, base_port, folder);
        plain.write_config(more)?;
        let limit_bytes = bench.options.size.node_memory << 20;
        Ok(Self {
            program: bench.program.clone(),
            cgroup: Cgroup::make(bench.options.cgroup.as_deref(), &base_port.to_string(), limit_bytes)?,
            plain,
        })
    }

    /// Starts the node. It is in its cgroup from the first instruction on, and takes its `memory_max` from that.
    pub fn start(&mut self) -> anyhow::Result<()> {
        self.spawn(&mut process::serve(self.cgroup.command(&self.program), &self.config)?)
    }

    /// Waits until the node is ready. Then pauses its scrub, whose reads would count as the cost of whatever is
    /// measured.
    pub fn await_ready(&mut self) -> anyhow::Result<()> {
        self.ready_within(WAIT_MAX)?;
        let paused = Client::new().json("POST", &self.url("/v1/admin/scrub"), Some(&json!({"paused": true})));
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
        self.signal(Signal::TERM);
        self.ended_within(STOP_TIME_MAX).map(drop)
    }

    /// Kills it, and deletes its data.
    pub fn wipe(&mut self) -> anyhow::Result<()> {
        self.kill();
        Ok(std::fs::remove_dir_all(&self.dir)?)
    }

    /// Runs a command of `torc` at it.
    pub fn order(&self, words: &str) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        command.args(["--addr", &self.http_address()]);
        children::said(command.env_remove("TORC_PROFILE").args(words.split(' '))).map(drop)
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
