//! The feed records that the running job has produced so far.

use crate::model::feed::records::Position;

/// The records of the running job.
#[derive(Default)]
pub(crate) struct FeedBuffer {
    /// The feed is on, so each write is logged twice, and counts twice towards the job's limit.
    pub is_on: bool,
    /// The size of the entries so far.
    pub bytes: usize,
    /// The next entry must have a higher revision than this: a reader may have been told that it has all changes up to
    /// here.
    pub revision: u64,
    /// Set if the job applies a transaction over several groups, which dictates where its records go.
    pub fixed: Option<FixedEntry>,
    pub full: Vec<(Position, Vec<u8>)>,
    pub open: Vec<u8>,
}

/// Where the feed records of a transaction over several groups begin, and the wall-clock time that they have.
#[derive(Clone, Copy)]
pub(crate) struct FixedEntry {
    pub position: Position,
    pub wall_ms: u64,
}

impl FeedBuffer {
    pub(crate) fn end_record(&mut self) {
        let revision = self.revision;
        let position = match self.full.last() {
            Some((last, _)) if last.revision == revision => last.next(),
            _ => self
                .fixed
                .map_or(Position { revision, part: 0 }, |fixed| fixed.position),
        };
        self.open.push(0);
        self.full.push((position, std::mem::take(&mut self.open)));
    }
}
