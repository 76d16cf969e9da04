//! Chooses the *base*, the backup that a new one builds on, so that it saves only changes: the last good one according
//! to the cluster's own state. The newest backup at the target would not do: if the cluster was rolled back, its state
//! names an earlier backup, and the buckets' *feeds* (their logs of writes) continue from that one.

use std::cmp::Reverse;

use futures_util::{StreamExt, stream};
use torc_core::cluster::Cluster;

use crate::archive::access::Archive;
use crate::archive::listing::Listing;
use crate::error::{Error, Result};
use crate::format::manifest::{Manifest, sum};
use crate::format::names::folder_of;
use crate::save::plan::BackupPlan;
use crate::targets::request::RequestError;
use crate::task::worker::Worker;

/// Changes of up to this size never force a full backup. Building on a base is preferred: its feed lets a restore stop
/// at any moment between two backups, and a full backup has no such feed.
const SMALL_BYTES: u64 = 64 << 20;
const TRIED_AT_ONCE: usize = 16;

/// Returns the path of the base's manifest; `None` if the new backup must be a full one.
pub(super) async fn choose(
    worker: &Worker,
    plan: &BackupPlan,
    cluster: &Cluster,
    listing: &Listing,
    now_ms: u64,
) -> Result<Option<String>> {
    let archive = &worker.archive;
    let backups = cluster.backups();
    let Some((id, _)) = backups.last_good.as_ref() else {
        return Ok(None);
    };
    if plan.is_full {
        return Ok(None);
    }
    let base = async {
        if backups.needs_full {
            return Err(Error::Refused("a file of the last one is damaged".into()));
        }
        let path = listing.find(id, Some(&folder_of(cluster)))?.path;
        check_readable(archive, &path).await?;
        let base = archive.manifest(&path, false).await?;
        let why = match flaw(&base, listing) {
            _ if base.key != archive.keys.id() => "the key is new".into(),
            _ if base.full_began_ms.abs_diff(now_ms) >= plan.full_every_ms => "one is due".into(),
            Some(flaw) => flaw,
            None => return check_files(archive, &base).await.map(|()| path),
        };
        Err(Error::Refused(why))
    };
    match base.await {
        Ok(path) => Ok(Some(path)),
        Err(error @ Error::Target(_)) => Err(error),
        Err(why) => {
            tracing::info!(why = why.to_string(), "the backup is a full one");
            Ok(None)
        }
    }
}

/// Checks that every file of the base is readable, which a listing does not tell. One that is not would leave the new
/// backup verified, but impossible to restore. S3's lifecycle rules archive the oldest files first and skip small ones,
/// so the check begins with the largest file of the full backup.
async fn check_files(archive: &Archive, base: &Manifest) -> Result<()> {
    let mut files = Vec::from_iter(base.files());
    files.sort_by_key(|file| Reverse((file.is_of(base.full_id()), file.bytes)));
    let paths = Vec::from_iter(files.iter().map(|file| format!("{}/{}", base.folder(), file.name)));
    let checks = Vec::from_iter(paths.iter().map(|path| check_readable(archive, path)));
    let mut checks = stream::iter(checks).buffer_unordered(TRIED_AT_ONCE);
    while let Some(checked) = checks.next().await {
        checked?;
    }
    Ok(())
}

/// Fails with [`Error::Target`] only if the target could not say whether the file is readable.
async fn check_readable(archive: &Archive, path: &str) -> Result<()> {
    archive.client.peek(path).await.map_err(|why| match why {
        RequestError::Other(_) => archive.failed("read", path, &why),
        _ => Error::damaged(path, format!("can't be read: {why}")),
    })
}

/// Why a backup is unfit as a base: a file is missing, or the changes since the full backup have grown too large.
fn flaw(base: &Manifest, listing: &Listing) -> Option<String> {
    let listed_bytes = |name: &str| Some(listing.files.get(&format!("{}/{name}", base.folder()))?.bytes);
    if let Some(file) = base.files().find(|file| listed_bytes(&file.name) != Some(file.bytes)) {
        return Some(format!("the file {} is missing or cut short", file.name));
    }
    let bytes = |is_full: bool| {
        let own = base.files().filter(|file| file.is_of(base.full_id()) == is_full);
        sum(own.map(|file| file.bytes))
    };
    (bytes(false) > SMALL_BYTES.max(bytes(true) / 2)).then(|| "the differences have passed half its size".into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::archive::listing::ListedFile;
    use crate::format::manifest::SavedFile;
    use crate::format::sealing::Keys;
    use crate::targets::settings::Target;

    fn saved_file(name: &str, bytes: u64) -> SavedFile {
        SavedFile {
            name: name.into(),
            bytes,
            sha256: String::new(),
            records: 0,
            unpacked_bytes: 0,
        }
    }

    #[tokio::test]
    async fn one_unreadable_file_among_hundreds_rules_a_base_out() {
        let target = tempfile::tempdir().unwrap();
        let folder = Target::Folder(target.path().into());
        let archive = Archive::open(&folder, Keys::default(), Duration::from_secs(60)).unwrap();
        archive.make_folder("c/Z-1").await.unwrap();
        let path_of = |number: u64| format!("c/Z-1/Z-1-{number}.data");
        let mut files = Vec::new();
        for number in 0..600 {
            std::fs::write(target.path().join(path_of(number)), b"").unwrap();
            files.push(saved_file(&format!("Z-1-{number}.data"), number));
        }
        let base = Manifest::of_pages("c/Z-1/Z-1.manifest", files);
        assert_eq!(check_files(&archive, &base).await, Ok(()));
        for path in [0, 1, 2, 599].map(path_of) {
            archive.delete(&path).await.unwrap();
            let verdict = check_files(&archive, &base).await;
            assert!(
                matches!(verdict, Err(Error::Damaged { name, .. }) if name == path),
                "{path}"
            );
            std::fs::write(target.path().join(path), b"").unwrap();
        }
    }

    #[test]
    fn a_chain_ends_once_its_changes_are_neither_small_nor_within_half_of_the_full_backup() {
        let ends = |full_bytes, changed_bytes| {
            let mut listing = Listing::default();
            let mut files = Vec::new();
            for (name, bytes) in [("Z-1-0.data", full_bytes), ("Z-2-0.data", changed_bytes)] {
                listing
                    .files
                    .insert(format!("c/Z-1/{name}"), ListedFile { bytes, modified_ms: 0 });
                files.push(saved_file(name, bytes));
            }
            flaw(&Manifest::of_pages("c/Z-1/Z-2.manifest", files), &listing).is_some()
        };
        for (full_bytes, changed_bytes_max) in [(1, SMALL_BYTES), (4 * SMALL_BYTES, 2 * SMALL_BYTES)] {
            assert!(!ends(full_bytes, changed_bytes_max));
            assert!(ends(full_bytes, changed_bytes_max + 1));
        }
    }
}
