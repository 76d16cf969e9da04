//! Salvage: the last resort for damaged tables whose records no other node has. It copies what can still be read into
//! new tables. An operator must ask for it, since it loses the other records.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use torc_core::model::causality::{Record, codec};
use torc_core::model::storage::BootState;

use crate::api::error::OpenError;
use crate::directory::{lock, next_aside, tables_dir};
use crate::disk::files::sync_parent;
use crate::disk::read_errors::{PERSISTENT_AFTER, PROBE_PERIOD};
use crate::tables::trees::Tables;

const CACHE_BYTES: u64 = 8 << 20;
/// How long a salvage waits for I/O errors to pass, or to prove lasting.
const PATIENCE: Duration = PERSISTENT_AFTER.saturating_mul(3);
const RECORDS: &str = "records";
/// The folder beside [`RECORDS`] in which the copy is made.
const UNFINISHED: &str = "salvage.unfinished";
/// The complete copy. It counts from the moment at which the old tables have moved away.
const COMPLETE: &str = "salvage.complete";

/// Replaces damaged tables with a copy of their readable records. The store must have been opened, giving `boot`, and
/// then dropped without a clean stop, so that the next start numbers its writes under a new identity (actor epoch).
/// Returns where the old tables were moved and how many entries had no readable key; `None` if nothing is damaged.
///
/// # Errors
/// If the file system fails. The store then has all old tables, or all new ones.
pub fn salvage(dir: &Path, boot: &BootState) -> Result<Option<(PathBuf, usize)>, OpenError> {
    let _lock = lock(dir)?;
    let tables = tables_dir(dir);
    let aside = next_aside(dir);
    let old = Tables::open(&tables, CACHE_BYTES)?;
    probe_all(&old, PATIENCE).map_err(OpenError::io(&tables))?;
    if !old.needs_salvage() {
        return Ok(None);
    }
    let new = Tables::open(&tables.join(UNFINISHED), CACHE_BYTES)?;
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
        rename(&tables.join(UNFINISHED).join(RECORDS), &tables.join(COMPLETE))?;
        std::fs::create_dir(&aside)?;
        sync_parent(&aside)?;
        rename(&tables.join(RECORDS), &aside.join(RECORDS))?;
        Ok(unread)
    };
    let replaced = replace();
    let concluded = conclude(&tables);
    let unread = replaced.map_err(OpenError::io(&tables))?;
    concluded.map_err(OpenError::io(&tables))?;
    Ok(Some((aside, unread)))
}

/// Ends a salvage in the folder `tables`, wherever it was interrupted. If the old tables have moved away, the copy
/// takes their place. Otherwise it is deleted.
pub(crate) fn conclude(tables: &Path) -> io::Result<()> {
    let complete = tables.join(COMPLETE);
    let records = tables.join(RECORDS);
    if complete.is_dir() && !records.try_exists()? {
        rename(&complete, &records)?;
    }
    for copy in [complete, tables.join(UNFINISHED)] {
        if copy.is_dir() && records.is_dir() {
            std::fs::remove_dir_all(&copy)?;
            sync_parent(&copy)?;
        }
    }
    Ok(())
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)?;
    sync_parent(to)?;
    sync_parent(from)
}

/// Waits until each file has either been read completely, or is known to have persistent I/O errors.
fn probe_all(tables: &Tables, patience: Duration) -> io::Result<()> {
    for file in tables.files().values() {
        tables.read_errors.suspect(&file.path);
    }
    for file in tables.values.files().0.iter() {
        tables.read_errors.suspect(&file.path);
    }
    let mut until = None;
    while tables.probe().len() < tables.read_errors.files() {
        if Instant::now() > *until.get_or_insert(Instant::now() + patience) {
            return Err(io::Error::other(
                "reads fail, and nothing proves that the files are damaged: check the disk, then try again",
            ));
        }
        std::thread::sleep(PROBE_PERIOD);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::testing::directory;
    use crate::disk::page_cache::Wait;
    use crate::tables::tests::flush;

    /// Makes reads of a file fail with EIO, since no process has memory at address 0. Returns where the file is now.
    fn fail(file: &Path) -> io::Result<PathBuf> {
        let aside = file.with_extension("aside");
        std::fs::rename(file, &aside)?;
        std::os::unix::fs::symlink("/proc/self/mem", file)?;
        Ok(aside)
    }

    #[test]
    #[ignore = "needs Linux: cargo xtask ci slow-tests"]
    fn a_salvage_refuses_a_disk_that_fails_for_longer_than_it_waits_and_outwaits_one_that_recovers() -> io::Result<()> {
        let dir = directory();
        let tables = Tables::open(dir.path(), CACHE_BYTES).expect("new");
        flush(&tables, "a 1");
        let files = ["tables/0", "current"].map(|file| dir.path().join(RECORDS).join(file));
        let asides = [fail(&files[0])?, fail(&files[1])?];
        let begun = Instant::now();
        let error = probe_all(&tables, PROBE_PERIOD).expect_err("nothing is proven");
        assert!(error.to_string().contains("check the disk"), "{error}");
        assert!(begun.elapsed() >= PROBE_PERIOD);
        std::thread::scope(|scope| {
            let probed = scope.spawn(|| probe_all(&tables, PATIENCE));
            std::thread::sleep(PROBE_PERIOD / 2);
            assert!(!probed.is_finished());
            std::fs::rename(&asides[0], &files[0])?;
            std::fs::rename(&asides[1], &files[1])?;
            probed.join().expect("no panic")
        })?;
        assert!(!tables.needs_salvage());
        assert_eq!(tables.get(b"a", Wait::Always), Ok(Some("1".into())));
        Ok(())
    }

    #[test]
    #[ignore = "needs Linux, and 20 seconds: cargo xtask ci slow-tests"]
    fn a_salvage_waits_long_enough_for_the_io_errors_of_one_file_to_prove_lasting() -> io::Result<()> {
        let dir = directory();
        let tables = Tables::open(dir.path(), CACHE_BYTES).expect("new");
        flush(&tables, "a 1");
        let file = tables.files()[&0].path.clone();
        fail(&file)?;
        probe_all(&tables, PATIENCE)?;
        assert!(tables.read_errors.is_damaged(&file));
        Ok(())
    }
}
