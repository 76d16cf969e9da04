//! The repair of damaged value files. Such a file stays in use until the tables lead only to its intact values, and is
//! then rewritten. So a lost value stays in sight, and a copy of the file can still be put back.
//! ```text
//! suspected ──verified──▶ damaged ──the tables are searched──▶ lost records reported ──all replaced──▶ rewritten
//! ```

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use bytes::Bytes;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::Direction;

use crate::base::lock::lock;
use crate::base::priority::yield_if_due;
use crate::disk::page_cache::Wait;
use crate::tables::error::guarded;
use crate::tables::trees::Tables;
use crate::values::file::ValueFile;

/// A search passes this many entries in one step, so that cleaning goes on meanwhile.
const STEP_ENTRIES: usize = 50_000;
/// A search is for at most so many files, whose intact numbers it holds in memory.
const SEARCHED_FILES_MAX: usize = 64;
/// All repairs together remember at most so many lost records. Further ones wait for another search, or the scrub.
const LOST_RECORDS_MAX: usize = 10_000;

/// The repairs under way. The cleaner's thread drives them.
#[derive(Default)]
pub(crate) struct ValueRepairs {
    /// In the order of their files.
    searched: Vec<Repair>,
    /// The *name* (storage key) at which the search goes on.
    next: Bytes,
    /// Those that wait for the replacement of their lost records.
    waiting: Vec<Repair>,
}

struct Repair {
    file: Arc<ValueFile>,
    modified_at: Option<SystemTime>,
    /// The numbers of the intact values, until the search ends.
    intact: Vec<u64>,
    intact_count: usize,
    /// The names that lead to a lost value, with its number.
    lost: Vec<(Bytes, u64)>,
    has_all_lost: bool,
}

/// What a step has found.
#[derive(Default, PartialEq, Eq, Debug)]
pub(crate) struct Progress {
    /// The next step is due at once.
    pub has_more: bool,
    /// The WAL has the replacements of a file's lost records.
    pub awaits_flush: bool,
}

fn modified_at(file: &ValueFile) -> Option<SystemTime> {
    file.path.metadata().and_then(|found| found.modified()).ok()
}

impl ValueRepairs {
    /// `is_in_log` says whether the WAL has a newer version of a name.
    pub(crate) fn step(&mut self, tables: &Tables, now: Instant, is_in_log: &dyn Fn(&[u8]) -> bool) -> Progress {
        // Somebody may have put a copy in a file's place.
        if tables.values.adopt_copies().is_ok_and(|has_adopted| has_adopted) {
            tables.records.publish_values();
        }
        let stands = |repair: &Repair| repair.file.is_bad() && modified_at(&repair.file) == repair.modified_at;
        self.waiting.retain(stands);
        self.searched.retain(stands);
        if self.searched.is_empty() {
            self.begin_search(tables, now);
        }
        if !self.searched.is_empty()
            && let Err(error) = self.search(tables, is_in_log)
        {
            for repair in self.searched.drain(..) {
                postpone(tables, &repair.file, now, &error);
            }
        }
        let mut progress = Progress {
            has_more: !self.searched.is_empty(),
            awaits_flush: false,
        };
        self.waiting.retain_mut(|repair| {
            let is_replaced = |(name, number): &(Bytes, u64)| {
                (tables.leads_to(name, *number, Wait::Always)).is_ok_and(|leads| !leads)
            };
            while repair.lost.last().is_some_and(is_replaced) {
                repair.lost.pop();
            }
            if !repair.lost.is_empty() {
                progress.awaits_flush |= repair.lost.iter().all(|lost| is_in_log(&lost.0) || is_replaced(lost));
                return true;
            } else if !repair.has_all_lost {
                tables.values.common.bad_files.postpone(&repair.file.path, now);
            } else if let Err(error) = repair.rewrite(tables) {
                postpone(tables, &repair.file, now, &error);
            }
            false
        });
        progress
    }

