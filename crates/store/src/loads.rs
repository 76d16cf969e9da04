//! Cache misses: how records are loaded, and which operations wait for each load. A load that a write overtakes still
//! answers those who asked before the write, but must not enter the cache.

use std::sync::Arc;
use std::time::Instant;

use smallvec::SmallVec;
use torc_core::base::id::Token;
use torc_core::base::map::FastMap;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::StoreError;

use crate::shared::{Shared, lock};

/// The other operations that wait for the same record.
pub(crate) type Others = SmallVec<[Token; 2]>;

/// The loads under way, as the node thread knows them.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    loads: FastMap<Token, (RecordKey, Others)>,
    /// The loads that no write has overtaken.
    newest: FastMap<RecordKey, Token>,
}

impl Loads {
    /// Waits for a record; true if it must be asked for, under this token.
    pub(crate) fn wait(&mut self, token: Token, key: &RecordKey) -> bool {
        if let Some(first) = self.newest.get(key)
            && let Some((_, others)) = self.loads.get_mut(first)
        {
            others.push(token);
            return false;
        }
        self.newest.insert(key.clone(), token);
        self.loads.insert(token, (key.clone(), Others::new()));
        true
    }

    /// The record was written, so a load of it in flight is stale.
    pub(crate) fn written(&mut self, key: &RecordKey) {
        if !self.newest.is_empty() {
            self.newest.remove(key);
        }
    }

    /// Records were discarded, so all loads in flight are stale.
    pub(crate) fn all_old(&mut self) {
        self.newest.clear();
    }

    /// Finishes a load. Returns its key if the record may be cached, and the other waiters. `None` if the token is not
    /// a load's.
    pub(crate) fn loaded(&mut self, token: Token) -> Option<(Option<RecordKey>, Others)> {
        let (key, others) = self.loads.remove(&token)?;
        let is_newest = self.newest.get(&key) == Some(&token);
        if is_newest {
            self.newest.remove(&key);
        }
        Some((is_newest.then_some(key), others))
    }
}

/// Reads a record, and notes how long that took.
pub(crate) fn load(shared: &Shared, key: &RecordKey) -> Result<Option<Arc<Record>>, StoreError> {
    let found = lock(&shared.unflushed).find(key.as_bytes());
    let begun = Instant::now();
    let stored = found.map_or_else(|| shared.tables.get(key.as_bytes()), |found| found.read());
    let delay = lock(&shared.faults).read_delay;
    std::thread::sleep(delay);
    shared.pace.note(begun.elapsed());
    let decoded = stored?.map(|stored| codec::read(&stored).map(Arc::new)).transpose();
    decoded.map_err(|_| StoreError::Damaged)
}
