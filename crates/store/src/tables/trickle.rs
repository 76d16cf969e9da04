//! Incremental sync: sends tables to the disk piece by piece while they are written. `lsm-tree` syncs a file only when
//! it is complete, and then every read and commit waits behind 64 MiB.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError::Timeout, channel};
use std::time::Duration;

use itertools::Itertools;

use super::files::numbers_in;

const PERIOD: Duration = Duration::from_millis(20);
const PIECE_BYTES: u64 = 2 << 20;
/// The files that grow are among this many with the highest numbers.
const NEWEST_FILES: usize = 8;

/// Runs a flush or a merge of the tree in `dir`. Durability does not rest on these syncs, so their errors don't count:
/// Linux (4.13 and later) reports a failed write to the writer's own handle too.
pub(super) fn trickling<T>(dir: &Path, write: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_writes, ended) = channel::<()>();
        let _ = std::thread::Builder::new().spawn_scoped(scope, move || {
            let mut synced = BTreeMap::new();
            while ended.recv_timeout(PERIOD) == Err(Timeout) {
                let _ = ["tables", "blobs"].map(|folder| sync_grown(&dir.join(folder), &mut synced));
            }
        });
        write()
    })
}

/// `synced` has the length of each file at its last sync.
fn sync_grown(folder: &Path, synced: &mut BTreeMap<PathBuf, u64>) -> io::Result<()> {
    for number in numbers_in(folder)?.into_iter().k_largest(NEWEST_FILES) {
        let path = folder.join(number.to_string());
        let bytes = path.metadata()?.len();
        if bytes >= *synced.entry(path.clone()).or_insert(bytes) + PIECE_BYTES {
            File::open(&path)?.sync_data()?;
            synced.insert(path, bytes);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_synced_whenever_it_has_grown_by_a_piece() -> io::Result<()> {
        let (dir, mut synced) = (crate::shared::tests::directory(), BTreeMap::new());
        let path = dir.path().join("10");
        for (mib, synced_mib) in [(0, 0), (1, 0), (3, 3), (4, 3), (5, 5)] {
            File::create(&path)?.set_len(mib << 20)?;
            sync_grown(dir.path(), &mut synced)?;
            assert_eq!(synced[&path], synced_mib << 20);
        }
        Ok(())
    }
}
