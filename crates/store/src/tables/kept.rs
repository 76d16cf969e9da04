//! Keeps the files that a repair gives up without having read all of them, since their fault may pass. Only an operator
//! deletes them.
//!
//! ```text
//! kept/tables/7.given-up   an empty mark, durable before the manifest drops table 7
//! kept/tables/7            the file; a further one that is put back as table 7 becomes `7.1`, and so on
//! ```

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{File, hard_link, rename};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::disk::errors::is_absent;
use crate::disk::files::sync_parent;
use crate::tables::folders::{FOLDERS, number_of};
use crate::tables::manifest;

const KEPT: &str = "kept";
const MARK: &str = "given-up";
/// File numbers are skipped one by one, so a mark that is further than this beyond the files in use is not skipped to.
/// If the numbers reach it one day, its file is kept once more.
const SKIPPED_NUMBERS_MAX: u64 = 1_000;

/// Durably marks files of the tree in `dir`, given by their numbers for each of [`FOLDERS`], and links those that are
/// there. They stay in use.
pub(super) fn mark(dir: &Path, files: [&BTreeSet<u64>; 2]) -> io::Result<()> {
    for (folder, numbers) in FOLDERS.into_iter().zip(files) {
        if numbers.is_empty() {
            continue;
        }
        let kept = dir.join(KEPT).join(folder);
        std::fs::create_dir_all(&kept)?;
        for name in numbers.iter().map(u64::to_string) {
            File::create(kept.join(&name).with_extension(MARK))?.sync_all()?;
            // A file that can't be linked is moved once the manifest lacks it.
            let _ = keep(&dir.join(folder).join(&name), &kept, |file, to| hard_link(file, to));
        }
        for changed in [&kept, &dir.join(KEPT), dir] {
            File::open(changed)?.sync_all()?;
        }
    }
    Ok(())
}

/// Keeps the marked files that the manifest in force lacks. Returns for each of [`FOLDERS`] the first number beyond
/// the marks, from which new files are numbered. Each opening of a tree calls this first, since `lsm-tree` then deletes
/// all files that its manifest lacks.
pub(super) fn keep_unlisted(dir: &Path, manifest_number: u64) -> io::Result<[u64; 2]> {
    let mut next_numbers = [0; 2];
    for (at, folder) in FOLDERS.into_iter().enumerate() {
        let kept = dir.join(KEPT).join(folder);
        let marked = marks_in(&kept)?;
        if marked.is_empty() {
            continue;
        }
        let listed = BTreeSet::from_iter(manifest::files(dir, manifest_number)?[at].iter().copied());
        let reach = listed.last().unwrap_or(&0).saturating_add(SKIPPED_NUMBERS_MAX);
        next_numbers[at] = marked.range(..reach).next_back().map_or(0, |highest| highest + 1);
        for name in marked.difference(&listed).map(u64::to_string) {
            // A link is better than a move: if the tree does not open, a repair returns to the manifest with the file.
            let link_or_move = |file: &Path, to: &Path| hard_link(file, to).or_else(|_| rename(file, to));
            keep(&dir.join(folder).join(name), &kept, link_or_move)?;
        }
    }
    Ok(next_numbers)
}

fn marks_in(folder: &Path) -> io::Result<BTreeSet<u64>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if is_absent(&error) => return Ok(BTreeSet::new()),
        entries => entries?,
    };
    let mut numbers = BTreeSet::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension() == Some(OsStr::new(MARK)) {
            numbers.extend(path.file_stem().and_then(number_of));
        }
    }
    Ok(numbers)
}

/// Has `put` give the file its name in `folder`, or the next that is free. It does nothing if the file is absent.
fn keep(file: &Path, folder: &Path, put: impl FnOnce(&Path, &Path) -> io::Result<()>) -> io::Result<()> {
    let found = match file.symlink_metadata() {
        Err(error) if is_absent(&error) => return Ok(()),
        found => found?,
    };
    let mut kept = folder.join(file.file_name().unwrap_or_default());
    let mut taken = 0_u32;
    while let Ok(other) = kept.symlink_metadata() {
        if (other.dev(), other.ino()) == (found.dev(), found.ino()) {
            return sync_parent(&kept);
        }
        taken += 1;
        kept.set_extension(taken.to_string());
    }
    put(file, &kept)?;
    sync_parent(&kept)?;
    tracing::warn!(
        file = %file.display(),
        kept = %kept.display(),
        "a file that may hold lost records is kept: delete it once no record is lost"
    );
    Ok(())
}
