//! The ways to get rid of a bad file. The store *rewrites* one by itself if it can name every record that is lost. A
//! *discard* gives up damaged blocks, whose *names* (storage keys) are unknown, once the node has ordered it. A
//! *salvage* copies all tables, for a node that has no other replicas. All keep what can be read, and never let an
//! older version resurface in place of a lost one.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::compaction::MoveDown;
use lsm_tree::{AbstractTree, Slice};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Corruption, PageSize, StoreError};

use crate::base::lock::lock;
use crate::base::ranges::NameRange;
use crate::disk::bad_files::Verdict;
use crate::disk::page_cache::Wait;
use crate::tables::entries::Found;
use crate::tables::error::{guard, is_lost, to_store_error};
use crate::tables::repair::Step;
use crate::tables::rewrite::{intact_entries, newest_of_each};
use crate::tables::trees::Tables;
use crate::tables::verify::FileVerifier;
use crate::tables::writes::{Item, flush, merge};
use crate::wal::format::NO_RECORD;

/// A name above all others.
const BEYOND_ALL: Bytes = Bytes::from_static(&[0xff; 5]);

/// Some of the records that the corrupt blocks of a range have spared.
#[derive(Default)]
pub(crate) struct IntactPage {
    pub entries: Vec<(Slice, Option<Found>)>,
    /// Where the rest of the range begins.
    pub next: Option<Bytes>,
}

impl Tables {
    /// Records damage that a merge (compaction) or `probe` has found. The scrub, the background check for damage,
    /// reports it to the node, and merges pause until the damaged file is discarded.
    pub(crate) fn add_corruption(&self, corrupt: Vec<Corruption>) {
        self.is_damaged.fetch_or(!corrupt.is_empty(), Relaxed);
        lock(&self.corrupt).extend(corrupt);
    }

    /// True while merges wait for a damaged file to be discarded.
    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    /// Lets merges run again. If damage is left, the next merge meets it again and reports it.
    pub(crate) fn resume_merges(&self) {
        self.is_damaged.store(false, Relaxed);
    }

    /// Rereads the files that have had I/O errors, and returns those whose errors persist.
    pub(crate) fn probe(&self) -> Vec<PathBuf> {
        self.read_errors.probe(&self.records.control_file(), Instant::now())
    }

    /// True if the scrub has damage to report.
    pub(crate) fn has_reports(&self) -> bool {
        let has_ranges = !lock(&self.corrupt).is_empty();
        has_ranges || !lock(&self.damaged_records).is_empty()
    }

    /// Pauses merges if a file awaits its rewrite, and says whether one does.
    pub(crate) fn pause_for_rewrite(&self) -> bool {
        let is_awaited = self.read_errors.bad_files.await_rewrite();
        self.is_damaged.fetch_or(is_awaited, Relaxed);
        is_awaited
    }

    /// Verifies a suspected file, or takes a step of a rewrite. False if nothing is due. `is_in_log` says whether the
    /// WAL has a newer version of a name.
    pub(crate) fn mend(&self, now: Instant, is_in_log: &dyn Fn(&[u8]) -> bool) -> bool {
        let Ok(_alone) = self.repairing.try_lock() else {
            return false;
        };
        self.forget_replaced();
        let bad_files = &self.read_errors.bad_files;
        let Some((file, verdict)) = bad_files.next(now) else {
            return false;
        };
        if self.await_saving() {
            return false;
        }
        let begun = Instant::now();
        let done = match verdict {
            Verdict::Suspected => self.verify_suspected(&file),
            Verdict::Mismatched | Verdict::Damaged => self.repair_or_report(&file, &[], is_in_log).map(drop),
        };
        if let Err(error) = done {
            tracing::warn!(%error, file = %file.display(), "a bad file can't be rewritten for now");
            bad_files.postpone(&file, now + begun.elapsed());
        }
        true
    }

    /// Gives up the damaged blocks that were reported for a file, as far as they lie within the range of the order.
    pub(crate) fn discard(&self, order: &Corruption, is_in_log: &dyn Fn(&[u8]) -> bool) -> Result<(), StoreError> {
        let _alone = lock(&self.repairing);
        let file = Path::new(&order.file);
        let mut may_lose = self.read_errors.bad_files.take_report(file, Instant::now());
        may_lose.retain(|lost| order.first <= lost.first && lost.last <= order.last);
        let is_done = self
            .repair_or_report(file, &may_lose, is_in_log)
            .unwrap_or_else(|error| {
                tracing::error!(%error, file = order.file, "a damaged file can't be given up");
                false
            });
        self.resume_merges();
        is_done.then_some(()).ok_or(StoreError::Unreadable)
    }

