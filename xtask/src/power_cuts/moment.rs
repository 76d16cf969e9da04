//! The moments at which the power is cut, as seen from outside a node.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use torc_testkit::node::Node;

use crate::base::draw::Draw;

const WAIT_TIME_MAX: Duration = Duration::from_secs(300);
/// A flush or a compaction is cut after up to so many bytes.
const WRITTEN_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moment {
    Any,
    Flush,
    /// The list of tables is being replaced.
    Manifest,
    /// A segment of the write-ahead log is begun or released.
    Segment,
    Compaction,
    /// A value file is being rewritten.
    Cleaning,
    /// Any moment, and again while the nodes recover from that cut.
    Recovery,
}

impl Moment {
    pub const ALL: [Self; 7] = [
        Self::Any,
        Self::Flush,
        Self::Manifest,
        Self::Segment,
        Self::Compaction,
        Self::Cleaning,
        Self::Recovery,
    ];

    /// Waits for this moment at a node that takes writes.
    pub fn reach(self, node: &Node, draw: &mut Draw) -> anyhow::Result<()> {
        std::thread::sleep(Duration::from_millis(200 + draw.below(800)));
        let bytes = draw.below(WRITTEN_BYTES_MAX);
        let reached = match self {
            Self::Any | Self::Recovery => Ok(()),
            Self::Flush => await_writes(&thread_of(node, "torc-flusher")?, bytes),
            Self::Compaction => await_writes(&thread_of(node, "torc-merger")?, bytes),
            Self::Cleaning => await_writes(&thread_of(node, "torc-cleaner")?, 0),
            Self::Manifest => await_other_names(&node.dir.join("store/tables/records")),
            Self::Segment => await_other_names(&node.dir.join("store/log")),
        };
        reached.with_context(|| format!("the moment {self:?} is not reached"))
    }
}

/// Looks every millisecond, since a moment may not last much longer.
pub fn poll(mut holds: impl FnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let began = Instant::now();
    while !holds()? {
        ensure!(began.elapsed() < WAIT_TIME_MAX, "waited for {WAIT_TIME_MAX:?}");
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// The folder in `/proc` of the node's thread with this name.
fn thread_of(node: &Node, name: &str) -> anyhow::Result<PathBuf> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.pid()?))?;
    let is_named = |path: &PathBuf| std::fs::read_to_string(path.join("comm")).is_ok_and(|comm| comm.trim() == name);
    let found = threads.flatten().map(|entry| entry.path()).find(is_named);
    found.with_context(|| format!("the node has no thread {name}"))
}

fn await_writes(thread: &Path, bytes: u64) -> anyhow::Result<()> {
    let written = || -> anyhow::Result<u64> {
        let counts = std::fs::read_to_string(thread.join("io"))?;
        let count = counts.lines().find_map(|line| line.strip_prefix("wchar: "));
        Ok(count.context("the kernel counts no writes")?.parse()?)
    };
    let before = written()?;
    poll(|| Ok(written()? > before + bytes))
}

fn await_other_names(folder: &Path) -> anyhow::Result<()> {
    let names = || -> anyhow::Result<BTreeSet<OsString>> {
        Ok(folder.read_dir()?.flatten().map(|entry| entry.file_name()).collect())
    };
    let before = names()?;
    poll(|| Ok(names()? != before))
}
