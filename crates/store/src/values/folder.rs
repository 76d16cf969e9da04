//! The folder of value files: which are in force, and how new ones take their places. Only a flush adds numbers. Only
//! the cleaner replaces files, apart from those of failed flushes. A replaced file is deleted once its replacement is
//! durable and no reader pins it.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};

use crate::base::lock::lock;
use crate::disk::bad_files::Verdict;
use crate::disk::errors::is_absent;
use crate::disk::files::sync_parent;
use crate::disk::page_cache::Wait;
use crate::disk::read_errors::ReadErrors;
use crate::disk::replace::remove_unfinished;
use crate::disk::shrink::shrink;
use crate::values::choice::SLOWING_PERCENT;
use crate::values::file::{Common, ValueFile};
use crate::values::file_name::{FileName, Listing, end_mark, parse_end_mark};
use crate::values::set::ValueSet;
use crate::values::writer::ValueWriter;

/// The cleaner joins neighbours up to this size.
const FILE_BYTES: u64 = 32 << 20;
/// Without an end mark, so many numbers after the last file count as missing. No node has that many values.
const UNMARKED_NUMBERS: u64 = 1 << 36;

pub(crate) struct ValueFolder {
    pub common: Arc<Common>,
    /// Tests make it smaller.
    pub file_bytes: AtomicU64,
    files: Mutex<ValueSet>,
    /// The files that were replaced, and wait for their last readers.
    retired: Mutex<Vec<Arc<ValueFile>>>,
    /// The flushes of all numbers below this are durable in the tables.
    settled_end: AtomicU64,
    /// How many flushes have ended, from 1 on.
    pub flushes: AtomicU64,
    /// How many more bytes flushes have added than the cleaner has freed, since there is too much garbage.
    pub debt_bytes: AtomicU64,
    /// The number in the name of the end mark.
    pub(super) marked_end: Mutex<u64>,
    /// The position of the file with which the next search for missing ones begins.
    pub(super) watched: AtomicUsize,
    pub(super) has_missing: AtomicBool,
    unfinished_bytes: AtomicU64,
}

/// The names of the value files in a folder, and the numbers of its end marks.
fn names_in(dir: &Path) -> io::Result<(Vec<FileName>, Vec<u64>)> {
    let mut names = Vec::new();
    let mut ends = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name();
        names.extend(name.to_str().and_then(FileName::parse));
        ends.extend(name.to_str().and_then(parse_end_mark));
    }
    Ok((names, ends))
}

/// A file of a listing. One that is missing is noted for its repair.
fn found_file(name: FileName, common: &Arc<Common>) -> Arc<ValueFile> {
    let found = common.dir.join(name.to_string()).metadata();
    let file = ValueFile::new(name, found.map_or(0, |found| found.len()), common);
    if file.bytes == 0 {
        common.bad_files.record(&file.path, Verdict::Suspected);
    }
    file
}

impl ValueFolder {
    /// True if `dir` was made completely, and has not been emptied since.
    pub(crate) fn exists(dir: &Path) -> io::Result<bool> {
        match names_in(dir) {
            Err(error) if is_absent(&error) => Ok(false),
            names => names.map(|(names, ends)| !names.is_empty() || !ends.is_empty()),
        }
    }

