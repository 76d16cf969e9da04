//! A database's in-memory state: what lasts for a leader's term, and the write set of the running job.

use std::any::Any;
use std::rc::Rc;

use bytes::Bytes;

use crate::model::context::JobContext;
use crate::model::names;
use crate::model::root::Root;
use crate::model::size_limit::Stored;
use crate::state::background::backlog::SweepCounts;
use crate::state::background::counts::{ExpiringKeys, SizeCount};
use crate::state::background::failures::SweepFailures;
use crate::state::background::key_uses::KeyUses;
use crate::state::background::strays::Strays;
use crate::state::background::sweep::{FeedTrimCursor, SweepCursors};
use crate::state::background::trims::Trims;
use crate::state::background::workload::Workload;
use crate::state::changed_keys::ChangedKeys;
use crate::state::deletions::Deletions;
use crate::state::job::scratch::Scratch;
use crate::state::job::write_set::WriteSet;
use crate::state::scope::Scope;
use crate::state::table::Table;

/// A rescue continues far more than this above the lowest revision.
pub(crate) const COVERED_BY_RESCUE: u64 = 1 << 42;

#[derive(Default)]
pub(crate) struct State {
    /// The root (the record with the bucket's counters), with the running job's changes.
    pub root: Root,
    /// The root before this job; `None` until it has been read.
    pub stored_root: Option<Root>,
    /// The revision above which a bucket begins that has no root yet.
    pub base_revision: u64,
    /// `Some` if a bucket that has no root yet is to have slot names: the salt of its hash.
    pub salt_of_slots: Option<u64>,
    /// The revisions at which keys were last deleted, for `WATCH`.
    pub deletions: Deletions,
    /// Where the sweep, the background job that deletes expired and unused records, stands.
    pub sweep: SweepCursors,
    pub sweep_failures: SweepFailures,
    /// What the leader remembers of trims: removals from collections whose records the sweep deletes later.
    pub trims: Trims,
    /// Counts from which the sweep's outstanding work is estimated.
    pub backlog: SweepCounts,
    /// The last count of the keys that have a ttl, if there was one.
    pub expiring: Option<ExpiringKeys>,
    /// The progress of the first count of the bucket's size, while that is under way.
    pub count: Option<SizeCount>,
    /// The approximate size of an unsplit bucket, as last given to `Tx::estimate_size`.
    pub estimated_bytes: Option<u64>,
    /// The size that a language without heads has last reported.
    pub reported: Option<Stored>,
    /// The keys that sampled jobs have used, until the driver takes them.
    pub sampled_keys: Vec<Bytes>,
    pub workload: Workload,
    pub strays: Strays,
    /// What the leader remembers of the use of keys, to choose which to evict.
    pub uses: KeyUses,
    /// The keys that have changed recently, for clients that cache them.
    pub changed: Option<ChangedKeys>,
    /// Where the sweep stands in trimming the feed.
    pub trimming: FeedTrimCursor,
    /// The values of `Tx::memo`, one for each type, which a language keeps for the leader's term.
    pub memos: Vec<Rc<dyn Any>>,
    /// Where jobs run: in an unsplit bucket, at the leader of one group, or at a transaction's coordinator.
    pub scope: Scope,
    /// The time and the settings that the driver has given the running job.
    pub context: JobContext,
    pub write_set: WriteSet,
    /// The latest records. Only a leader has a table: any other driver is asked for every record.
    pub table: Option<Table>,
    pub scratch: Scratch,
}

impl State {
    /// The revision of the running operation. Its first call takes the next one from the root.
    pub(crate) fn revision(&mut self) -> u64 {
        *self.write_set.revision.get_or_insert_with(|| {
            self.root.revision += 1;
            self.root.revision
        })
    }

    /// The group's time without its outages. Feeds age by it, so that their readers miss nothing after one.
    pub(crate) fn running_ms(&self) -> u64 {
        self.context.time_ms.saturating_sub(self.root.outages.total_ms())
    }

    /// New revisions are above this.
    pub(crate) fn revision_min(&self) -> u64 {
        self.context.revision_min + self.root.restored.revision_min
    }

    /// Makes later revisions higher than this one, also after a rescue.
    pub(crate) fn raise(&mut self, revision: u64) {
        // Raising the minimum ends all readers of the feed, so it stays for a small jump.
        self.root.revision = self.root.revision.max(revision);
        if revision > self.revision_min() + COVERED_BY_RESCUE {
            self.root.restored.revision_min = revision - self.context.revision_min;
        }
    }

    /// Switches to the root of a finished restore, and forgets all that the leader has derived from the records.
    pub(crate) fn begin_anew(&mut self, root: Root) {
        *self = Self {
            root,
            stored_root: self.stored_root,
            context: self.context,
            scope: std::mem::take(&mut self.scope),
            write_set: std::mem::take(&mut self.write_set),
            table: self.table.take(),
            ..Self::default()
        };
        self.deletions.any = root.revision;
        self.sweep.on_cleanup(&names::start_of(names::CLEANUPS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each job's time is shifted when the job begins.
    #[test]
    fn the_end_of_a_restore_does_not_shift_the_time_again() {
        let mut state = State::default();
        state.root.restored.time_shift_ms = 4_000;
        state.context.time_ms = 5_000;
        state.begin_anew(state.root);
        assert_eq!(state.context.time_ms, 5_000);
    }
}
