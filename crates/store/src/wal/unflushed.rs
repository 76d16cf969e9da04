//! The memtables: the names in the WAL segment being written, and in those that wait for their flush.
//!
//! The writer inserts a batch's names all at once, after writing the batch and before answering. So nobody reads half a
//! commit, or one that may yet fail. That work is mostly memory-bound, and the node's thread is spared it.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::mpsc::Sender;

use bytes::Bytes;
use itertools::{Either, Itertools};
use torc_core::model::storage::{Direction, Range, StoreError};

use crate::base::ranges::is_within;
use crate::disk::page_cache::Wait;
use crate::wal::format::Extent;
use crate::wal::memtable::{Memtable, Name};
use crate::wal::segment::Segment;
use crate::wal::window::Window;

/// The names of one segment.
#[derive(Debug)]
pub(crate) struct IndexedSegment {
    pub segment: Arc<Segment>,
    pub memtable: Memtable,
}

/// A stored form in the log, or that a name was removed.
#[derive(Clone, Debug)]
pub(crate) struct WalValue {
    pub segment: Arc<Segment>,
    pub extent: Extent,
}

impl WalValue {
    pub(crate) fn new(segment: &Arc<Segment>, extent: Extent) -> Self {
        let segment = Arc::clone(segment);
        Self { segment, extent }
    }

    /// Reads it; `None` if the name was removed.
    pub(crate) fn read(&self, wait: Wait) -> Result<Option<Bytes>, StoreError> {
        let read = self.segment.read(self.extent, wait);
        read.map_err(|error| self.unreadable(&error))
    }

    /// The same as one of many. `later` are the places that will be asked for next.
    pub(crate) fn read_through<'a>(
        &self,
        window: &'a mut Window,
        later: impl Iterator<Item = Extent>,
    ) -> Result<Option<&'a [u8]>, StoreError> {
        let read = window.read(&self.segment, self.extent, later);
        read.map_err(|error| self.unreadable(&error))
    }

    fn unreadable(&self, error: &io::Error) -> StoreError {
        if error.kind() != ErrorKind::WouldBlock {
            tracing::error!(%error, at = ?self.extent.at, "the log can't be read");
        }
        StoreError::Unreadable
    }
}

#[derive(Default)]
pub(crate) struct Unflushed {
    /// The oldest first. The last one is being written.
    pub segments: VecDeque<Arc<IndexedSegment>>,
    /// Gets the others. `None` once the store is closed: what is left stays in the log.
    pub flusher: Option<Sender<Arc<IndexedSegment>>>,
}

impl Unflushed {
    /// The log goes on with this part. The one before it is complete, and waits for its flush.
    pub(crate) fn begin(&mut self, indexed: IndexedSegment) {
        if let Some((flusher, complete)) = self.flusher.as_ref().zip(self.segments.back()) {
            // A flusher that has ended leaves it in the log.
            let _ = flusher.send(Arc::clone(complete));
        }
        self.segments.push_back(Arc::new(indexed));
    }

    /// The names of the segment that is being written.
    pub(crate) fn newest(&mut self) -> &mut Memtable {
        let indexed = self.segments.back_mut().and_then(Arc::get_mut);
        &mut indexed.expect("the flusher gets only complete parts").memtable
    }

    pub(crate) fn newest_number(&self) -> u32 {
        self.segments.back().map_or(0, |indexed| indexed.segment.number)
    }

    /// What the log holds of a name; `None`: the tables say.
    pub(crate) fn find(&self, name: &[u8]) -> Option<WalValue> {
        let mut newest_first = self.segments.iter().rev();
        newest_first.find_map(|indexed| Some(WalValue::new(&indexed.segment, indexed.memtable.get(name)?)))
    }

    /// The names of a range, each once.
    pub(crate) fn within<'a>(
        &'a self,
        range: &'a Range,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a Name, WalValue)> + use<'a> {
        let of_segment = |IndexedSegment { segment, memtable }: &'a IndexedSegment| {
            let names = match direction {
                Direction::Forwards => Either::Left(memtable.from(&range.start)),
                Direction::Backwards => Either::Right(memtable.below(range.end.as_deref())),
            };
            let names = names.take_while(|(name, _)| is_within(name, range));
            names.map(|(name, at)| (name, WalValue::new(segment, at)))
        };
        let all = self.segments.iter().map(|indexed| of_segment(indexed));
        // Of equal names the newest comes first, and stays.
        let merged = all.kmerge_by(move |(a, in_a): &(&Name, WalValue), (b, in_b): &(&Name, WalValue)| {
            direction
                .order(a, b)
                .then_with(|| in_b.extent.at.cmp(&in_a.extent.at))
                .is_lt()
        });
        merged.dedup_by(|(a, _), (b, _)| a == b)
    }

    /// What the names take in memory, about.
    pub(crate) fn bytes(&self) -> usize {
        self.segments.iter().map(|indexed| indexed.memtable.bytes).sum()
    }
}
