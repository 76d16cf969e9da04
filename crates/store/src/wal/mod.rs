//! The write-ahead log (WAL). Every commit is written here first, and acknowledged once it is here. Its names stay in a
//! memtable until a flush has written them to tables; then the segment's file is recycled.
//!
//! ```text
//! node's thread ──encodes──▶ Queue ──a batch──▶ Writer ──write, sync──▶ segment ──▶ names ──▶ answers
//!                                                                                     └──▶ flush ──▶ segment is free
//! ```

mod format;
mod queue;
mod recovery;
#[cfg(test)]
mod tests;
mod verify;
mod window;
mod writer;

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

pub(crate) use format::{Batch, Position, Salt, Spot};
pub(crate) use queue::Queue;
pub(crate) use recovery::recover;
pub(crate) use window::Window;
pub(crate) use writer::Writer;

use crate::directory::open;
use crate::page_cache::{self, Wait};
use crate::read_errors::is_of_medium;
use crate::shared::lock;

/// A segment ends with the batch that reaches this. Smaller ones make more tables to merge; larger ones make a start
/// longer.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;

/// A segment that is written, or holds what is in no table yet. Whoever may read it holds it.
#[derive(Debug)]
pub(crate) struct Segment {
    pub number: u32,
    file: File,
    /// Its tables are on the disk. It goes once nobody holds it or an older one.
    is_flushed: AtomicBool,
    /// Its release has begun: the file may be gone, or be written anew as a later segment.
    is_going: AtomicBool,
    /// Up to here it consists of complete, durable batches.
    durable_bytes: AtomicU64,
    /// A scrub or a read has found a fault in it. It is to go soon, and its file is not used again.
    is_damaged: AtomicBool,
    is_damage_told: AtomicBool,
}

impl Segment {
    fn new(number: u32, file: File) -> Self {
        Self {
            number,
            file,
            is_flushed: AtomicBool::new(false),
            is_going: AtomicBool::new(false),
            durable_bytes: AtomicU64::new(0),
            is_damaged: AtomicBool::new(false),
            is_damage_told: AtomicBool::new(false),
        }
    }

    fn path(dir: &Path, number: u32) -> PathBuf {
        dir.join(format!("{number:08x}.log"))
    }

    /// A stored form; `None` if the name was removed.
    pub(crate) fn read(&self, place: Spot, wait: Wait) -> io::Result<Option<Bytes>> {
        let mut stored = vec![0; place.bytes as usize];
        self.read_into(place, &mut stored, wait)?;
        Ok((!place.is_removal()).then(|| stored.into()))
    }

    /// The same into a buffer, which is empty afterwards if the name was removed.
    fn read_into(&self, place: Spot, stored: &mut Vec<u8>, wait: Wait) -> io::Result<()> {
        debug_assert_eq!(place.at.segment(), self.number, "a place of another segment");
        stored.resize(place.bytes as usize, 0);
        page_cache::read_at(&self.file, stored, place.at.offset(), wait).inspect_err(|error| {
            self.is_damaged.fetch_or(is_of_medium(error), Ordering::Relaxed);
        })
    }

    /// Everything in it is in tables, durably.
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

/// The files of the log.
#[derive(Debug)]
pub(crate) struct Log {
    dir: PathBuf,
    salt: Salt,
    /// Open, so that it can be synced when there are no more file handles.
    directory: File,
    /// The oldest first.
    segments: Mutex<VecDeque<Arc<Segment>>>,
    /// A file kept for the next segment. Overwriting a file is cheaper than creating one: a sync need not wait for
    /// block allocation.
    spare: Mutex<Option<PathBuf>>,
}

impl Log {
    /// Begins the next segment. Everything before it must be on the disk; may be called again if it fails.
    fn begin(&self, end_before: Position) -> io::Result<Arc<Segment>> {
        let number = end_before.segment() + 1;
        let path = Segment::path(&self.dir, number);
        if !path.try_exists()?
            && let Some(spare) = lock(&self.spare).take()
            && std::fs::rename(&spare, &path).is_err()
        {
            // A new file will do. Nothing else would remove the spare.
            let _ = std::fs::remove_file(spare);
        }
        // The file of a failed try is used again: the segment before may point to it already.
        let file = open(&path)?;
        self.mark(&file, Position::new(number, 0), end_before)?;
        file.sync_all()?;
        self.directory.sync_all()?;
        let segment = Arc::new(Segment::new(number, file));
        if let Some(before) = self.segment(number - 1) {
            // With this mark a start notices if the new file is lost.
            self.mark(&before.file, end_before, Position::first_of(number))?;
            before.file.sync_data()?;
        }
        lock(&self.segments).push_back(Arc::clone(&segment));
        Ok(segment)
    }

