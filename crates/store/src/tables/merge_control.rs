//! Cancels merges (compactions), and makes them *rest*: sleep now and then in favour of clients. It is a compaction
//! filter, which `lsm-tree` calls before each record that it keeps.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, ItemAccessor, Verdict};

use crate::base::priority::rest_if_due;

/// The flags by which a running merge ends or rests. Clones share them.
#[derive(Clone, Default)]
pub(super) struct MergeControl {
    /// Cancels the running merge.
    pub must_stop: Arc<AtomicBool>,
    /// The store is being closed: all merges fail from now on.
    pub is_closed: Arc<AtomicBool>,
    /// The running merge is optional, so it is cancelled once `is_behind` is set.
    pub may_wait: Arc<AtomicBool>,
    /// So many flushed tables are unmerged that commits wait.
    pub is_behind: Arc<AtomicBool>,
    /// The node has clients, and enough disk space.
    pub are_rests_allowed: Arc<AtomicBool>,
    /// So many flushed tables are unmerged that merges take no rests.
    pub must_hurry: Arc<AtomicBool>,
}

impl MergeControl {
    pub(crate) fn may_rest(&self) -> bool {
        self.are_rests_allowed.load(Relaxed) && !self.must_hurry.load(Relaxed)
    }

    /// True if the merge that is under way is to end.
    pub(crate) fn must_end(&self) -> bool {
        let gives_way = self.may_wait.load(Relaxed) && self.is_behind.load(Relaxed);
        gives_way || self.must_stop.load(Relaxed) || self.is_closed.load(Relaxed)
    }
}

impl CompactionFilter for MergeControl {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        rest_if_due(|| self.may_rest());
        if self.must_end() {
            return Err(std::io::Error::from(ErrorKind::Interrupted).into());
        }
        Ok(Verdict::Keep)
    }
}
