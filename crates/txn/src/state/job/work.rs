//! How much the running job has worked, in units of about one record. Work decides when a job pauses and when a
//! pipeline ends, since a job has no clock.

use bytes::Bytes;

use crate::model::limits::PAUSE_WORK;

#[derive(Default)]
pub(crate) struct Work {
    /// All units so far.
    pub done: usize,
    /// The share of `done` that went into deleting elements that were trimmed off collections.
    pub on_trims: usize,
    /// The value of `done` at the last pause.
    at_pause: usize,
}

impl Work {
    #[inline]
    pub(crate) fn is_pause_due(&self) -> bool {
        self.done - self.at_pause >= PAUSE_WORK
    }

    /// A pause that comes early counts as if the job had worked until it was due.
    pub(crate) fn on_pause(&mut self) {
        self.done = self.done.max(self.at_pause + PAUSE_WORK);
        self.at_pause = self.done;
    }

    /// Takes the work so far off the job's account.
    pub(crate) fn forgive(&mut self) {
        self.done = 0;
        self.at_pause = 0;
    }
}

/// The work of handling a record.
#[inline]
pub(crate) fn cost(record: Option<&Bytes>) -> usize {
    1 + record.map_or(0, Bytes::len) / 4096
}
