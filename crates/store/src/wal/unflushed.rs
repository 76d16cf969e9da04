//! The memtables of the WAL segment that is being written, and of those that wait for their flush. Each maps *names*
//! (storage keys) to the places of their values in its segment.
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

/// A segment with its memtable.
#[derive(Debug)]
pub(crate) struct IndexedSegment {
    pub segment: Arc<Segment>,
    pub memtable: Memtable,
}

/// A reference to a value in the log, or to a removal. It keeps its segment from being released.
#[derive(Clone, Debug)]
pub(crate) struct WalValue {
    pub segment: Arc<Segment>,
    pub extent: Extent,
}

/// A name, with the segment and the extent of its value.
pub(crate) type Placed<'a> = (&'a Name, &'a Arc<Segment>, Extent);

impl WalValue {
    pub(crate) fn new(segment: &Arc<Segment>, extent: Extent) -> Self {
        let segment = Arc::clone(segment);
        Self { segment, extent }
    }

    /// Reads the value; `None` if the name was removed.
    pub(crate) fn read(&self, wait: Wait) -> Result<Option<Bytes>, StoreError> {
        let read = self.segment.read(self.extent, wait);
        read.map_err(|error| self.unreadable(&error))
    }

    /// Reads the value as one of many, through a [`Window`]. `later` are the extents that will be read next.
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
    /// The segments that are not flushed yet, the oldest first. The last one is being written.
    pub segments: VecDeque<Arc<IndexedSegment>>,
    /// Sends full segments to the flusher. `None` once the store is closed; unflushed segments then stay in the log.
    pub flusher: Option<Sender<Arc<IndexedSegment>>>,
}

impl Unflushed {
    /// Adds the segment that is written from now on, and sends the previous one to the flusher.
    pub(crate) fn begin(&mut self, indexed: IndexedSegment) {
        if let Some((flusher, complete)) = self.flusher.as_ref().zip(self.segments.back()) {
            // If the flusher has ended, the segment stays in the log.
            let _ = flusher.send(Arc::clone(complete));
        }
        self.segments.push_back(Arc::new(indexed));
    }

    /// The memtable of the segment that is being written.
    pub(crate) fn newest(&mut self) -> &mut Memtable {
        let indexed = self.segments.back_mut().and_then(Arc::get_mut);
        &mut indexed.expect("the flusher gets only complete parts").memtable
    }

    pub(crate) fn newest_number(&self) -> u32 {
        self.segments.back().map_or(0, |indexed| indexed.segment.number)
    }

    /// The newest value or removal of a name in the memtables. `None` means that the tables must be asked.
    pub(crate) fn find(&self, name: &[u8]) -> Option<WalValue> {
        let mut newest_first = self.segments.iter().rev();
        newest_first.find_map(|indexed| Some(WalValue::new(&indexed.segment, indexed.memtable.get(name)?)))
    }

    /// The names in a range, each once and with the place of its newest value.
    pub(crate) fn within<'a>(
        &'a self,
        range: &'a Range,
        direction: Direction,
    ) -> impl Iterator<Item = Placed<'a>> + use<'a> {
        let of_segment = |IndexedSegment { segment, memtable }: &'a IndexedSegment| {
            let names = match direction {
                Direction::Forwards => Either::Left(memtable.from(&range.start)),
                Direction::Backwards => Either::Right(memtable.below(range.end.as_deref())),
            };
            let names = names.take_while(|(name, _)| is_within(name, range));
            names.map(move |(name, at)| (name, segment, at))
        };
        let all = self.segments.iter().map(|indexed| of_segment(indexed));
        // Among equal names the newest sorts first, so `dedup_by` keeps it.
        let merged = all.kmerge_by(move |(a, _, in_a): &Placed, (b, _, in_b): &Placed| {
            direction.order(a, b).then_with(|| in_b.at.cmp(&in_a.at)).is_lt()
        });
        merged.dedup_by(|(a, ..), (b, ..)| a == b)
    }

    /// Roughly how much memory the memtables take.
    pub(crate) fn bytes(&self) -> usize {
        self.segments.iter().map(|indexed| indexed.memtable.bytes).sum()
    }
}
