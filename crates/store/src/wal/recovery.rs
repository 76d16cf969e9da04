//! WAL recovery: reads the log's files (*segments*) when a store is opened. It tells three cases apart:
//!
//! - a torn tail in the newest segment, being written when the node stopped, which was never acknowledged;
//! - unsynced batches of which a power failure lost only some: the log ends at the first one that is gone;
//! - damage: something is gone that a later batch or segment says was durable. The store is not opened.

use std::fs::File;
use std::io::{self, BufRead};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use crate::api::error::OpenError;
use crate::disk::direct_io::DiskReader;
use crate::disk::files::{has_room, is_shared, open};
use crate::disk::replace::copy_to;
use crate::wal::format::{
    ALIGNMENT, BATCH_HEAD_BYTES, Extent, Item, Position, Salt, StoredBatch, read_batch, read_items,
};
use crate::wal::log::Log;
use crate::wal::markers::{Marker, is_marker};
use crate::wal::memtable::{Memtable, Name};
use crate::wal::raft_items::{RaftItems, is_raft_item, record_durable};
use crate::wal::reserve::{self, ROOM_BYTES_MIN};
use crate::wal::segment::{Segment, begins_segment};
use crate::wal::unflushed::IndexedSegment;

pub(crate) struct Recovered {
    pub log: Log,
    /// Each segment with its rebuilt memtable, the oldest first.
    pub segments: Vec<IndexedSegment>,
    pub raft_items: RaftItems,
    /// Where the last segment ends. The next segment gets the following number.
    pub end: Position,
}

/// Reads the log in `dir`, and makes what it relies on durable.
///
/// # Errors
/// `Damaged`, with file and offset, or the file system's error.
pub(crate) fn recover(dir: &Path, salt: Salt) -> Result<Recovered, OpenError> {
    std::fs::create_dir_all(dir).map_err(OpenError::io(dir))?;
    let directory = File::open(dir).map_err(OpenError::io(dir))?;
    // A killed process may have left its newest segment's name unsynced. If the next segment's name became durable
    // first, a loss of power would leave a gap.
    directory.sync_all().map_err(OpenError::io(dir))?;
    remove_spares(dir).map_err(OpenError::io(dir))?;
    let LogContents {
        segments,
        raft_items,
        end,
    } = read_segments(dir, salt, settle, open)?;
    // The last segment gets an end mark, also if a file that was never begun follows it.
    let last_path = Segment::path(dir, end.segment());
    if let Some(last) = segments.last()
        && is_shared(&last_path)
    {
        last.segment.own(&last_path).map_err(OpenError::io(&last_path))?;
    }
    let spare = if has_room(&directory, ROOM_BYTES_MIN) {
        None
    } else {
        reserve::piece(dir)
    };
    let log = Log {
        dir: dir.to_owned(),
        salt,
        directory: Mutex::new(Arc::new(directory)),
        segments: Mutex::new(segments.iter().map(|indexed| Arc::clone(&indexed.segment)).collect()),
        spares: Mutex::new(Vec::from_iter(spare)),
        releasing: Mutex::default(),
    };
    Ok(Recovered {
        log,
        segments,
        raft_items,
        end,
    })
}

/// The Raft items that [`recover`] would find. Nothing is changed, and their segments are open only for reading.
pub(crate) fn read_raft_items(dir: &Path, salt: Salt) -> Result<RaftItems, OpenError> {
    let missing = || OpenError::damaged(dir, "the log is missing");
    if !dir.try_exists().map_err(OpenError::io(dir))? {
        return Err(missing());
    }
    let found = read_segments(dir, salt, |path, _| File::open(path), |path| File::open(path))?;
    (!found.segments.is_empty())
        .then_some(found.raft_items)
        .ok_or_else(missing)
}

/// What the segments of a log hold. The fields are those of [`Recovered`].
struct LogContents {
    segments: Vec<IndexedSegment>,
    raft_items: RaftItems,
    end: Position,
}