    /// Opens or creates the folder. It reads no file. The tables that it belongs to must be durable as they are.
    pub(crate) fn open(
        dir: &Path,
        cache_bytes: u64,
        open_files_max: usize,
        errors: &Arc<ReadErrors>,
    ) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        remove_unfinished(dir);
        let (names, ends) = names_in(dir)?;
        let listed_end = names.iter().map(|name| name.end).max();
        let marked_end = ends.iter().copied().max();
        // The mark sorts last, so an interrupted copy of the folder lacks it together with the newest files.
        let least_end = marked_end.unwrap_or(listed_end.map_or(0, |end| end + UNMARKED_NUMBERS));
        let end = least_end.max(listed_end.unwrap_or(0));
        let listing = Listing::of(names, 0..end)?;
        let common = Arc::new(Common::new(dir.to_owned(), cache_bytes, open_files_max, errors));
        let files = Vec::from_iter(listing.in_force.into_iter().map(|name| found_file(name, &common)));
        for file in files.iter().take(common.open_files_max) {
            // An open file can be put back if it is deleted. A read reports one that does not open.
            let _ = file.open(Wait::Always);
        }
        let files = ValueSet(files.into());
        let retired = listing
            .replaced
            .into_iter()
            .map(|name| ValueFile::new(name, 0, &common));
        let folder = Self {
            file_bytes: AtomicU64::new(FILE_BYTES),
            settled_end: AtomicU64::new(files.end()),
            files: Mutex::new(files),
            retired: Mutex::new(retired.collect()),
            flushes: AtomicU64::new(1),
            debt_bytes: AtomicU64::new(0),
            marked_end: Mutex::new(end),
            watched: AtomicUsize::new(0),
            has_missing: AtomicBool::new(false),
            unfinished_bytes: AtomicU64::new(0),
            common,
        };
        // A kill may have come between a file's rename and this sync. The mark must not become durable before the file.
        folder.sync()?;
        if marked_end != Some(end) {
            match marked_end {
                Some(marked) => std::fs::rename(dir.join(end_mark(marked)), dir.join(end_mark(end)))?,
                None => drop(File::create(dir.join(end_mark(end)))?),
            }
            folder.sync()?;
        }
        sync_parent(dir)?;
        folder.delete_retired(|| false)?;
        Ok(folder)
    }

    pub(crate) fn files(&self) -> ValueSet {
        lock(&self.files).clone()
    }

    /// The number of files, from the first on, that the cleaner may judge by the tables.
    pub(crate) fn settled(&self, files: &ValueSet) -> usize {
        files.position_of(self.settled_end.load(Acquire))
    }

    pub(crate) fn writer(&self, first: u64) -> io::Result<ValueWriter<'_>> {
        ValueWriter::new(first, &self.common, &self.unfinished_bytes)
    }

    /// Durably adds the file of a flush, whose numbers follow those of all others.
    pub(crate) fn append(&self, writer: ValueWriter<'_>, numbers: Range<u64>) -> io::Result<()> {
        let file = writer.finish(FileName {
            first: numbers.start,
            end: numbers.end,
            generation: 1,
        })?;
        self.put_new_in_force(&file, 0);
        self.debt_bytes.fetch_add(file.bytes, Relaxed);
        self.pay_debt(0);
        self.sync()?;
        let mut marked_end = lock(&self.marked_end);
        let [old, new] = [*marked_end, numbers.end].map(|end| self.common.dir.join(end_mark(end)));
        // A mark that lags only hides the loss of the newest files until they are read.
        if std::fs::rename(old, new).is_ok() {
            *marked_end = numbers.end;
        }
        Ok(())
    }

    /// A flush has become durable in the tables. It supersedes all that have failed before it.
    pub(crate) fn on_flushed(&self) {
        self.settled_end.store(self.files().end(), Release);
        self.flushes.fetch_add(1, Relaxed);
    }

    /// Puts in force the copies that somebody has brought of files which the start has missed. False if there are none.
    pub(crate) fn adopt_copies(&self) -> io::Result<bool> {
        let files = self.files();
        let gaps = Vec::from_iter(files.0.iter().filter(|file| file.name.is_missing()));
        if gaps.is_empty() {
            return Ok(false);
        }
        let (names, _) = names_in(&self.common.dir)?;
        let mut has_adopted = false;
        for gap in gaps {
            let FileName { first, end, .. } = gap.name;
            let copies = Vec::from_iter(names.iter().copied().filter(|it| first <= it.first && it.end <= end));
            if copies.is_empty() {
                continue;
            }
            let listed = Listing::of(copies, first..end)?.in_force;
            let copies = Vec::from_iter(listed.into_iter().map(|name| found_file(name, &self.common)));
            for copy in &copies {
                self.common.bad_files.record(&copy.path, Verdict::Suspected);
            }
            self.put_in_force(&copies);
            self.common.bad_files.forget(|path| path == gap.path);
            has_adopted = true;
        }
        Ok(has_adopted)
    }

    /// Puts a rewrite in the place of neighbouring files. Readers go on with those until they take the files anew.
    pub(crate) fn replace(
        &self,
        old: &[Arc<ValueFile>],
        writer: ValueWriter<'_>,
        garbage_bytes: u64,
    ) -> io::Result<()> {
        let files = self.files();
        let is_in_force =
            |file: &Arc<ValueFile>| files.file_of(file.name.first).is_some_and(|now| Arc::ptr_eq(now, file));
        if !old.iter().all(is_in_force) {
            return Err(io::Error::other("it has been replaced meanwhile"));
        }
        let file = writer.finish(FileName {
            first: old[0].name.first,
            end: old[old.len() - 1].name.end,
            generation: old.iter().map(|file| file.name.generation).fold(0, u64::max) + 1,
        })?;
        self.put_new_in_force(&file, garbage_bytes);
        lock(&self.retired).extend_from_slice(old);
        let old_bytes: u64 = old.iter().map(|file| file.bytes).sum();
        self.pay_debt(old_bytes.saturating_sub(file.bytes));
        Ok(())
    }

    /// Deletes the replaced files that nobody reads any more, piece by piece while `is_gradual` holds.
    pub(crate) fn delete_retired(&self, is_gradual: impl Fn() -> bool) -> io::Result<()> {
        let is_unread = |file: &&Arc<ValueFile>| Arc::strong_count(file) == 1;
        let unread = Vec::from_iter(lock(&self.retired).iter().filter(is_unread).cloned());
        if unread.is_empty() {
            return Ok(());
        }
        self.sync()?;
        for file in unread {
            let handle = File::options().write(true).open(&file.path);
            match std::fs::remove_file(&file.path) {
                Err(error) if !is_absent(&error) => return Err(error),
                // Whatever is left of the file is freed when it is closed.
                Ok(()) | Err(_) => _ = handle.and_then(|handle| shrink(&handle, 0, &is_gradual)),
            }
            self.common.bad_files.forget(|path| path == file.path);
            lock(&self.retired).retain(|other| !Arc::ptr_eq(other, &file));
        }
        self.common.forget_deleted();
        Ok(())
    }

    /// The size of the files that are being written, or wait for their deletion.
    pub(crate) fn unfinished_bytes(&self) -> u64 {
        let retired: u64 = lock(&self.retired).iter().map(|file| file.bytes).sum();
        retired + self.unfinished_bytes.load(Relaxed)
    }

    /// The space that the cleaner may fill before it deletes anything.
    pub(crate) fn cleaning_bytes_max(&self) -> u64 {
        self.file_bytes_max().min(self.files().bytes())
    }

    /// A flush begins another file at this size.
    pub(crate) fn file_bytes_max(&self) -> u64 {
        2 * self.file_bytes.load(Relaxed)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        File::open(&self.common.dir)?.sync_all()
    }

    fn put_new_in_force(&self, file: &Arc<ValueFile>, garbage_bytes: u64) {
        file.garbage.store(garbage_bytes, Relaxed);
        file.measured_at.store(self.flushes.load(Relaxed), Relaxed);
        self.put_in_force(std::slice::from_ref(file));
    }

    /// Puts neighbours in the place of the files that have their numbers.
    fn put_in_force(&self, new: &[Arc<ValueFile>]) {
        let mut files = lock(&self.files);
        let before = &files.0[..files.position_of(new[0].name.first)];
        let after = &files.0[files.position_of(new[new.len() - 1].name.end)..];
        *files = ValueSet(before.iter().chain(new).chain(after).cloned().collect());
    }

    fn pay_debt(&self, freed_bytes: u64) {
        let files = self.files();
        if files.garbage_bytes() * 100 <= files.bytes() * SLOWING_PERCENT {
            self.debt_bytes.store(0, Relaxed);
        } else {
            self.debt_bytes
                .update(Relaxed, Relaxed, |debt| debt.saturating_sub(freed_bytes));
        }
    }
}
