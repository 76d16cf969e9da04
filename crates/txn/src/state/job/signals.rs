//! What the running job tells others once its writes are committed, and what it waits for itself. A *signal* wakes the
//! jobs that wait for it, as a push wakes a `BLPOP`.

use bytes::Bytes;

use crate::model::limits::ITEM_BYTES;

#[derive(Default)]
pub(crate) struct Signals {
    /// The type and key of each collection that got elements.
    pub of_keys: Vec<Bytes>,
    /// Signals that belong to no key, such as those of locks and of the feed. A rollback keeps them.
    pub plain: Vec<Bytes>,
    /// All jobs that wait should run again.
    pub wakes_all: bool,
    /// Channels and their messages.
    pub published: Vec<(Bytes, Bytes)>,
    /// The signals that the job waits for.
    pub waits: Vec<Bytes>,
    bytes: usize,
}

/// A savepoint's part of [`Signals`]: the lengths of the lists, and their bytes.
pub(crate) struct SignalsSavepoint {
    of_keys: usize,
    published: usize,
    bytes: usize,
}

impl Signals {
    pub(crate) fn signal_key(&mut self, signal: Bytes) {
        if self.of_keys.last() != Some(&signal) {
            self.bytes += ITEM_BYTES + signal.len();
            self.of_keys.push(signal);
        }
    }

    pub(crate) fn publish(&mut self, channel: Bytes, message: Bytes) {
        self.bytes += 2 * ITEM_BYTES + channel.len() + message.len();
        self.published.push((channel, message));
    }

    /// What the keys' signals and the messages count towards the limit on writes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn savepoint(&self) -> SignalsSavepoint {
        SignalsSavepoint {
            of_keys: self.of_keys.len(),
            published: self.published.len(),
            bytes: self.bytes,
        }
    }

    /// Rolls back to a savepoint. The job then waits for nothing.
    pub(crate) fn undo(&mut self, savepoint: SignalsSavepoint) {
        self.of_keys.truncate(savepoint.of_keys);
        self.published.truncate(savepoint.published);
        self.bytes = savepoint.bytes;
        self.waits.clear();
    }
}
