//! The boot state: what a starting node reads from the disk, once, before its first operation. These are its *facts*
//! (see [`metadata`]) and its Raft logs.
//!
//! One durable commit counts this boot and removes the clean-shutdown marker. Only with that marker does a node keep
//! its *actor epoch*, the identity under which it numbers its writes. So no number is used again after a crash.

use std::io;
use std::path::Path;

use torc_core::model::storage::{BootState, Direction, StoreError};

use crate::api::error::OpenError;
use crate::commit::raft_logs::RaftLogs;
use crate::commit::writer::Writer;
use crate::metadata::{self, Facts};
use crate::reads::scan::Scan;
use crate::shared::state::Shared;

/// Reads the node's metadata, counts this boot and removes the clean-shutdown marker.
pub(crate) fn boot(
    dir: &Path,
    shared: &Shared,
    raft_logs: &mut RaftLogs,
    writer: &mut Writer,
) -> Result<BootState, OpenError> {
    // A read that merely fails must not be reported as damage, or `--rebuild` would set intact data aside.
    let unread = |error, what| match error {
        StoreError::Damaged => OpenError::damaged(dir, what),
        error => OpenError::io(dir)(io::Error::other(error)),
    };
    let mut facts = facts(shared).map_err(|error| unread(error, "what the node knows of itself"))?;
    let nonce = getrandom::u64().map_err(|error| OpenError::io(dir)(error.into()))?;
    let changed = facts.boot(nonce | 1);
    let written = writer.write_now(|batch| changed.iter().for_each(|fact| fact.write(batch)));
    written.map_err(OpenError::io(dir))?;
    let logs = raft_logs.read_all();
    facts.state.logs = logs.map_err(|error| unread(error, "the log of a group"))?;
    Ok(facts.state)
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
