//! Incremental sync: sends tables to the disk piece by piece while they are written. `lsm-tree` syncs a file only when
//! it is complete, and then every read and commit waits behind 64 MiB.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::RecvTimeoutError::Timeout;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use itertools::Itertools;

use crate::tables::folders::{FOLDERS, numbers_in};

const PERIOD: Duration = Duration::from_millis(20);
const PIECE_BYTES: u64 = 2 << 20;
/// Only this many files with the highest numbers are watched, since new files are the ones that grow.
const NEWEST_FILES: usize = 8;
/// The pause between two listings of the folders is this multiple of a listing's duration: at a terabyte they have
/// 16,000 files.
const LISTING_FACTOR: u32 = 50;

/// Runs a flush or a merge of the tree in `dir`, while another thread syncs its growing files. Durability does not rest
/// on these syncs, so their errors are ignored: Linux (4.13 and later) reports a failed write to the writer's own
/// handle too.
pub(super) fn with_incremental_sync<T>(dir: &Path, write: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_writes, ended) = channel::<()>();
        let _ = std::thread::Builder::new().spawn_scoped(scope, move || {
            let mut synced = BTreeMap::new();
            let mut files = Vec::new();
            let mut list_at = Instant::now();
            while ended.recv_timeout(PERIOD) == Err(Timeout) {
                let now = Instant::now();
                if now >= list_at {
                    files = FOLDERS.map(|folder| newest_in(&dir.join(folder))).concat();
                    list_at = now + LISTING_FACTOR * now.elapsed();
                }
                for file in &files {
                    let _ = sync_grown(file, &mut synced);
                }
            }
        });
        write()
    })
}

fn newest_in(folder: &Path) -> Vec<PathBuf> {
    let numbers = numbers_in(folder)
        .unwrap_or_default()
        .into_iter()
        .k_largest(NEWEST_FILES);
    numbers.map(|number| folder.join(number.to_string())).collect()
}

/// Syncs a file if it has grown by a piece. `synced` has the length of each file at its last sync.
fn sync_grown(path: &Path, synced: &mut BTreeMap<PathBuf, u64>) -> io::Result<()> {
    let bytes = path.metadata()?.len();
    if bytes >= *synced.entry(path.to_owned()).or_insert(bytes) + PIECE_BYTES {
        File::open(path)?.sync_data()?;
        synced.insert(path.to_owned(), bytes);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_synced_whenever_it_has_grown_by_a_piece() -> io::Result<()> {
        let dir = crate::base::testing::directory();
        let mut synced = BTreeMap::new();
        let path = dir.path().join("10");
        for (mib, synced_mib) in [(0, 0), (1, 0), (3, 3), (4, 3), (5, 5)] {
            File::create(&path)?.set_len(mib << 20)?;
            assert_eq!(newest_in(dir.path()), std::slice::from_ref(&path));
            sync_grown(&path, &mut synced)?;
            assert_eq!(synced[&path], synced_mib << 20);
        }
        Ok(())
    }
}
