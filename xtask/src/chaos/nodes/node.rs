//! One node: a process of `torc` with a directory and a log of its own.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::ops::Deref;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, bail};
use rustix::process::Signal;
use serde_json::Value;
use torc_testkit::client::Client;
use torc_testkit::node;

use super::access::Access;
use super::view::View;
use crate::base::retry::retry_for;
use crate::{children, server};

const STOP_TIME_MAX: Duration = Duration::from_secs(30);
/// The `memory_max` of every node.
pub const MEMORY_MAX_MIB: u64 = 96;

/// What a node should be to the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// No member. Clients don't ask it.
    Spare,
    Member,
    /// The node is leaving, and its process may end at any time.
    Leaving,
}

/// One node, running or not.
pub struct Node {
    plain: node::Node,
    pub dc: String,
    /// The name of the node's machine: the node's own name, unless it shares one.
    pub machine: String,
    /// The settings `dc`, `advertise` and `join` of a node that is reached through a relay.
    pub relayed: Option<String>,
    /// A bit was flipped in its directory.
    pub is_damaged: AtomicBool,
    /// Further settings, appended to the node's configuration.
    pub settings: Mutex<String>,
    /// The program that the node runs from its next start on.
    pub program: Mutex<PathBuf>,
    pub access: Arc<Access>,
    partitions: u32,
    standing: Mutex<Standing>,
    peak_bytes: AtomicU64,
}

impl Deref for Node {
    type Target = node::Node;

    fn deref(&self) -> &node::Node {
        &self.plain
    }
}

impl Node {
    /// A new spare node.
    pub fn new(
        name: String,
        dc: String,
        base_port: u16,
        partitions: u32,
        program: &Path,
        dir: &Path,
        access: &Arc<Access>,
    ) -> Self {
        Self {
            plain: node::Node::new(&name, base_port, dir),
            machine: name,
            dc,
            relayed: None,
            is_damaged: AtomicBool::new(false),
            settings: Mutex::default(),
            access: Arc::clone(access),
            partitions,
            program: Mutex::new(program.to_owned()),
            standing: Mutex::new(Standing::Spare),
            peak_bytes: AtomicU64::new(0),
        }
    }

    pub fn standing(&self) -> Standing {
        *self.standing.lock().expect("no holder panics")
    }

    pub fn set_standing(&self, standing: Standing) {
        *self.standing.lock().expect("no holder panics") = standing;
    }

    /// Starts it with an empty directory.
    pub fn start_empty(&self, join: &[&Self], capacity: u64) -> anyhow::Result<()> {
        if self.dir.exists() {
            std::fs::remove_dir_all(&self.dir)?;
        }
        self.is_damaged.store(false, Ordering::Relaxed);
        self.configure(join, capacity)?;
        self.start()
    }

    /// Writes the node's configuration. `join` are the nodes that it asks if its directory is empty.
    pub fn configure(&self, join: &[&Self], capacity: u64) -> anyhow::Result<()> {
        let join: Vec<_> = join.iter().map(|node| node.peer_address()).collect();
        let Self { dc, partitions, .. } = self;
        let settings = self.settings.lock().expect("no holder panics");
        // A node that is alone on its machine names none, as is the default.
        let machine = match self.machine == self.name {
            true => String::new(),
            false => format!("machine = {:?}\n", self.machine),
        };
        let place = (self.relayed.clone()).unwrap_or_else(|| format!("join = {join:?}\ndc = {dc:?}\n"));
        let more = format!(
            "{place}{machine}capacity = {capacity}\npartitions = {partitions}\n\
             allow_faults = true\nmemory_max = \"{MEMORY_MAX_MIB}MiB\"\n{settings}"
        );
        self.write_config(&more)
    }

    /// A token that no node has yet.
    pub fn draw_token(&self) -> anyhow::Result<String> {
        let file = self.config.with_extension("drawn");
        server::new_token(&self.program(), &file)?;
        let token = std::fs::read_to_string(&file)?;
        std::fs::remove_file(file)?;
        Ok(token.trim().to_owned())
    }

    /// The only token that the node holds.
    pub fn token(&self) -> anyhow::Result<String> {
        Ok(std::fs::read_to_string(self.token_file())?.trim().to_owned())
    }

    /// Replaces its `token_file` at once, as an editor does.
    pub fn hold_tokens(&self, tokens: &[&str]) -> anyhow::Result<()> {
        let draft = self.config.with_extension("draft");
        std::fs::write(&draft, tokens.join("\n") + "\n")?;
        std::fs::set_permissions(&draft, Permissions::from_mode(0o600))?;
        Ok(std::fs::rename(draft, self.token_file())?)
    }

