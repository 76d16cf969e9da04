//! Slows merges down while commits wait, and stops them. `lsm-tree` asks before each record that it keeps.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, Verdict};

/// With so many runs a merge goes on at full speed, whoever waits: each read looks into all of them.
const RUNS_MANY: usize = 8;
/// A record waits so long while a commit does.
pub(super) const PAUSE: Duration = Duration::from_micros(50);

/// See the module. Clones mean the same one.
#[derive(Clone, Default)]
pub(super) struct Brake {
    /// A commit: merges go slower.
    pub somebody_waits: Arc<AtomicBool>,
    /// A merge that is under way fails.
    pub must_stop: Arc<AtomicBool>,
    /// The store is being closed: all merges fail from now on.
    pub is_closed: Arc<AtomicBool>,
    /// Sets of tables that no merge has taken yet.
    pub runs: Arc<AtomicUsize>,
}

impl Factory for Brake {
    fn name(&self) -> &'static str {
        "brake"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(self.clone())
    }
}

impl CompactionFilter for Brake {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if self.must_stop.load(Relaxed) || self.is_closed.load(Relaxed) {
            return Err(std::io::Error::from(ErrorKind::Interrupted).into());
        }
        if self.somebody_waits.load(Relaxed) && self.runs.load(Relaxed) < RUNS_MANY {
            std::thread::sleep(PAUSE);
        }
        Ok(Verdict::Keep)
    }
}