/// Reads and verifies all segments, and writes nothing itself. `open_newest` is given the valid bytes of its segment,
/// which a torn tail may follow in the file.
fn read_segments(
    dir: &Path,
    salt: Salt,
    open_newest: impl Fn(&Path, &[u8]) -> io::Result<File>,
    open_older: impl Fn(&Path) -> io::Result<File>,
) -> Result<LogContents, OpenError> {
    let numbers = numbers_in(dir, salt).map_err(OpenError::io(dir))?;
    let mut segments = Vec::<IndexedSegment>::new();
    let mut raft_items = RaftItems::new();
    // Where the part of the log that has been read so far ends, and up to where it says that it was durable.
    let mut end = Position::default();
    let mut durable = Position::default();
    let damaged = |number, at, what| OpenError::damaged(Segment::path(dir, number), format!("at byte {at}: {what}"));
    for &number in &numbers {
        let path = Segment::path(dir, number);
        let is_oldest = segments.is_empty();
        let is_newest = Some(&number) == numbers.last();
        let bytes = std::fs::read(&path).map_err(OpenError::io(&path))?;
        let found = walk(&bytes, number, salt).map_err(|at| damaged(number, at, "an item makes no sense"))?;
        if last_mark_behind(&bytes, found.end, salt) > Some(found.end) {
            let what = "it was on the disk before what follows was written";
            return Err(damaged(number, found.end.offset(), what));
        }
        if found.end.offset() == 0 {
            if !is_newest || durable > end || number != end.segment() + 1 {
                return Err(damaged(number, 0, "its beginning makes no sense"));
            }
            // This segment was being created when the node stopped. The writer will create it again.
            break;
        }
        if !is_oldest && number != end.segment() + 1 || is_oldest && found.begin != Position::default() {
            return Err(damaged(number, 0, "the segment before it is missing"));
        }
        if found.begin > end {
            let what = "it was whole when the next one began";
            return Err(damaged(number - 1, end.offset(), what));
        }
        end = found.end;
        durable = found.durable;
        if is_newest && durable > end {
            return Err(damaged(number, end.offset(), "the segment after it is missing"));
        }
        let file = match is_newest {
            true => open_newest(&path, &bytes[..end.offset() as usize]),
            false => open_older(&path),
        };
        let file = file.map_err(OpenError::io(&path))?;
        let segment = Arc::new(Segment::new(number, file));
        let memtable = found.memtable;
        segment.durable_bytes.store(end.offset(), Ordering::Release);
        record_durable(&mut raft_items, found.raft_items, &segment);
        segments.push(IndexedSegment { segment, memtable });
    }
    Ok(LogContents {
        segments,
        raft_items,
        end,
    })
}

/// Opens the newest segment, and makes `whole` its durable contents.
fn settle(path: &Path, whole: &[u8]) -> io::Result<File> {
    let file = open(path)?;
    let bytes = whole.len() as u64;
    if is_shared(path) {
        return copy_to(path, &file, bytes);
    }
    // After a failed sync the page cache may show what the disk does not hold, so the segment is written again. On a
    // file system that copies on write that takes space. So if there is none, the disk is asked first.
    if has_room(&file, bytes + ROOM_BYTES_MIN) || !is_on_disk(path, whole).unwrap_or(false) {
        file.write_all_at(whole, 0)?;
    }
    file.set_len(bytes)?;
    file.sync_all()?;
    Ok(file)
}

/// True if the file begins with these bytes when it is read past the page cache.
fn is_on_disk(path: &Path, mut expected: &[u8]) -> io::Result<bool> {
    let mut reader = DiskReader::open(path, 0)?;
    while !expected.is_empty() {
        let piece = reader.fill_buf()?;
        let count = piece.len().min(expected.len());
        if count == 0 || piece[..count] != expected[..count] {
            return Ok(false);
        }
        reader.consume(count);
        expected = &expected[count..];
    }
    Ok(true)
}

