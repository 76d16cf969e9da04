//! The open-file limit. Every connection takes a descriptor, and so does every file of the store. With none left a
//! flush fails, which takes the store out of service. So the node raises its limit as far as it may, and clients get
//! what is left.

use anyhow::ensure;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use torc_host::config::Config;

use crate::shell::budget::Budget;

/// Descriptors for listeners, the log, signals, the runtime and what libraries open.
const NODE_FILES: usize = 64;
const FILES_OF_A_SHARD: usize = 8;
/// Descriptors for one peer: its connection, the one that replaces it, and attempts under way.
const FILES_OF_A_PEER: usize = 4;
/// With fewer clients than this a node is useless.
const CONNECTIONS_MIN: usize = 16;

/// The most callers at the peer port that have no reply yet. Each takes a file descriptor.
pub const INBOUND_HANDSHAKES_MAX: usize = 64;

/// Raises the limit of open files as far as the system allows.
pub fn raise_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        // macOS says that there is no limit, and refuses more than its OPEN_MAX.
        current: limit.maximum.or(limit.current.max(Some(10_240))),
        ..limit
    };
    // If the system refuses, the old limit applies.
    let _ = setrlimit(Resource::Nofile, raised);
}

/// How many clients may connect to a node in a cluster of `members`: as many as configured, if descriptors and memory
/// allow. A number that differs from `before` is logged.
///
/// # Errors
/// If there are too few descriptors even for the store and the peers.
pub fn connections_max(config: &Config, members: usize, before: Option<usize>) -> anyhow::Result<usize> {
    let files = getrlimit(Resource::Nofile)
        .current
        .map_or(usize::MAX, |files| files as usize);
    let kept = torc_store::OPEN_FILES_MAX
        + torc_store::held_files_max()
        + NODE_FILES
        + FILES_OF_A_SHARD * usize::from(config.shards())
        + FILES_OF_A_PEER * members
        + INBOUND_HANDSHAKES_MAX;
    let left = files.saturating_sub(kept);
    ensure!(
        left >= CONNECTIONS_MIN,
        "the node may open {files} files and needs {kept} for the store and its peers, and more for clients; raise the \
         limit (ulimit -Hn, LimitNOFILE=)"
    );
    let connections_max = left.min(Budget::of(config).connections());
    if before != Some(connections_max) {
        tracing::info!(
            files,
            kept,
            connections_max,
            "open files: some are kept for the store and the peers, clients may have the rest as far as memory_max \
             allows"
        );
    }
    Ok(connections_max)
}
