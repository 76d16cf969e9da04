//! The boot state: what a starting node reads from the disk, once, before its first operation. These are its *facts*
//! (see [`metadata`]) and its Raft logs.
//!
//! One durable commit counts this boot and removes the clean-shutdown marker. Only with that marker does a node keep
//! its *actor epoch*, the identity under which it numbers its writes. So no number is used again after a crash.

use std::io;
use std::path::Path;

use torc_core::model::storage::{BootState, Direction, GroupLog, StoreError};

use crate::api::error::OpenError;
use crate::api::options::StoreOptions;
use crate::commit::raft_logs::RaftLogs;
use crate::commit::writer::Writer;
use crate::directory::{log_dir, salt_if_ours};
use crate::metadata::{self, Facts};
use crate::reads::scan::Scan;
use crate::shared::state::Shared;
use crate::wal::recovery::read_raft_items;

/// Reads the node's metadata, counts this boot and removes the clean-shutdown marker.
pub(crate) fn boot(
    dir: &Path,
    shared: &Shared,
    raft_logs: &mut RaftLogs,
    writer: &mut Writer,
) -> Result<BootState, OpenError> {
    let mut facts = facts(shared).map_err(|error| unread(dir, error, "what the node knows of itself"))?;
    let nonce = getrandom::u64().map_err(|error| OpenError::io(dir)(error.into()))?;
    let changed = facts.boot(nonce | 1);
    let written = writer.write_now(|batch| changed.iter().for_each(|fact| fact.write(batch)));
    written.map_err(OpenError::io(dir))?;
    facts.state.logs = logs(dir, raft_logs)?;
    Ok(facts.state)
}

/// The Raft logs that a start would find in `options.dir`, as in [`BootState::logs`]; none if it holds no store. This
/// only reads and takes no lock. If another process writes the store meanwhile, its log may seem damaged.
///
/// # Errors
/// Those of [`crate::check`] for a directory that is not this node's, `Damaged` if the write-ahead log is, or the file
/// system's error.
pub fn read_logs(options: &StoreOptions) -> Result<Vec<GroupLog>, OpenError> {
    let Some(salt) = salt_if_ours(options)? else {
        return Ok(Vec::new());
    };
    let items = read_raft_items(&log_dir(&options.dir), salt)?;
    logs(&options.dir, &mut RaftLogs::new(items))
}

fn logs(dir: &Path, raft_logs: &mut RaftLogs) -> Result<Vec<GroupLog>, OpenError> {
    let logs = raft_logs.read_all();
    logs.map_err(|error| unread(dir, error, "the log of a group"))
}

/// A read that merely fails must not be reported as damage, or `--rebuild` would set intact data aside.
fn unread(dir: &Path, error: StoreError, what: &str) -> OpenError {
    match error {
        StoreError::Damaged => OpenError::damaged(dir, what),
        error => OpenError::io(dir)(io::Error::other(error)),
    }
}

fn facts(shared: &Shared) -> Result<Facts, StoreError> {
    let mut facts = Facts::default();
    let mut is_valid = true;
    Scan::new(metadata::range(), Direction::Forwards, usize::MAX, shared).visit_while(|name, value| {
        is_valid = value.is_none_or(|value| facts.read(name, value).is_some());
        is_valid
    })?;
    is_valid.then_some(facts).ok_or(StoreError::Damaged)
}
