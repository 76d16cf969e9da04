//! One file of the write-ahead log.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use crate::base::lock::lock;
use crate::disk::errors::is_media_error;
use crate::disk::files::{is_displaced, is_shared};
use crate::disk::page_cache::{self, Wait};
use crate::disk::replace::{copy_to, move_aside};
use crate::wal::format::{BATCH_HEAD_BYTES, Extent, Position, Salt, WalBatch, read_batch};

/// A segment ends with the batch that reaches this size. Smaller segments would make more tables to merge, and larger
/// ones would make a start take longer.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;
/// About what a stored form adds to a plain value.
const FORM_BYTES: usize = 32;

/// An open segment. Whoever may still read it holds an `Arc` of it, which keeps it from being released.
#[derive(Debug)]
pub(crate) struct Segment {
    pub number: u32,
    /// Replaced with a copy if it loses its name, or gets a second one.
    file: Mutex<Arc<File>>,
    /// The length that the store has given the file. Locked while the file is written or replaced.
    length: Mutex<u64>,
    /// Another program has truncated the file. It is neither read nor written any more.
    is_cut: AtomicBool,
    /// The segment's records and metadata are durable in tables. It is *released* (its file is deleted or kept for
    /// reuse) once nobody holds it or an older segment.
    is_flushed: AtomicBool,
    /// The segment's release has begun: the file may be gone, or already reused for a later segment.
    pub(super) is_being_released: AtomicBool,
    /// Up to this offset the file consists of complete, durable batches.
    pub durable_bytes: AtomicU64,
    /// How many reads of the file scans have made.
    pub scan_reads: AtomicU64,
    /// A scrub or a read has found a fault in the file. The segment is to be released soon, and its file is not reused.
    pub(super) is_damaged: AtomicBool,
    pub(super) is_damage_reported: AtomicBool,
}

impl Segment {
    pub(crate) fn new(number: u32, file: File) -> Self {
        Self {
            number,
            length: Mutex::new(file.metadata().map_or(0, |metadata| metadata.len())),
            file: Mutex::new(Arc::new(file)),
            is_cut: AtomicBool::new(false),
            is_flushed: AtomicBool::new(false),
            is_being_released: AtomicBool::new(false),
            durable_bytes: AtomicU64::new(0),
            scan_reads: AtomicU64::new(0),
            is_damaged: AtomicBool::new(false),
            is_damage_reported: AtomicBool::new(false),
        }
    }

    pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
        dir.join(format!("{number:08x}.log"))
    }

    pub(crate) fn file(&self) -> Arc<File> {
        Arc::clone(&lock(&self.file))
    }

    pub(crate) fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut length = lock(&self.length);
        let end = offset + bytes.len() as u64;
        // A write that restores the file's length would hide a truncation.
        if end >= *length {
            self.record_if_shorter(*length);
        }
        self.ensure_uncut()?;
        self.file().write_all_at(bytes, offset)?;
        *length = end.max(*length);
        Ok(())
    }

    /// Durably replaces the mark with which the file at `path` begins. That needs its own handle: the kernel reports a
    /// failed write once per handle, and the writer must get that report.
    pub(super) fn replace_first_mark(&self, path: &Path, mark: &[u8]) -> io::Result<()> {
        if is_shared(path) {
            self.own(path)?;
        }
        let no_copying = lock(&self.length);
        let file = File::options().write(true).open(path)?;
        if is_displaced(&self.file(), path) {
            return Err(io::Error::other("another file is in the place of a segment"));
        }
        self.ensure_uncut()?;
        file.write_all_at(mark, 0)?;
        drop(no_copying);
        file.sync_data()
    }

    /// Goes on in a durable copy of the file, whose only name is `path`.
    pub(super) fn own(&self, path: &Path) -> io::Result<()> {
        let length = lock(&self.length);
        let original = self.file();
        self.ensure_uncut()?;
        if is_displaced(&original, path) {
            move_aside(path)?;
        }
        let copy = copy_to(path, &original, original.metadata()?.len().max(*length))?;
        *lock(&self.file) = Arc::new(copy);
        Ok(())
    }

    /// True if `path` no longer leads to the file.
    pub(super) fn is_displaced(&self, path: &Path) -> bool {
        let _no_copying = lock(&self.length);
        is_displaced(&self.file(), path)
    }

    /// True if another program has truncated the file.
    pub(super) fn is_cut(&self) -> bool {
        let length = *lock(&self.length);
        self.record_if_shorter(length);
        self.is_cut.load(Ordering::Relaxed)
    }

    /// Ends a truncated file with a mark that says how far it was durable.
    pub(super) fn mark_cut(&self, salt: Salt) -> io::Result<()> {
        let _no_writing = lock(&self.length);
        let file = self.file();
        let durable = Position::new(self.number, self.durable_bytes.load(Ordering::Acquire) as usize);
        if file.metadata()?.len() < durable.offset() {
            file.write_all_at(WalBatch::default().begin(durable).seal(durable, salt), durable.offset())?;
            file.sync_data()?;
        }
        Ok(())
    }

    /// True if the file no longer begins as this segment.
    pub(super) fn is_overwritten(&self, salt: Salt) -> bool {
        let seems_so = || begins_segment(&self.file(), self.number, salt).is_ok_and(|begins| !begins);
        // The first mark may just be being replaced.
        seems_so() && {
            let _no_writing = lock(&self.length);
            seems_so()
        }
    }

    fn record_if_shorter(&self, length: u64) {
        let is_shorter = self.file().metadata().is_ok_and(|found| found.len() < length);
        self.is_cut.fetch_or(is_shorter, Ordering::Relaxed);
    }

    fn ensure_uncut(&self) -> io::Result<()> {
        match self.is_cut.load(Ordering::Relaxed) {
            true => Err(io::Error::other("another program has truncated a segment of the log")),
            false => Ok(()),
        }
    }

    /// Reads a value in its stored form; `None` if the name was removed.
    pub(crate) fn read(&self, extent: Extent, wait: Wait) -> io::Result<Option<Bytes>> {
        wait.allow_value(extent.bytes)?;
        let mut stored = vec![0; extent.bytes as usize];
        self.read_into(extent, &mut stored, wait)?;
        if let Some(sum) = extent.sum {
            let value = std::mem::replace(&mut stored, Vec::with_capacity(extent.bytes as usize + FORM_BYTES));
            sum.restore(&value, &mut stored);
        }
        Ok((!extent.is_removal()).then(|| stored.into()))
    }

    /// Replaces the contents of a buffer with the bytes of an extent.
    pub(super) fn read_into(&self, extent: Extent, stored: &mut Vec<u8>, wait: Wait) -> io::Result<()> {
        debug_assert_eq!(extent.at.segment(), self.number, "a place of another segment");
        stored.resize(extent.bytes as usize, 0);
        self.ensure_uncut()?;
        page_cache::read_at(&self.file(), stored, extent.at.offset(), wait).inspect_err(|error| {
            self.is_damaged.fetch_or(is_media_error(error), Ordering::Relaxed);
        })
    }

    /// Notes that the segment's records and metadata are durable in tables.
    pub(crate) fn flushed(&self) {
        self.is_flushed.store(true, Ordering::Release);
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.is_flushed.load(Ordering::Acquire)
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }
}

/// True if the file begins with the first mark of this segment.
pub(super) fn begins_segment(file: &File, number: u32, salt: Salt) -> io::Result<bool> {
    let mut mark = [0; BATCH_HEAD_BYTES];
    match file.read_exact_at(&mut mark, 0) {
        Ok(()) => Ok(read_batch(&mark, Position::new(number, 0), salt).is_some()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error),
    }
}
