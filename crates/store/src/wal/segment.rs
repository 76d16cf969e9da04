//! One file of the write-ahead log.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;

use crate::disk::errors::is_of_medium;
use crate::disk::page_cache::{self, Wait};
use crate::wal::format::Spot;

/// A segment ends with the batch that reaches this. Smaller ones make more tables to merge; larger ones make a start
/// longer.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;

/// A segment that is written, or holds what is in no table yet. Whoever may read it holds it.
#[derive(Debug)]
pub(crate) struct Segment {
    pub number: u32,
    pub file: File,
    /// Its tables are on the disk. It goes once nobody holds it or an older one.
    is_flushed: AtomicBool,
    /// Its release has begun: the file may be gone, or be written anew as a later segment.
    pub(super) is_going: AtomicBool,
    /// Up to here it consists of complete, durable batches.
    pub durable_bytes: AtomicU64,
    /// A scrub or a read has found a fault in it. It is to go soon, and its file is not used again.
    pub(super) is_damaged: AtomicBool,
    pub(super) is_damage_told: AtomicBool,
}

impl Segment {
    pub(crate) fn new(number: u32, file: File) -> Self {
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

    pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
        dir.join(format!("{number:08x}.log"))
    }

    /// A stored form; `None` if the name was removed.
    pub(crate) fn read(&self, place: Spot, wait: Wait) -> io::Result<Option<Bytes>> {
        let mut stored = vec![0; place.bytes as usize];
        self.read_into(place, &mut stored, wait)?;
        Ok((!place.is_removal()).then(|| stored.into()))
    }

    /// The same into a buffer, which is empty afterwards if the name was removed.
    pub(super) fn read_into(&self, place: Spot, stored: &mut Vec<u8>, wait: Wait) -> io::Result<()> {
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
