//! What the disk says when a node starts: read once, before the first operation. This boot is counted and the clean
//! marker is taken away in one durable commit, so that no crash lets a life go on that has not ended cleanly.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::UNIX_EPOCH;

use torc_core::storage::{BootState, LINEAGE_MAX, Meta, StoreError};

use crate::error::OpenError;
use crate::log::Writer;
use crate::meta::{self, Facts};
use crate::scan::Scan;
use crate::shared::Shared;
use crate::tables::Tables;
use crate::unflushed::Unflushed;

/// Reads the facts, counts this boot and takes the marker.
pub(crate) fn boot(
    dir: &Path,
    shared: &Shared,
    unflushed: &mut Unflushed,
    writer: &mut Writer,
) -> Result<BootState, OpenError> {
    let facts = facts(dir, &shared.tables, unflushed)?;
    let (mut state, mut boots) = (facts.state, facts.boots);
    state.incarnation = state.incarnation.saturating_add(1);
    boots.sort_unstable();
    boots.push((state.incarnation, random_nonce()));
    boots.drain(..boots.len().saturating_sub(LINEAGE_MAX));
    state.lineage = boots.iter().map(|boot| boot.1).collect();
    let changed = [
        meta::stored(&Meta::Incarnation(state.incarnation)),
        meta::stored_boot(boots[boots.len() - 1]),
        meta::no_marker(),
    ];
    let written = writer.write_now(|batch| changed.map(|fact| fact.write(batch)));
    for (name, place) in written.map_err(OpenError::io(dir))? {
        unflushed.insert(name, place);
    }
    let logs = unflushed.groups.read_all();
    state.logs = logs.map_err(|_| OpenError::damaged(dir, "the log of a group"))?;
    Ok(state)
}

fn facts(dir: &Path, tables: &Tables, unflushed: &Unflushed) -> Result<Facts, OpenError> {
    let mut facts = Facts::default();
    let mut is_whole = true;
    let all = Scan::new(meta::range(), u32::MAX, usize::MAX, unflushed);
    let read = all.visit(tables, |name, value| {
        is_whole &= facts.read(name, &value).is_some();
        ControlFlow::Continue(())
    });
    match read {
        Ok(()) if is_whole => Ok(facts),
        Ok(()) | Err(StoreError::Damaged) => Err(OpenError::damaged(dir, "what the node knows of itself")),
        Err(error) => Err(OpenError::io(dir)(io::Error::other(error))),
    }
}

fn random_nonce() -> u64 {
    // Two boots of one disk must differ, and no more.
    let time = || UNIX_EPOCH.elapsed().map_or(0, |since| since.as_nanos() as u64);
    getrandom::u64().unwrap_or_else(|_| time()) | 1
}
