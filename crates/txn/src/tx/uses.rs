//! What counts as a *use* of a key, for eviction by LRU and LFU: reading or writing it with [`Tx::head`], unless the
//! job is [no-touch](crate::Job::without_touch). Scans and [`Tx::head_front`] never count.

use crate::model::head::Head;
use crate::model::size_limit::Eviction;
use crate::state::leader::State;
use crate::tx::Tx;

impl Tx {
    /// Runs a part of a job whose reads and writes don't count as uses.
    pub async fn without_touch<T>(&self, run: impl Future<Output = T>) -> T {
        let was_no_touch = std::mem::replace(&mut self.state().write_set.room.is_no_touch, true);
        let result = run.await;
        self.state().write_set.room.is_no_touch = was_no_touch;
        result
    }

    /// False in a [no-touch](crate::Job::without_touch) job, such as a tool's survey of the keys.
    pub fn counts_uses(&self) -> bool {
        !self.state().write_set.room.is_no_touch
    }

    /// Counts a use of an existing key, even in a no-touch job.
    pub fn touch(&self, key: &[u8]) {
        let state = &mut *self.state();
        if !evicts(state) {
            return;
        }
        let hash = state.root.hash(key);
        if state.write_set.room.is_new_use(hash) {
            state.note_tag_in(key);
            state.uses.record(hash, state.root.revision, state.root.keys);
        }
    }

    /// Counts a use of an existing key, unless the job is no-touch.
    #[inline]
    pub(crate) fn record_use(&self, key: &[u8]) {
        let counts = {
            let state = self.state();
            state.has_size() && !state.write_set.room.is_no_touch
        };
        if counts {
            self.touch(key);
        }
    }

    /// Notes that the running operation replaces the head `old`. Its new revision would make the key look used.
    #[inline]
    pub(super) fn record_rewrite(&self, key: &[u8], old: &Head) {
        let state = &mut *self.state();
        if state.write_set.room.is_no_touch && evicts(state) {
            let hash = state.root.hash(key);
            let revision = state.revision();
            state
                .uses
                .ignore_write(hash, old.last_write(), revision, state.root.keys);
        }
    }
}

impl State {
    pub(crate) fn note_tag_in(&mut self, key: &[u8]) {
        self.uses.has_tags |= self.root.has_slots() && key.contains(&b'{');
    }
}

fn evicts(state: &State) -> bool {
    state.has_size() && state.context.size.eviction != Eviction::Never
}
