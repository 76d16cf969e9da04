//! Paces the [conversion](crate::tables::trees::Tables::convert) of blob files to value files. It converts a *batch*:
//! as many files as half of the spare disk space takes. Then it merges the tables until those files are gone.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use torc_core::base::Backoff;

use crate::base::lock::lock;
use crate::maintenance::health::space_for_merges;
use crate::shared::state::Shared;
use crate::tables::error::is_lost;

/// While the node has clients, a pause of this many times its length follows each file.
const PAUSE_FACTOR: u32 = 2;
/// The pause while nothing can be done. It doubles whenever the merges of a batch free no file.
const RETRY_MIN: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(RETRY_MIN, Duration::from_secs(6 * 3_600));
/// Under steady writes there is always another range to merge. A batch ends after so many merges for each table.
const MERGES_PER_TABLE: usize = 4;

pub(crate) struct Conversion {
    pub due: Instant,
    backoff: Backoff,
    /// How many blob files the last step has found.
    files_count: usize,
    /// The blob files that have no live values any more, or wait for their repair.
    done: BTreeSet<u64>,
    batch_bytes: u64,
    merges_left: usize,
}

impl Conversion {
    pub(crate) fn new() -> Self {
        Self {
            due: Instant::now(),
            backoff: BACKOFF,
            files_count: 0,
            done: BTreeSet::new(),
            batch_bytes: 0,
            merges_left: 0,
        }
    }

    /// Takes a step if one is due. The merger's thread drives it.
    pub(crate) fn advance(&mut self, shared: &Shared) -> io::Result<()> {
        let tables = &shared.tables;
        let begun = Instant::now();
        if begun < self.due {
            return Ok(());
        }
        self.due = begun + RETRY_MIN;
        if tables.writes_blob_files() || tables.is_damaged() {
            return Ok(());
        }
        let files = tables.blob_files();
        if files.len() < std::mem::replace(&mut self.files_count, files.len()) {
            self.backoff = BACKOFF;
        }
        self.done.retain(|done| files.binary_search(done).is_ok());
        if self.done.is_empty() {
            self.merges_left = 0;
            self.batch_bytes = 0;
        }
        if self.merges_left > 0 {
            let has_more = tables.merge_converted(space_for_merges(shared))?;
            self.merges_left = if has_more { self.merges_left - 1 } else { 0 };
            self.batch_bytes = 0;
            if self.merges_left == 0 && tables.blob_files().len() >= files.len() {
                self.due = Instant::now() + self.backoff.next_pause();
                // What is left may have been passed over for damage that has gone.
                self.done.clear();
                return Ok(());
            }
        } else if !self.convert_next(shared, &files)? {
            if self.done.is_empty() {
                return Ok(());
            }
            self.merges_left = MERGES_PER_TABLE * tables.table_count().max(1);
        }
        let factor = if tables.are_rests_allowed() { PAUSE_FACTOR } else { 0 };
        self.due = Instant::now() + factor * begun.elapsed();
        Ok(())
    }

    /// False if no file is left, or the next has no room.
    fn convert_next(&mut self, shared: &Shared, files: &[u64]) -> io::Result<bool> {
        let Some(&number) = files.iter().find(|number| !self.done.contains(number)) else {
            return Ok(false);
        };
        let stats = *lock(&shared.stats);
        let spare_bytes = stats.free_bytes.saturating_sub(stats.free_bytes_min);
        // The batch has taken its bytes from the spare ones already.
        match shared
            .tables
            .convert(number, spare_bytes.saturating_sub(self.batch_bytes) / 2)
        {
            Ok(Some(bytes)) => self.batch_bytes += bytes,
            Ok(None) => return Ok(false),
            Err(error) if is_lost(&error) => tracing::warn!(%error, number, "a blob file is not converted for now"),
            Err(error) => return Err(error),
        }
        self.done.insert(number);
        Ok(true)
    }
}
