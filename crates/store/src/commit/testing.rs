//! A store without threads, for unit tests.

use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use torc_core::base::id::Token;
use torc_core::model::storage::{StoreHealth, StoreReply};

use crate::api::completions::Completions;
use crate::base::testing::{SALT, directory};
use crate::commit::writer::Writer;
use crate::shared::state::Shared;
use crate::tables::trees::Tables;
use crate::wal::recovery::recover;

struct Nobody;

impl Completions for Nobody {
    fn stored(&self, _: &mut Vec<(Token, StoreReply)>) {}
    fn health(&self, _: StoreHealth) {}
}

/// A log and tables that nobody has written to, without threads.
pub(crate) fn new_log() -> (TempDir, Arc<Shared>, Writer) {
    new_log_in(directory())
}

pub(crate) fn new_log_in(dir: TempDir) -> (TempDir, Arc<Shared>, Writer) {
    let found = recover(&dir.path().join("log"), SALT).expect("new");
    let tables = Tables::open(&dir.path().join("tables"), 1 << 20).expect("new");
    let shared = Arc::new(Shared::new(found.log, tables, Arc::new(Nobody)));
    let writer = Writer::new(&shared, Duration::ZERO, usize::MAX, found.end);
    (dir, shared, writer.expect("writable"))
}
