//! The sequence of files (*segments*) that makes up the write-ahead log: beginning the next one, and *releasing* old
//! ones, which deletes them or keeps them for reuse.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use crate::base::lock::lock;
use crate::disk::files::{is_shared, open};
use crate::disk::replace::{move_aside, unshare};
use crate::wal::format::{Position, Salt, WalBatch};
use crate::wal::segment::Segment;

/// As many segments as may wait for their flush. With fewer spares, each late flush costs a new file.
const SPARES_MAX: usize = 3;

/// The files of the log.
#[derive(Debug)]
pub(crate) struct Log {
    pub(super) dir: PathBuf,
    pub salt: Salt,
    /// The log's directory, kept open so that it can be synced even when file descriptors have run out.
    pub(super) directory: Mutex<Arc<File>>,
    /// The oldest first.
    pub(super) segments: Mutex<VecDeque<Arc<Segment>>>,
    /// Files kept for the next segments. Overwriting a file is cheaper than creating one: a sync need not wait for
    /// block allocation.
    pub(super) spares: Mutex<Vec<PathBuf>>,
    /// Held while segments are released.
    pub(super) releasing: Mutex<()>,
}

impl Log {
    /// Begins the next segment. Everything before it must be on the disk; may be called again if it fails.
    pub(crate) fn begin(&self, end_before: Position) -> io::Result<Arc<Segment>> {
        let number = end_before.segment() + 1;
        let path = Segment::path(&self.dir, number);
        if !path.try_exists()?
            && let Some(spare) = lock(&self.spares).pop()
            && (is_shared(&spare) || std::fs::rename(&spare, &path).is_err())
        {
            // A new file will do instead. Delete the spare, since nothing else would.
            let _ = std::fs::remove_file(spare);
        }
        // If an earlier attempt has left the file, it is reused: the previous segment may already point to it.
        unshare(&path)?;
        let file = open(&path)?;
        file.write_all_at(&self.mark(Position::new(number, 0), end_before), 0)?;
        file.sync_all()?;
        self.directory().sync_all()?;
        let segment = Arc::new(Segment::new(number, file));
        if let Some(before) = self.segment(number - 1) {
            // With this mark at the end of the previous segment, recovery notices if the new file is lost.
            before.write_at(&self.mark(end_before, Position::first_of(number)), end_before.offset())?;
            before.file().sync_data()?;
        }
        lock(&self.segments).push_back(Arc::clone(&segment));
        Ok(segment)
    }

    /// Makes a mark, an empty batch that says that the log was durable up to `durable`. At a segment's start it says
    /// where the previous segment ended, or 0 if that one has been released. At a segment's end it says that the next
    /// one has begun.
    fn mark(&self, at: Position, durable: Position) -> Vec<u8> {
        WalBatch::default().begin(at).seal(durable, self.salt).to_vec()
    }

    pub(super) fn directory(&self) -> Arc<File> {
        Arc::clone(&lock(&self.directory))
    }

    /// The segment with this number, unless it has been released.
    pub(crate) fn segment(&self, number: u32) -> Option<Arc<Segment>> {
        let segments = lock(&self.segments);
        segments.iter().find(|segment| segment.number == number).cloned()
    }

    /// The oldest segment with this number or a higher one.
    pub(super) fn first_from(&self, number: u32) -> Option<Arc<Segment>> {
        let segments = lock(&self.segments);
        let stays = |segment: &&Arc<Segment>| !segment.is_being_released.load(Ordering::Relaxed);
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

    /// The numbers of the damaged segments that no earlier call has returned.
    pub(crate) fn newly_damaged(&self) -> Vec<u32> {
        let segments = lock(&self.segments);
        let damaged = segments.iter().filter(|segment| segment.is_damaged());
        let new = damaged.filter(|segment| !segment.is_damage_reported.swap(true, Ordering::Relaxed));
        new.map(|segment| segment.number).collect()
    }

    /// The segment that is being written. Holding it also keeps all later segments from being released.
    pub(crate) fn newest(&self) -> Arc<Segment> {
        Arc::clone(lock(&self.segments).back().expect("the writer has begun one"))
    }

    /// Releases the segments that are flushed and have no readers. They are released one at a time, oldest first, and
    /// each durably: an older one that came back after a crash would write old records over newer ones.
    ///
    /// Returns the files that it has deleted. Their space is free once they are closed.
    pub(crate) fn release(&self) -> io::Result<Vec<Arc<File>>> {
        let _alone = lock(&self.releasing);
        let is_free = |segment: &&Arc<Segment>| segment.is_flushed() && Arc::strong_count(segment) == 1;
        let oldest_if_free = || {
            let segments = lock(&self.segments);
            let oldest = segments.front().filter(is_free)?;
            // Set under the lock, so that the scrub (the background check for damage) either holds the segment already
            // or never gets it.
            oldest.is_being_released.store(true, Ordering::Relaxed);
            Some(oldest.number)
        };
        let mut deleted = Vec::new();
        while let Some(number) = oldest_if_free() {
            // If this fails, no later segment may be released: recovery refuses a log with a gap.
            let is_kept = self.retire(number)?;
            let segment = lock(&self.segments).pop_front().and_then(Arc::into_inner);
            let segment = if is_kept { None } else { segment };
            deleted.extend(segment.map(|segment| segment.file()));
        }
        Ok(deleted)
    }

    /// Deletes a segment's file, or keeps it as a spare and returns true. May be called again if it fails.
    fn retire(&self, number: u32) -> io::Result<bool> {
        let segment = self.segment(number).expect("it is listed until it is retired");
        let next = self.segment(number + 1).expect("the newest segment is never flushed");
        // First mark the next segment as the oldest.
        let mark = self.mark(Position::new(next.number, 0), Position::default());
        next.replace_first_mark(&self.path(next.number), &mark)?;
        let path = Segment::path(&self.dir, number);
        let spare = self.dir.join(format!("{number:08x}.spare"));
        let is_damaged = segment.is_damaged();
        let is_kept = lock(&self.spares).len() < SPARES_MAX && !is_damaged;
        let gone = if segment.is_displaced(&path) {
            move_aside(&path)
        } else if is_kept {
            std::fs::rename(&path, &spare)
        } else {
            std::fs::remove_file(&path)
        };
        gone.or_else(|error| if path.try_exists()? { Err(error) } else { Ok(()) })?;
        self.directory().sync_all()?;
        if is_kept {
            lock(&self.spares).push(spare);
        }
        Ok(is_kept)
    }

    /// Deletes the spare files to free their space. If that fails, the next start deletes them.
    pub(crate) fn remove_spares(&self) {
        let spares = std::mem::take(&mut *lock(&self.spares));
        for spare in spares {
            let _ = std::fs::remove_file(spare);
        }
    }

    /// The total length of the files of the segments that `counts` selects.
    pub(crate) fn bytes_of(&self, counts: impl Fn(&Segment) -> bool) -> u64 {
        let segments = lock(&self.segments);
        let counted = segments.iter().filter(|segment| counts(segment));
        counted
            .filter_map(|segment| Some(segment.file().metadata().ok()?.len()))
            .sum()
    }

    /// The bytes that the log's files take on disk, including the spares.
    pub(crate) fn disk_bytes(&self) -> u64 {
        let spares = lock(&self.spares).clone();
        let spares = spares.iter().filter_map(|spare| Some(spare.metadata().ok()?.len()));
        self.bytes_of(|_| true) + spares.sum::<u64>()
    }
}
