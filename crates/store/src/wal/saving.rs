//! Finds the log's files that another program has deleted, renamed, replaced or cut, and saves those that it can.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::base::lock::lock;
use crate::disk::files::{is_displaced, is_shared};
use crate::disk::missing::{Missing, Prospect};
use crate::wal::log::Log;
use crate::wal::reserve;
use crate::wal::segment::Segment;

impl Log {
    /// The files that a start would miss.
    pub(crate) fn missing(&self) -> Vec<Missing> {
        let mut missing = Vec::new();
        for segment in self.needed() {
            let path = self.path(segment.number);
            let prospect = if segment.is_cut() {
                Prospect::Lost
            } else if segment.is_displaced(&path) {
                Prospect::Savable
            } else if segment.is_overwritten(self.salt) {
                segment.is_damaged.store(true, Relaxed);
                Prospect::Repairable
            } else {
                continue;
            };
            missing.push(Missing { path, prospect });
        }
        if is_displaced(&self.directory(), &self.dir) {
            missing.push(Missing::savable(self.dir.clone()));
        }
        missing
    }

    /// Puts the displaced segments back. Their folder must exist.
    pub(crate) fn save(&self) -> io::Result<()> {
        *lock(&self.directory) = Arc::new(File::open(&self.dir)?);
        for segment in self.needed() {
            let path = self.path(segment.number);
            if segment.is_displaced(&path) {
                segment.own(&path)?;
            }
        }
        // A segment whose release has begun is not put back, so its successor must say that nothing precedes it.
        self.release().map(drop)
    }

    /// True if a segment was cut. The newest one then gets a mark where it was durable: without that, a start would
    /// take the loss for a torn write.
    pub(crate) fn mark_cut(&self) -> bool {
        let newest = self.newest();
        if newest.is_cut() {
            // If this fails, the operator has still been told.
            let _ = newest.mark_cut(self.salt);
        }
        self.needed().any(|segment| segment.is_cut())
    }

    /// Parts the segment that is being written from a hard link that was made since it began.
    pub(crate) fn unshare_newest(&self) -> io::Result<()> {
        let newest = self.newest();
        let path = self.path(newest.number);
        if is_shared(&path) { newest.own(&path) } else { Ok(()) }
    }

    pub(crate) fn fill_reserve(&self) {
        if let Err(error) = reserve::fill(&self.dir) {
            tracing::debug!(%error, "the space for a start on a full disk can't be reserved");
        }
    }

    /// The segments whose release has not begun, the oldest first.
    fn needed(&self) -> impl Iterator<Item = Arc<Segment>> {
        std::iter::successors(self.first_from(0), |segment| self.first_from(segment.number + 1))
    }
}