    /// Writes a mark that says the log was durable up to `durable`. At a segment's start it says where the previous one
    /// ended, or 0 if that one is no longer needed. After a segment's end it says that the next one has begun.
    fn mark(&self, file: &File, at: Position, durable: Position) -> io::Result<()> {
        file.write_all_at(Batch::default().begin(at).seal(durable, self.salt), at.offset())
    }

    /// A segment that is still needed.
    pub(crate) fn segment(&self, number: u32) -> Option<Arc<Segment>> {
        let segments = lock(&self.segments);
        segments.iter().find(|segment| segment.number == number).cloned()
    }

    /// The oldest segment with this number or a higher one.
    fn first_from(&self, number: u32) -> Option<Arc<Segment>> {
        let segments = lock(&self.segments);
        let stays = |segment: &&Arc<Segment>| !segment.is_going.load(Ordering::Relaxed);
        segments
            .iter()
            .filter(stays)
            .find(|segment| segment.number >= number)
            .cloned()
    }

    /// The file of a segment.
    pub(crate) fn path(&self, number: u32) -> PathBuf {
        Segment::path(&self.dir, number)
    }

    /// The numbers of the damaged segments that no call before has given.
    pub(crate) fn newly_damaged(&self) -> Vec<u32> {
        let segments = lock(&self.segments);
        let damaged = segments.iter().filter(|segment| segment.is_damaged());
        let new = damaged.filter(|segment| !segment.is_damage_told.swap(true, Ordering::Relaxed));
        new.map(|segment| segment.number).collect()
    }

    /// The segment that is being written. Whoever holds it keeps all later ones too.
    pub(crate) fn newest(&self) -> Arc<Segment> {
        Arc::clone(lock(&self.segments).back().expect("the writer has begun one"))
    }

    /// Releases the segments that are flushed and have no readers. They go one at a time, oldest first, each durably:
    /// an older one that came back after a crash would write old records over newer ones.
    ///
    /// Returns the files that it has deleted. Their space is free once they are closed.
    pub(crate) fn release(&self) -> io::Result<Vec<File>> {
        let is_free = |segment: &&Arc<Segment>| segment.is_flushed() && Arc::strong_count(segment) == 1;
        let oldest_if_free = || {
            let segments = lock(&self.segments);
            let oldest = segments.front().filter(is_free)?;
            // Under the lock, so that the scrub either holds the segment already or never gets it.
            oldest.is_going.store(true, Ordering::Relaxed);
            Some(oldest.number)
        };
        let mut deleted = Vec::new();
        while let Some(number) = oldest_if_free() {
            // If it fails, no later segment may go before it: a start refuses a log with a gap.
            let is_kept = self.give_up(number)?;
            let segment = lock(&self.segments).pop_front().and_then(Arc::into_inner);
            deleted.extend(segment.filter(|_| !is_kept).map(|segment| segment.file));
        }
        Ok(deleted)
    }

    /// True if its file is kept as the spare. May be called again if it fails.
    fn give_up(&self, number: u32) -> io::Result<bool> {
        // The next segment must say that it is the first now. This takes a handle of its own: the system reports a
        // failed write once per handle, and the writer must get that report.
        let next = File::options().write(true).open(Segment::path(&self.dir, number + 1))?;
        self.mark(&next, Position::new(number + 1, 0), Position::default())?;
        next.sync_data()?;
        let path = Segment::path(&self.dir, number);
        let spare = self.dir.join(format!("{number:08x}.spare"));
        let is_damaged = self.segment(number).is_some_and(|segment| segment.is_damaged());
        let is_kept = lock(&self.spare).is_none() && !is_damaged;
        let gone = if is_kept {
            std::fs::rename(&path, &spare)
        } else {
            std::fs::remove_file(&path)
        };
        gone.or_else(|error| if path.try_exists()? { Err(error) } else { Ok(()) })?;
        self.directory.sync_all()?;
        if !is_damaged {
            lock(&self.spare).get_or_insert(spare);
        }
        Ok(is_kept)
    }

    /// Gives the space of the spare back. If that fails, the next start does it.
    pub(crate) fn remove_spare(&self) {
        let spare = lock(&self.spare).take();
        let _ = spare.map(std::fs::remove_file);
    }

    /// The length of these segments' files together.
    pub(crate) fn bytes_of(&self, counts: impl Fn(&Segment) -> bool) -> u64 {
        let segments = lock(&self.segments);
        let counted = segments.iter().filter(|segment| counts(segment));
        counted
            .filter_map(|segment| Some(segment.file.metadata().ok()?.len()))
            .sum()
    }

    /// What its files take on disk.
    pub(crate) fn disk_bytes(&self) -> u64 {
        let spare = lock(&self.spare).as_ref().and_then(|spare| spare.metadata().ok());
        self.bytes_of(|_| true) + spare.map_or(0, |spare| spare.len())
    }
}
