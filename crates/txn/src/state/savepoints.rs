//! Savepoints: rolls back a failed operation, or all that an aborted job has not *settled*, that is, made safe from an
//! abort.

use crate::model::root::Root;
use crate::state::job::write_set::Savepoint;
use crate::state::leader::State;

impl State {
    pub(crate) fn savepoint(&mut self) -> Savepoint {
        let write_set = &mut self.write_set;
        Savepoint {
            writes: write_set.writes.savepoint(),
            root: self.root,
            replies_bytes: write_set.replies.len(),
            signals: write_set.signals.savepoint(),
            expired: write_set.expired.len(),
            events: write_set.events.len(),
            deleted: write_set.deleted,
        }
    }

    pub(crate) fn close(&mut self, savepoint: Savepoint, is_kept: bool) {
        if is_kept {
            self.keep(savepoint)
        } else {
            self.refuse(savepoint)
        }
    }

    fn keep(&mut self, savepoint: Savepoint) {
        self.write_set.writes.keep(savepoint.writes);
    }

    /// Rolls a refused operation back. Its error may have shown that a key has expired, so such keys stay deleted: the
    /// next leader's time may be a little earlier.
    fn refuse(&mut self, savepoint: Savepoint) {
        let expired = self.write_set.expired.split_off(savepoint.expired);
        self.undo(savepoint);
        for (key, traces) in expired {
            self.expire(key, traces);
        }
    }

    /// Makes all that the job has done so far safe from an abort.
    pub(crate) fn settle(&mut self) {
        if self.write_set.access.obstacle.is_some() {
            return;
        }
        self.keep_all();
        self.write_set.fallback = Some(self.savepoint());
    }

    /// Like [`Self::settle`], but sets no new savepoint, as at the end of a job.
    #[inline]
    pub(crate) fn keep_all(&mut self) {
        if let Some(fallback) = self.write_set.fallback.take() {
            if self.write_set.feed_buffer.is_on {
                self.feed_since(&fallback);
            }
            self.keep(fallback);
        }
    }

    /// Rolls back all that is not settled.
    pub(crate) fn abort(&mut self) {
        let fallback = self.write_set.fallback.take().unwrap_or_else(|| self.savepoint());
        self.write_set.replies.truncate(fallback.replies_bytes);
        self.write_set.replies.shrink_to_fit();
        self.undo(fallback);
    }

    fn undo(&mut self, savepoint: Savepoint) {
        // Revisions are not rolled back, because `deletions` may name them.
        self.root = Root {
            revision: self.root.revision,
            ..savepoint.root
        };
        let write_set = &mut self.write_set;
        write_set.writes.undo(savepoint.writes);
        write_set.signals.undo(savepoint.signals);
        write_set.events.truncate(savepoint.events);
        write_set.deleted = savepoint.deleted;
    }
}
