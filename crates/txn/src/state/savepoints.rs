//! Savepoints: rolls back a failed operation, or all that an aborted job has not settled.

use crate::model::root::Root;
use crate::state::job::write_set::Savepoint;
use crate::state::leader::State;

impl State {
    pub(crate) fn savepoint(&mut self) -> Savepoint {
        let draft = &mut self.draft;
        Savepoint {
            mark: draft.writes.mark(),
            root: self.root,
            replies_bytes: draft.replies.len(),
            signals: draft.signals.len(),
            published: draft.published.len(),
            told_bytes: draft.told_bytes,
            expired: draft.expired.len(),
            events: draft.events.len(),
            deleted: draft.deleted,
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
        self.draft.writes.keep(savepoint.mark);
    }

    /// Takes a refused operation back. Its error may show that a key has expired, so such keys stay deleted: the next
    /// leader's time may be a little earlier.
    fn refuse(&mut self, savepoint: Savepoint) {
        let expired = self.draft.expired.split_off(savepoint.expired);
        self.undo(savepoint);
        for (key, traces) in expired {
            self.expire(key, traces);
        }
    }

    /// An abort will keep all that the job has done up to here.
    pub(crate) fn settle(&mut self) {
        if self.draft.obstacle.is_some() {
            return;
        }
        self.keep_all();
        self.draft.fallback = Some(self.savepoint());
    }

    /// The same for a job that is over.
    #[inline]
    pub(crate) fn keep_all(&mut self) {
        if let Some(fallback) = self.draft.fallback.take() {
            if self.draft.fed.is_on {
                self.feed_since(&fallback);
            }
            self.keep(fallback);
        }
    }

    /// Takes back all that is not settled.
    pub(crate) fn abort(&mut self) {
        let fallback = self.draft.fallback.take().unwrap_or_else(|| self.savepoint());
        self.draft.replies.truncate(fallback.replies_bytes);
        self.draft.replies.shrink_to_fit();
        self.undo(fallback);
    }

    fn undo(&mut self, savepoint: Savepoint) {
        // Revisions are not taken back, because `deletions` may name them.
        self.root = Root {
            revision: self.root.revision,
            ..savepoint.root
        };
        let draft = &mut self.draft;
        draft.writes.undo(savepoint.mark);
        draft.signals.truncate(savepoint.signals);
        draft.published.truncate(savepoint.published);
        draft.told_bytes = savepoint.told_bytes;
        draft.events.truncate(savepoint.events);
        draft.deleted = savepoint.deleted;
        draft.waits.clear();
    }
}
