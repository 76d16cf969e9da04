//! Syncs the folder of blob files before a manifest names new ones: `lsm-tree` syncs only the files themselves. In a
//! merge, the one hook between its last new file and its manifest is the end of its compaction filter. So its new
//! files are also held open from there. The filter is also the first hook after a merge has read the tables' lists of
//! blob files, so it has those verified.

use std::fs::File;
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, Verdict};

use crate::base::lock::lock;
use crate::tables::blob_links::BlobLinks;
use crate::tables::held_files::HeldFiles;
use crate::tables::merge_control::MergeControl;

pub(super) fn sync_blobs(tree_dir: &Path) -> io::Result<()> {
    File::open(tree_dir.join("blobs"))?.sync_all()
}

/// The filter of [`MergeControl`], with the verification at its beginning and the sync at its end. Each merge has
/// its own clone.
#[derive(Clone)]
pub(super) struct SyncingFilter {
    control: MergeControl,
    /// Absolute, like the paths in `held`.
    tree_dir: PathBuf,
    held: Arc<Mutex<HeldFiles>>,
    links: Arc<BlobLinks>,
    are_lists_verified: bool,
}

impl SyncingFilter {
    pub(crate) fn new(
        control: &MergeControl,
        tree_dir: &Path,
        held: &Arc<Mutex<HeldFiles>>,
        links: &Arc<BlobLinks>,
    ) -> Self {
        Self {
            control: control.clone(),
            tree_dir: tree_dir.to_owned(),
            held: Arc::clone(held),
            links: Arc::clone(links),
            are_lists_verified: false,
        }
    }

    fn verify_lists_once(&mut self) -> io::Result<()> {
        if !self.are_lists_verified {
            self.links.verify_lists()?;
            self.are_lists_verified = true;
        }
        Ok(())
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
        self.verify_lists_once()?;
        self.control.filter_item(item, context)
    }

    /// This hook can't return an error. `lsm-tree` holds no lock here, and `guard` makes an error of an unwind.
    fn finish(mut self: Box<Self>) {
        // A merge that keeps no record deletes blob files too.
        if let Err(error) = self.verify_lists_once() {
            resume_unwind(Box::new(error.to_string()));
        }
        let held = lock(&self.held).hold_merged(&self.tree_dir);
        if let Err(error) = held.and_then(|()| sync_blobs(&self.tree_dir)) {
            resume_unwind(Box::new(format!("a folder can't be read or synced: {error}")));
        }
    }
}
