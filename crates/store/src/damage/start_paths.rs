//! The files and folders that the opening of a store uses, with the access that it needs to each. Other programs'
//! files are not among them, so their owners and modes don't matter.

use std::path::{Path, PathBuf};

use rustix::fs::Access;

use crate::directory::{IDENTITY, LOCK, STORE, TREES, log_dir, salt_of, tables_dir};
use crate::tables::trees::Tables;
use crate::wal::recovery::segments_in;

const WRITTEN: Access = Access::READ_OK.union(Access::WRITE_OK);
/// The access to a folder in which the store creates files.
const FILLED: Access = WRITTEN.union(Access::EXEC_OK);

/// What the opening of the store in `dir` uses, each folder before its contents. Some of the paths may not exist. The
/// function only reads and takes no lock, so another process may have the store open.
#[must_use]
pub fn start_paths(dir: &Path) -> Vec<(PathBuf, Access)> {
    let log = log_dir(dir);
    let tables = tables_dir(dir);
    let trees = TREES.map(|tree| tables.join(tree));
    let mut paths = vec![
        (dir.to_owned(), FILLED),
        (dir.join(LOCK), WRITTEN),
        (dir.join(IDENTITY), Access::READ_OK),
        (dir.join(STORE), access_above(&[log.clone(), tables.clone()])),
        (log.clone(), FILLED),
    ];
    // If the identity or the log's folder can't be read, it is an obstacle itself, and is listed above.
    let segments = salt_of(dir).and_then(|salt| segments_in(&log, salt).ok());
    paths.extend(segments.into_iter().flatten().map(|segment| (segment, WRITTEN)));
    let values = Tables::values_dir(&tables);
    paths.push((tables, access_above(&trees)));
    for tree in trees {
        let (folders, files) = Tables::paths_of_tree(&tree);
        paths.extend(folders.into_iter().map(|folder| (folder, FILLED)));
        // Manifests, tables and value files are never changed, only read and deleted.
        paths.extend(files.into_iter().map(|file| (file, Access::READ_OK)));
    }
    paths.push((values, FILLED));
    paths
}

/// The access to a folder that holds only these folders. It is written only if one of them has to be made.
fn access_above(folders: &[PathBuf]) -> Access {
    if folders.iter().all(|folder| folder.is_dir()) {
        Access::EXEC_OK
    } else {
        FILLED
    }
}
