//! Syncs the folder of value files before a manifest names new ones: `lsm-tree` syncs only the files themselves. In a
//! merge, the one hook between its last new file and its manifest is the end of its compaction filter. So its new
//! files are also held open from there.

use std::fs::File;
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, Verdict};

use crate::base::lock::lock;
use crate::tables::held_files::HeldFiles;
use crate::tables::merge_control::MergeControl;

pub(super) fn sync_blobs(tree_dir: &Path) -> io::Result<()> {
    File::open(tree_dir.join("blobs"))?.sync_all()
}

/// The filter of [`MergeControl`], with the sync at its end.
#[derive(Clone)]
pub(super) struct SyncingFilter {
    control: MergeControl,
    /// Absolute, like the paths in `held`.
    tree_dir: PathBuf,
    held: Arc<Mutex<HeldFiles>>,
}

impl SyncingFilter {
    pub(crate) fn new(control: &MergeControl, tree_dir: &Path, held: &Arc<Mutex<HeldFiles>>) -> Self {
        Self {
            control: control.clone(),
            tree_dir: tree_dir.to_owned(),
            held: Arc::clone(held),
        }
    }
}

impl Factory for SyncingFilter {
    fn name(&self) -> &'static str {
        "torc"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(self.clone())
    }
}

impl CompactionFilter for SyncingFilter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, context: &Context) -> lsm_tree::Result<Verdict> {
        self.control.filter_item(item, context)
    }

    fn finish(self: Box<Self>) {
        let held = lock(&self.held).hold_merged(&self.tree_dir);
        if let Err(error) = held.and_then(|()| sync_blobs(&self.tree_dir)) {
            // This hook can't return an error. `lsm-tree` holds no lock here, and `guard` makes an error of the unwind.
            resume_unwind(Box::new(format!("a folder can't be read or synced: {error}")));
        }
    }
}