    fn begin_search(&mut self, tables: &Tables, now: Instant) {
        let due = tables.values.common.bad_files.due(now);
        if due.is_empty() {
            return;
        }
        let files = tables.values.files();
        let is_waiting = |file: &Arc<ValueFile>| self.waiting.iter().any(|repair| Arc::ptr_eq(&repair.file, file));
        let settled = files.0[..tables.values.settled(&files)].iter();
        let chosen = settled.filter(|file| due.binary_search(&file.path).is_ok() && !is_waiting(file));
        for file in chosen.take(SEARCHED_FILES_MAX) {
            match Repair::begin(file) {
                Ok(repair) => self.searched.extend(repair),
                Err(error) => postpone(tables, file, now, &error),
            }
        }
        self.next.clear();
    }

    /// Passes the next entries of the tables, and reports the records whose values are lost.
    fn search(&mut self, tables: &Tables, is_in_log: &dyn Fn(&[u8]) -> bool) -> io::Result<()> {
        let known = self
            .searched
            .iter()
            .chain(&self.waiting)
            .map(|repair| repair.lost.len());
        let mut room = LOST_RECORDS_MAX.saturating_sub(known.sum());
        let _scan = Arc::clone(&lock(&tables.records.scans));
        let snapshot = tables.records.read();
        let values = snapshot.values.clone();
        let entries = guarded(snapshot.newest(&self.next, None, Direction::Forwards));
        drop(snapshot);
        for (passed, entry) in entries.enumerate() {
            yield_if_due();
            let entry = entry?;
            let name = &entry.key.user_key;
            if passed == STEP_ENTRIES {
                self.next = Bytes::copy_from_slice(name);
                return Ok(());
            }
            let Some(pointer) = values.pointer_of(&entry) else {
                continue;
            };
            let at = (self.searched).partition_point(|repair| repair.file.name.end <= pointer.number);
            let Some(repair) = self.searched.get_mut(at).filter(|repair| repair.lacks(pointer.number)) else {
                continue;
            };
            // Each file gets one, or it could wait for ever behind another file's records.
            if room == 0 && !repair.lost.is_empty() {
                repair.has_all_lost = false;
                continue;
            }
            room = room.saturating_sub(1);
            repair.lost.push((Bytes::copy_from_slice(name), pointer.number));
            if !is_in_log(name) {
                lock(&tables.damaged_records).extend(RecordKey::from_bytes(name));
            }
        }
        for repair in &mut self.searched {
            repair.intact = Vec::new();
        }
        self.waiting.append(&mut self.searched);
        Ok(())
    }
}

impl Repair {
    /// `None` if the file is intact after all.
    fn begin(file: &Arc<ValueFile>) -> io::Result<Option<Self>> {
        let modified_at = modified_at(file);
        match file.verify() {
            Err(error) if error.kind() == ErrorKind::InvalidData => file.record_damage(&error),
            verified => return verified.map(|()| None),
        }
        file.forget_found();
        let intact = Vec::from_iter(file.remains()?.frames.iter().map(|frame| frame.number));
        Ok(Some(Self {
            file: Arc::clone(file),
            modified_at,
            intact_count: intact.len(),
            intact,
            lost: Vec::new(),
            has_all_lost: true,
        }))
    }

    fn lacks(&self, number: u64) -> bool {
        number >= self.file.name.first && self.intact.binary_search(&number).is_err()
    }

    fn rewrite(&self, tables: &Tables) -> io::Result<()> {
        let path = &self.file.path;
        let remains = self.file.remains()?;
        if remains.frames.iter().count() != self.intact_count {
            return Err(io::Error::other("it has changed since the tables were searched"));
        }
        let kept = path.with_extension("kept");
        if remains.has_holes && std::fs::hard_link(path, &kept).is_ok() {
            tracing::warn!(kept = %kept.display(), "a file with I/O errors is kept: delete it if you like");
        }
        let old = std::slice::from_ref(&self.file);
        tables.rewrite_values(old, |writer| tables.copy_live(&remains.frames, writer, false))?;
        tables.values.common.bad_files.forget(|bad| bad == path);
        tracing::info!(file = %path.display(), "a file was replaced by a copy of all that it had intact");
        Ok(())
    }
}

fn postpone(tables: &Tables, file: &ValueFile, now: Instant, error: &io::Error) {
    tracing::warn!(%error, file = %file.path.display(), "a bad file can't be rewritten for now");
    tables.values.common.bad_files.postpone(&file.path, now);
}
