//! Finds the value files that another program has deleted, renamed or replaced, and puts back those that are open. Any
//! other is damaged, which does not prevent a start.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::base::lock::lock;
use crate::disk::bad_files::Verdict;
use crate::disk::errors::is_absent;
use crate::disk::missing::Missing;
use crate::disk::replace::{copy_to, link_to, move_aside};
use crate::values::file::ValueFile;
use crate::values::file_name::end_mark;
use crate::values::folder::ValueFolder;

/// A search looks at this many files, and the next goes on from there. Only if one of them is amiss, it looks at all.
const WATCHED_FILES_MAX: usize = 2_000;

impl ValueFolder {
    /// The files that [`Self::save`] can put back.
    pub(crate) fn missing(&self) -> Vec<Missing> {
        let files = self.files().0;
        let first = self.watched.fetch_add(WATCHED_FILES_MAX, Relaxed) % files.len().max(1);
        let mut watched = files[first..].iter().chain(&files[..first]).take(WATCHED_FILES_MAX);
        let mut missing = Vec::from_iter(self.missing_mark());
        if self.has_missing.load(Relaxed) || watched.any(|file| file.is_savable() || is_lost(file)) {
            for file in files.iter() {
                if file.is_savable() {
                    missing.push(Missing::savable(file.path.clone()));
                } else if is_lost(file) {
                    self.common.bad_files.record(&file.path, Verdict::Suspected);
                }
            }
        }
        self.has_missing.store(!missing.is_empty(), Relaxed);
        missing
    }

    /// Puts back the missing files that are still open. The folder must exist.
    pub(crate) fn save(&self) -> io::Result<()> {
        let mut saved = Ok(());
        for file in self.files().0.iter().filter(|file| file.is_savable()) {
            saved = saved.and(save(file));
        }
        if let Some(mark) = self.missing_mark() {
            File::create(mark.path)?;
        }
        saved.and(self.sync())
    }

    fn missing_mark(&self) -> Option<Missing> {
        let end = lock(&self.marked_end);
        let path = self.common.dir.join(end_mark(*end));
        (path.try_exists().is_ok_and(|exists| !exists)).then(|| Missing::savable(path))
    }
}

/// True if the file is gone or has another length, and that is not known yet.
fn is_lost(file: &ValueFile) -> bool {
    let found = file.path.metadata();
    let is_amiss = found.map_or_else(|error| is_absent(&error), |found| found.len() < file.bytes);
    is_amiss && !file.is_bad()
}

fn save(file: &Arc<ValueFile>) -> io::Result<()> {
    let Some(original) = lock(&file.handle).clone() else {
        return Ok(());
    };
    // An operator's copy takes the place of the original if it is intact.
    if file.verify().is_ok() {
        let copy = File::open(&file.path)?;
        copy.sync_all()?;
        file.hold(copy);
        return Ok(());
    }
    move_aside(&file.path)?;
    if link_to(&file.path, &original).is_err() {
        file.hold(copy_to(&file.path, &original, file.bytes)?);
    }
    Ok(())
}