    /// Its next configuration names its `token_file`, and these exceptions.
    pub fn secure(&self, allow: &[&str]) {
        let file = toml::Value::String(self.token_file().display().to_string());
        *self.settings.lock().expect("no holder panics") = format!("token_file = {file}\nallow = {allow:?}");
    }

    fn token_file(&self) -> PathBuf {
        self.config.with_extension("token")
    }

    pub fn program(&self) -> PathBuf {
        self.program.lock().expect("no holder panics").clone()
    }

    /// A command of `torc` at its admin socket.
    pub fn at_socket(&self, words: &str) -> anyhow::Result<String> {
        server::at_socket(&self.program(), &self.dir, words)
    }

    /// An HTTP client with the operator's key.
    pub fn client(&self) -> Client {
        Client::new().with_key(self.access.operator_key())
    }

    pub fn start(&self) -> anyhow::Result<()> {
        self.start_with_clock(0)
    }

    pub fn start_with_clock(&self, clock_offset_ms: i64) -> anyhow::Result<()> {
        let mut command = server::serve(&self.program(), &self.config)?;
        command
            // A flipped bit may be met at any later start. The flag sets aside only data that can't be opened.
            .args(self.is_damaged.load(Ordering::Relaxed).then_some("--rebuild"))
            .env("TORC_CLOCK_OFFSET_MS", clock_offset_ms.to_string());
        self.spawn(&mut command)
    }

    /// Waits until a node that was removed has ended by itself.
    pub fn await_end(&self) -> anyhow::Result<()> {
        self.peak_bytes();
        self.ended_within(STOP_TIME_MAX).context("after its removal")?;
        self.set_standing(Standing::Spare);
        Ok(())
    }

    pub fn resp_port(&self) -> u16 {
        self.base_port + 3
    }

    /// A GET that has to succeed.
    pub fn ask(&self, path: &str) -> anyhow::Result<Value> {
        self.client().json("GET", &self.url(path), None)
    }

    /// The cluster as it sees it.
    pub fn view(&self) -> anyhow::Result<View> {
        Ok(serde_json::from_value(self.ask("/v1/cluster")?)?)
    }

    /// Its metrics, each summed over its labels; none while it is down.
    pub fn metrics(&self) -> BTreeMap<String, u64> {
        let sums = self.client().metrics(&self.url("/metrics"));
        sums.into_iter().map(|(name, sum)| (name, sum as u64)).collect()
    }

    /// Replaces the faults in force; `{}` heals. `set` is asked anew for each try.
    pub fn faults(&self, set: impl Fn() -> Value) -> anyhow::Result<()> {
        retry_for(STOP_TIME_MAX, || {
            let answer = self.client().json("POST", &self.url("/v1/faults"), Some(&set()));
            // A node that is about to go has closed its port. A restart ends its faults too.
            if answer.is_err() && self.standing() == Standing::Leaving {
                self.kill();
                return self.start();
            }
            answer.map(drop)
        })
    }

    pub fn signal(&self, signal: Signal) {
        self.peak_bytes();
        self.plain.signal(signal);
    }

    /// kill -9.
    pub fn kill(&self) {
        self.peak_bytes();
        self.plain.kill();
    }

    /// SIGTERM, and waits for a clean end.
    pub fn stop(&self) -> anyhow::Result<()> {
        if !self.is_running() {
            return Ok(());
        }
        self.signal(Signal::TERM);
        let status = self.ended_within(STOP_TIME_MAX)?;
        if !status.success() && self.standing() == Standing::Member {
            bail!("{} ended with {status}: {}", self.name, self.last_words());
        }
        Ok(())
    }

    /// Resident memory in bytes; 0 while it is down.
    pub fn memory_bytes(&self) -> u64 {
        self.peak_bytes();
        self.status_bytes("VmRSS:")
    }

    /// The peak resident memory of any of the node's processes. The system forgets that with the process, so ask before
    /// ending one.
    pub fn peak_bytes(&self) -> u64 {
        let bytes = self.status_bytes("VmHWM:");
        self.peak_bytes.fetch_max(bytes, Ordering::Relaxed).max(bytes)
    }

    fn status_bytes(&self, field: &str) -> u64 {
        self.pid().map_or(0, |pid| children::memory_bytes(pid, field))
    }
}
