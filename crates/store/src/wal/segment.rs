//! One file of the write-ahead log.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;

use crate::disk::errors::is_media_error;
use crate::disk::page_cache::{self, Wait};
use crate::wal::format::Extent;

/// A segment ends with the batch that reaches this size. Smaller segments would make more tables to merge, and larger
/// ones would make a start take longer.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;
/// About what a stored form adds to a plain value.
const FORM_BYTES: usize = 32;

/// An open segment. Whoever may still read it holds an `Arc` of it, which keeps it from being released.
#[derive(Debug)]
pub(crate) struct Segment {
    pub number: u32,
    pub file: File,
    /// The segment's records and metadata are durable in tables. It is *released* (its file is deleted or kept for
    /// reuse) once nobody holds it or an older segment.
    is_flushed: AtomicBool,
    /// The segment's release has begun: the file may be gone, or already reused for a later segment.
    pub(super) is_being_released: AtomicBool,
    /// Up to this offset the file consists of complete, durable batches.
    pub durable_bytes: AtomicU64,
    /// A scrub or a read has found a fault in the file. The segment is to be released soon, and its file is not reused.
    pub(super) is_damaged: AtomicBool,
    pub(super) is_damage_reported: AtomicBool,
}

impl Segment {
    pub(crate) fn new(number: u32, file: File) -> Self {
        Self {
            number,
            file,
            is_flushed: AtomicBool::new(false),
            is_being_released: AtomicBool::new(false),
            durable_bytes: AtomicU64::new(0),
            is_damaged: AtomicBool::new(false),
            is_damage_reported: AtomicBool::new(false),
        }
    }

    pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
        dir.join(format!("{number:08x}.log"))
    }

    /// Reads a value in its stored form; `None` if the name was removed.
    pub(crate) fn read(&self, extent: Extent, wait: Wait) -> io::Result<Option<Bytes>> {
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
        page_cache::read_at(&self.file, stored, extent.at.offset(), wait).inspect_err(|error| {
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