    fn verify_suspected(&self, path: &Path) -> io::Result<()> {
        if let Some((number, file)) = self.files().into_iter().find(|(_, file)| file.path == path) {
            let is_closed = || self.records.control.is_closed.load(Relaxed);
            let corrupt = FileVerifier::default().verify(self, number, &file, is_closed)?;
            lock(&self.corrupt).extend(corrupt);
        }
        Ok(())
    }

    /// Takes a step of a repair. False if it would lose more than it may, which is then reported.
    fn repair_or_report(
        &self,
        file: &Path,
        may_lose: &[NameRange],
        is_in_log: &dyn Fn(&[u8]) -> bool,
    ) -> io::Result<bool> {
        if !self.paths().contains(file) {
            return Ok(true);
        }
        if let Step::WouldLose(lost) = self.repair(file, may_lose, is_in_log)? {
            let corrupt = self.report(file, lost);
            lock(&self.corrupt).extend(corrupt);
            return Ok(false);
        }
        if !self.paths().contains(file) {
            tracing::info!(file = %file.display(), "a file was replaced by a copy of all that it had intact");
        }
        self.forget_replaced();
        Ok(true)
    }

    fn forget_replaced(&self) {
        if !self.read_errors.bad_files.is_empty() {
            let paths = self.paths();
            self.forget_bad_files(|path| !paths.contains(path));
            lock(&self.corrupt).retain(|corrupt| paths.contains(Path::new(&corrupt.file)));
        }
    }

    fn paths(&self) -> BTreeSet<PathBuf> {
        self.files().into_values().map(|file| file.path).collect()
    }

    /// Rewrites the files that need no discard. True if records are still unreadable then.
    pub(crate) fn needs_salvage(&self) -> bool {
        for (number, file) in self.files() {
            // A file that can't be read fails the scan below.
            let _ = FileVerifier::default().verify(self, number, &file, || false);
        }
        while self.mend(Instant::now(), &|_| false) {}
        let mut entries = self.entries(b"");
        !entries.all(|entry| entry.is_ok_and(|(_, stored)| stored.as_deref() != Some(NO_RECORD)))
    }

    /// Reads the first records from `first` on that a look-up can still read.
    pub(crate) fn intact_page(
        &self,
        first: Bytes,
        end: Option<Bytes>,
        size: PageSize,
    ) -> Result<IntactPage, StoreError> {
        let last = end.unwrap_or(BEYOND_ALL);
        let range = NameRange { first, last };
        let runs = self.records.read().runs.clone();
        let mut page = IntactPage::default();
        let mut bytes = 0;
        for (passed, entry) in newest_of_each(intact_entries(&runs, &range, &self.read_errors)).enumerate() {
            let name = entry.map_err(to_store_error)?.key.user_key;
            if name[..] == range.last {
                break;
            } else if passed > 0 && (passed >= size.records_max as usize || bytes >= size.bytes_max) {
                page.next = Some(Bytes::copy_from_slice(&name));
                break;
            }
            // The look-up fails if a corrupt block may have a newer version.
            match guard(|| self.records.read().get(&name, Wait::Always)) {
                Ok(Some(stored)) => {
                    bytes += stored.len();
                    page.entries.push((name, Some(Found::Whole(stored[..].into()))));
                }
                Err(error) if !is_lost(&error) => return Err(to_store_error(error)),
                Ok(None) | Err(_) => {}
            }
        }
        Ok(page)
    }

    /// Copies all readable records into the empty tables `to`. Returns the number of entries of which not even the name
    /// could be read.
    pub(crate) fn copy_readable(&self, to: &Self) -> io::Result<usize> {
        let current = self.records.read();
        let mut unread = current.tree.approximate_len();
        let all = NameRange {
            first: Bytes::new(),
            last: BEYOND_ALL,
        };
        let entries = intact_entries(&current.runs, &all, &self.read_errors).inspect(|_| unread -= 1);
        let items = newest_of_each(entries)
            .map(|entry| self.read_or_remove(Bytes::copy_from_slice(&entry?.key.user_key)))
            .filter_ok(|item| item.1.is_some());
        flush(&to.records, items)?;
        // Move the copy to the last level, or the next merge would have to take all of it at once.
        merge(&to.records, MoveDown(0, 6))?;
        Ok(unread)
    }

    /// Reads a name's record for rewriting. The item is a removal if the record was removed or is lost.
    fn read_or_remove(&self, name: Bytes) -> Item {
        match guard(|| self.records.read().get(&name, Wait::Always)) {
            Ok(stored) if stored.as_deref() != Some(NO_RECORD) => Ok((name, stored)),
            Err(error) if !is_lost(&error) => Err(error),
            Ok(_) | Err(_) => {
                let key = RecordKey::from_bytes(&name).map(tracing::field::debug);
                tracing::warn!(key, "a record can't be read and is removed from this node's tables");
                Ok((name, None))
            }
        }
    }
}
