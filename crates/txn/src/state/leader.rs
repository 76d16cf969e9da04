//! A database's in-memory state: what lasts for a leader's term, and the write set of the running job.

use std::any::Any;
use std::rc::Rc;

use crate::model::context::JobContext;
use crate::model::root::Root;
use crate::state::background::backlog::Backlog;
use crate::state::background::counts::{ExpiringKeys, SizeCount};
use crate::state::background::key_uses::KeyUses;
use crate::state::background::sweep::{FeedTrimCursor, SweepCursors};
use crate::state::background::trims::Trims;
use crate::state::changed_keys::ChangedKeys;
use crate::state::deletions::Deletions;
use crate::state::job::write_set::WriteSet;
use crate::state::scope::Scope;

#[derive(Default)]
pub(crate) struct State {
    pub root: Root,
    /// The root (the record with the bucket's counters) before this job; `None` until it has been read.
    pub stored_root: Option<Root>,
    pub deletions: Deletions,
    pub sweep: SweepCursors,
    pub trims: Trims,
    pub backlog: Backlog,
    pub expiring: Option<ExpiringKeys>,
    pub count: Option<SizeCount>,
    pub estimated_bytes: u64,
    pub uses: KeyUses,
    pub changed: Option<ChangedKeys>,
    /// Where the sweep stands in trimming the feed.
    pub trimming: FeedTrimCursor,
    pub memos: Vec<Rc<dyn Any>>,
    pub scope: Scope,
    pub context: JobContext,
    pub write_set: WriteSet,
}

impl State {
    pub(crate) fn revision(&mut self) -> u64 {
        *self.write_set.revision.get_or_insert_with(|| {
            self.root.revision += 1;
            self.root.revision
        })
    }

    /// New revisions are above this.
    pub(crate) fn revision_min(&self) -> u64 {
        self.context.revision_min + self.root.restored.revision_min
    }

    /// Switches to the root of a finished restore, and forgets all that the leader knew about the records.
    pub(crate) fn begin_anew(&mut self, root: Root) {
        let mut context = self.context;
        context.time_ms = context.time_ms.wrapping_add(root.restored.time_shift_ms);
        *self = Self {
            root,
            stored_root: self.stored_root,
            context,
            scope: std::mem::take(&mut self.scope),
            write_set: std::mem::take(&mut self.write_set),
            ..Self::default()
        };
        self.deletions.any = root.revision;
    }
}