fn remove_spares(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if number_of(&path, ".spare").is_some() {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// The files that [`recover`] would open. Nothing is changed.
pub(crate) fn segments_in(dir: &Path, salt: Salt) -> io::Result<Vec<PathBuf>> {
    let numbers = numbers_in(dir, salt)?;
    Ok(numbers.into_iter().map(|number| Segment::path(dir, number)).collect())
}

/// True if the file has the name of a segment, or of a released one that waits for reuse.
pub(crate) fn is_named_as_segment(path: &Path) -> bool {
    number_of(path, ".log").is_some() || number_of(path, ".spare").is_some()
}

/// The numbers of the segments in `dir`, in order. Foreign files are left out.
fn numbers_in(dir: &Path, salt: Salt) -> io::Result<Vec<u32>> {
    let mut numbers = Vec::new();
    let mut begun = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if let Some(number) = number_of(&path, ".log") {
            numbers.push(number);
            // If a real segment can't be read, recovery meets the error again.
            if File::open(&path)
                .and_then(|file| begins_segment(&file, number, salt))
                .unwrap_or(false)
            {
                begun.push(number);
            }
        }
    }
    numbers.sort_unstable();
    // A foreign `20240131.log` has a segment's name, and so has an operator's copy of a released one. If a segment that
    // is needed is left out here, its neighbour's mark reveals that.
    let newest = begun.iter().max();
    let mut sequences = numbers.chunk_by(|before, after| before + 1 == *after);
    let own = sequences.find(|sequence| newest.is_some_and(|newest| sequence.contains(newest)));
    Ok(own.unwrap_or(&numbers).to_vec())
}

/// The number of a file that is named exactly as the log names its own.
fn number_of(path: &Path, ending: &str) -> Option<u32> {
    let digits = path.file_name()?.to_str()?.strip_suffix(ending)?;
    let number = u32::from_str_radix(digits, 16).ok()?;
    (digits == format!("{number:08x}") && !path.is_dir()).then_some(number)
}

/// What a segment holds, up to the first offset without a valid batch.
#[derive(Default)]
struct SegmentContents {
    memtable: Memtable,
    raft_items: Vec<(Name, Extent)>,
    /// Where the previous segment ended, according to the empty batch with which this one begins.
    begin: Position,
    end: Position,
    /// How far the log was durable, according to the last batch.
    durable: Position,
}

/// Reads a segment's batches. The error is the offset of a batch that has a correct checksum but a malformed item.
fn walk(segment: &[u8], number: u32, salt: Salt) -> Result<SegmentContents, u64> {
    let mut found = SegmentContents {
        end: Position::new(number, 0),
        ..SegmentContents::default()
    };
    while let Some(StoredBatch { items, durable }) = read_batch(segment, found.end, salt) {
        let end = found.end.plus(BATCH_HEAD_BYTES + items.len());
        let mut memtable = found.memtable.inserter();
        let note = |Item { name, stored, extent }: Item<'_>| {
            if is_raft_item(name) {
                found.raft_items.push((Name::from(name), extent));
            } else if is_marker(name) {
                // All that precedes the marker has passed the checksums of its batches.
                let marker = Marker::read(name, stored, extent.at)?;
                marker.index(marker.data_in(segment), &mut memtable);
            } else {
                memtable.insert(name, extent);
            }
            Some(())
        };
        read_items(items, end, note).ok_or(found.end.offset())?;
        drop(memtable);
        if found.end.offset() == 0 {
            found.begin = durable;
        }
        found.end = end;
        found.durable = durable;
    }
    Ok(found)
}

/// The highest `durable` in any complete batch after `end`, if there is one.
fn last_mark_behind(segment: &[u8], end: Position, salt: Salt) -> Option<Position> {
    let offsets = (end.offset() as usize..segment.len()).step_by(ALIGNMENT);
    let batches = offsets.filter_map(|offset| read_batch(segment, Position::new(end.segment(), offset), salt));
    batches.map(|batch| batch.durable).max()
}
