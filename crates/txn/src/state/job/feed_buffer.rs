//! The feed records that the running job has produced so far.

use crate::model::feed::records::Position;

/// The records of the running job.
#[derive(Default)]
pub(crate) struct FeedBuffer {
    /// The job's writes count twice.
    pub is_on: bool,
    /// Of the entries so far.
    pub bytes: usize,
    /// The last revision before the next entry. A reader may have been told that it has all up to here.
    pub revision: u64,
    /// The job applies a transaction of several groups, whose records begin here and have this date.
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
