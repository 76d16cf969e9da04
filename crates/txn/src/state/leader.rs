//! A database's in-memory state: what lasts for a leader's term, and a draft for each job.

use std::any::Any;
use std::rc::Rc;

use crate::model::context::Moment;
use crate::model::root::Root;
use crate::state::background::backlog::Backlog;
use crate::state::background::counts::{Count, Expiring};
use crate::state::background::key_uses::Uses;
use crate::state::background::sweep::Progress;
use crate::state::background::trims::Trims;
use crate::state::changed_keys::Changed;
use crate::state::deletions::Deletions;
use crate::state::job::write_set::Draft;
use crate::state::scope::Scope;

#[derive(Default)]
pub(crate) struct State {
    pub root: Root,
    /// The root before this job; `None` until it has been read.
    pub stored_root: Option<Root>,
    pub deletions: Deletions,
    pub sweep: Progress,
    pub trims: Trims,
    pub backlog: Backlog,
    pub expiring: Option<Expiring>,
    pub count: Option<Count>,
    pub estimated_bytes: u64,
    pub uses: Uses,
    pub changed: Option<Changed>,
    /// The topic that the sweep trims next, and when it has begun to rest, or 0.
    pub trimming: (u64, u64),
    pub memos: Vec<Rc<dyn Any>>,
    pub scope: Scope,
    pub moment: Moment,
    pub draft: Draft,
}

impl State {
    pub(crate) fn revision(&mut self) -> u64 {
        *self.draft.revision.get_or_insert_with(|| {
            self.root.revision += 1;
            self.root.revision
        })
    }

    /// New revisions are above this.
    pub(crate) fn revision_min(&self) -> u64 {
        self.moment.revision_min + self.root.restored.revision_min
    }

    /// Forgets all that it knew of the records: they are those of this root now.
    pub(crate) fn begin_anew(&mut self, root: Root) {
        let mut moment = self.moment;
        moment.time_ms = moment.time_ms.wrapping_add(root.restored.time_shift_ms);
        *self = Self {
            root,
            stored_root: self.stored_root,
            moment,
            scope: std::mem::take(&mut self.scope),
            draft: std::mem::take(&mut self.draft),
            ..Self::default()
        };
        self.deletions.any = root.revision;
    }
}
