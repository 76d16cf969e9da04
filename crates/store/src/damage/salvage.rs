//! Salvage: the last resort for damaged tables whose records no other node has. It copies what can still be read into
//! new tables. An operator must ask for it, since it loses the other records.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use torc_core::model::causality::{Record, codec};
use torc_core::model::storage::BootState;

use crate::api::error::OpenError;
use crate::directory::{lock, next_aside, tables_dir};
use crate::disk::read_errors::{PERSISTENT_AFTER, PROBE_PERIOD};
use crate::tables::trees::Tables;

const CACHE_BYTES: u64 = 8 << 20;

/// Replaces damaged tables with a copy of their readable records. The store must have been opened, giving `boot`, and
/// then dropped without a clean stop, so that the next start numbers its writes under a new identity (actor epoch).
/// Returns where the old tables were moved and how many entries had no readable key; `None` if nothing is damaged.
///
/// # Errors
/// If the file system fails. The store then has all old tables, or all new ones.
pub fn salvage(dir: &Path, boot: &BootState) -> Result<Option<(PathBuf, usize)>, OpenError> {
    let _lock = lock(dir)?;
    let (tables, aside) = (tables_dir(dir), next_aside(dir));
    let old = Tables::open(&tables, CACHE_BYTES)?;
    probe_all(&old).map_err(OpenError::io(&tables))?;
    if !old.needs_salvage() {
        return Ok(None);
    }
    let new = Tables::open(&aside, CACHE_BYTES)?;
    let replace = || -> io::Result<usize> {
        let unread = old.copy_readable(&new)?;
        // A partition's head record holds the time of its last FLUSHDB, and a node that joins later learns of the flush
        // from it. So all heads are written again, from their copies in the metadata.
        let head = |at| Some(codec::encode(&Record::partition_head(at)).into());
        let heads = boot.cleared.iter().map(|(key, at)| Ok((key.to_bytes(), head(*at))));
        new.flush(heads)?;
        drop((old, new));
        // Log the loss before the exchange, so that a crash can't make it a silent one.
        tracing::error!(
            entries_without_name = unread,
            "the records that can't be read are given up now; the lines above name those whose keys are known. A hash \
             that loses its head may show deleted fields again, and a consistent bucket may be incomplete or out of \
             date"
        );
        let [old, new] = [&tables, &aside].map(|dir| dir.join("records"));
        renameat_with(CWD, old, CWD, new, RenameFlags::EXCHANGE)?;
        for changed in [dir, &aside, &tables] {
            File::open(changed)?.sync_all()?;
        }
        Ok(unread)
    };
    let unread = replace().map_err(OpenError::io(&aside))?;
    Ok(Some((aside, unread)))
}

/// Waits until each file has either been read completely, or is known to have persistent I/O errors.
fn probe_all(tables: &Tables) -> io::Result<()> {
    for file in tables.files().values() {
        tables.read_errors.suspect(&file.path);
    }
    let mut until = None;
    while tables.probe().len() < tables.read_errors.files() {
        if Instant::now() > *until.get_or_insert(Instant::now() + 3 * PERSISTENT_AFTER) {
            return Err(io::Error::other(
                "reads fail, and nothing proves that the files are damaged: check the disk, then try again",
            ));
        }
        std::thread::sleep(PROBE_PERIOD);
    }
    Ok(())
}
