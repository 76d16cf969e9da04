//! The WAL's scrub: verifies on the disk what the log has made durable. Otherwise damage there would first show at the
//! next start, and prevent it.

use std::io::{self, BufRead, ErrorKind, Read};
use std::sync::atomic::Ordering::{Acquire, Relaxed};

use crc_fast::{CrcAlgorithm, Digest};

use crate::disk::direct_io::DiskReader;
use crate::disk::errors::is_media_error;
use crate::wal::format::{BATCH_HEAD_BYTES, BatchHead, Position, Salt, read_head};
use crate::wal::log::Log;
use crate::wal::segment::Segment;

/// The result of verifying a part of the log.
#[derive(Default)]
pub(crate) struct Verified {
    pub bytes: u64,
    /// The segment is damaged, and has been marked as such.
    pub is_damaged: bool,
    /// Where to continue; `None` after the last segment.
    pub next: Option<Position>,
}

impl Log {
    /// Verifies about `bytes_max` of one segment, from a batch on. Segments after `last` are left out, or a scrub that
    /// is slower than the writer would never end.
    pub(crate) fn verify(&self, from: Position, last: u32, bytes_max: u64) -> io::Result<Verified> {
        let Some(segment) = self.first_from(from.segment()).filter(|segment| segment.number <= last) else {
            return Ok(Verified::default());
        };
        let begin = from.max(Position::new(segment.number, 0));
        let end = segment.durable_bytes.load(Acquire);
        let check = || -> io::Result<u64> {
            let mut reader = DiskReader::open(&Segment::path(&self.dir, segment.number), begin.offset())?;
            while reader.offset < end.min(begin.offset().saturating_add(bytes_max)) {
                verify_batch(&mut reader, segment.number, self.salt)?;
            }
            Ok(reader.offset)
        };
        // Try twice: the release of the previous segment may just be rewriting this one's first, empty batch.
        let reached = match check().or_else(|_| check()) {
            Ok(reached) => Some(reached),
            // What was read is another program's file, which the keeper will replace.
            Err(error) if segment.is_displaced(&self.path(segment.number)) => return Err(error),
            Err(error) if is_media_error(&error) => None,
            Err(error) if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => None,
            Err(error) => return Err(error),
        };
        segment.is_damaged.fetch_or(reached.is_none(), Relaxed);
        let next = match reached.filter(|reached| *reached < end) {
            Some(reached) => Position::new(segment.number, reached as usize),
            None => Position::new(segment.number + 1, 0),
        };
        Ok(Verified {
            bytes: reached.map_or(0, |reached| reached - begin.offset()),
            is_damaged: reached.is_none(),
            next: Some(next),
        })
    }
}

/// Verifies the next batch. Fails with `InvalidData` unless it is complete and was written for that position.
fn verify_batch(reader: &mut DiskReader, segment: u32, salt: Salt) -> io::Result<()> {
    let at = Position::new(segment, reader.offset as usize);
    let mut head = [0; BATCH_HEAD_BYTES];
    reader.read_exact(&mut head)?;
    let BatchHead { sum, bytes, .. } = read_head(&head, at, salt).ok_or(ErrorKind::InvalidData)?;
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    digest.update(&head[4..]);
    let mut items = reader.take(bytes.saturating_sub(BATCH_HEAD_BYTES) as u64);
    while let piece @ [_, ..] = items.fill_buf()? {
        digest.update(piece);
        let count = piece.len();
        items.consume(count);
    }
    let is_whole = digest.finalize() == u64::from(sum);
    is_whole.then_some(()).ok_or_else(|| ErrorKind::InvalidData.into())
}
