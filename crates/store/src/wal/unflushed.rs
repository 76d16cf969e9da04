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
use crate::wal::format::Spot;
use crate::wal::memtable::{Memtable, Name};
use crate::wal::segment::Segment;
use crate::wal::window::Window;

/// The names of one segment.
#[derive(Debug)]
pub(crate) struct Part {
    pub segment: Arc<Segment>,
    pub names: Memtable,
}

/// A stored form in the log, or that a name was removed.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub segment: Arc<Segment>,
    pub place: Spot,
}

impl Found {
    pub(crate) fn new(segment: &Arc<Segment>, place: Spot) -> Self {
        let segment = Arc::clone(segment);
        Self { segment, place }
    }

    /// Reads it; `None` if the name was removed.
    pub(crate) fn read(&self, wait: Wait) -> Result<Option<Bytes>, StoreError> {
        let read = self.segment.read(self.place, wait);
        read.map_err(|error| self.unreadable(&error))
    }

    /// The same as one of many. `later` are the places that will be asked for next.
    pub(crate) fn read_through<'a>(
        &self,
        window: &'a mut Window,
        later: impl Iterator<Item = Spot>,
    ) -> Result<Option<&'a [u8]>, StoreError> {
        let read = window.read(&self.segment, self.place, later);
        read.map_err(|error| self.unreadable(&error))
    }

    fn unreadable(&self, error: &io::Error) -> StoreError {
        if error.kind() != ErrorKind::WouldBlock {
            tracing::error!(%error, at = ?self.place.at, "the log can't be read");
        }
        StoreError::Unreadable
    }
}

#[derive(Default)]
pub(crate) struct Unflushed {
    /// The oldest first. The last one is being written.
    pub parts: VecDeque<Arc<Part>>,
    /// Gets the others. `None` once the store is closed: what is left stays in the log.
    pub flusher: Option<Sender<Arc<Part>>>,
}

impl Unflushed {
    /// The log goes on with this part. The one before it is complete, and waits for its flush.
    pub(crate) fn begin(&mut self, part: Part) {
        if let Some((flusher, complete)) = self.flusher.as_ref().zip(self.parts.back()) {
            // A flusher that has ended leaves it in the log.
            let _ = flusher.send(Arc::clone(complete));
        }
        self.parts.push_back(Arc::new(part));
    }

    /// The names of the segment that is being written.
    pub(crate) fn newest(&mut self) -> &mut Memtable {
        let part = self.parts.back_mut().and_then(Arc::get_mut);
        &mut part.expect("the flusher gets only complete parts").names
    }

    pub(crate) fn newest_number(&self) -> u32 {
        self.parts.back().map_or(0, |part| part.segment.number)
    }

    /// What the log holds of a name; `None`: the tables say.
    pub(crate) fn find(&self, name: &[u8]) -> Option<Found> {
        let mut newest_first = self.parts.iter().rev();
        newest_first.find_map(|part| Some(Found::new(&part.segment, part.names.get(name)?)))
    }

    /// The names of a range, each once.
    pub(crate) fn within<'a>(
        &'a self,
        range: &'a Range,
        direction: Direction,
    ) -> impl Iterator<Item = (&'a Name, Found)> + use<'a> {
        let of_part = |Part { segment, names }: &'a Part| {
            let names = match direction {
                Direction::Forwards => Either::Left(names.from(&range.start)),
                Direction::Backwards => Either::Right(names.below(range.end.as_deref())),
            };
            let names = names.take_while(|(name, _)| is_within(name, range));
            names.map(|(name, at)| (name, Found::new(segment, at)))
        };
        let all = self.parts.iter().map(|part| of_part(part));
        // Of equal names the newest comes first, and stays.
        let merged = all.kmerge_by(move |a: &(&Name, Found), b: &(&Name, Found)| {
            direction
                .order(a.0, b.0)
                .then_with(|| b.1.place.at.cmp(&a.1.place.at))
                .is_lt()
        });
        merged.dedup_by(|a, b| a.0 == b.0)
    }

    /// What the names take in memory, about.
    pub(crate) fn bytes(&self) -> usize {
        self.parts.iter().map(|part| part.names.bytes).sum()
    }
}
