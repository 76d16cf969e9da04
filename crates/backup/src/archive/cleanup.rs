//! Deletes what a cluster no longer needs at its *target*, the folder or S3 bucket with its backups: the files of
//! backups that ended without a manifest (the list of their files, which is written last), and those that retention has
//! expired. A failed deletion does not fail the backup. It is recorded in a note at the target, where every node can
//! read it. A backup's *number* is the end of its ID, and rises from one backup to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use crate::archive::access::Archive;
use crate::archive::listing::Listing;
use crate::archive::retention::{self, Retention};
use crate::error::{Error, Result};
use crate::format::names::{self, number_in};
use crate::targets::request::RequestError;

const DELETES_AT_ONCE: usize = 16;
/// If a folder can't be deleted, the others are still tried, unless the failure took this long: then the target is
/// down.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(30);
const NOTE_CHARS_MAX: usize = 2_000;

impl Archive {
    /// Deletes the files of this backup and of the cluster's earlier ones, unless they have a manifest. The backup must
    /// have ended. `cluster` is the name of the cluster's folder.
    pub async fn discard_unfinished(&self, cluster: &str, id: &str) {
        match self.list_cluster(cluster).await {
            Ok(listing) => {
                self.discard_before(&listing, cluster, number_in(id).saturating_add(1))
                    .await
            }
            Err(error) => self.note(cluster, &error).await,
        }
    }

    /// Why the cluster's old files could not be deleted; `None` if the last attempt has succeeded. The answer changes
    /// only during a backup, or just after one has failed.
    ///
    /// # Errors
    /// [`Error::Target`].
    pub async fn undeleted(&self, cluster: &str) -> Result<Option<String>> {
        let path = note_of(cluster);
        let note = match self.client.get(&path).await {
            Ok(note) => note,
            Err(RequestError::Missing) => return Ok(None),
            Err(why) => return Err(self.failed("read", &path, &why)),
        };
        // The note is untrusted: anyone who can write to the target may have written it.
        let note = String::from_utf8_lossy(&note);
        let note = String::from_iter(note.chars().filter(|c| !c.is_control()).take(NOTE_CHARS_MAX));
        Ok(Some(note).filter(|note| !note.is_empty()))
    }

    /// Like `discard_unfinished`, for the backups whose numbers are lower than `number`.
    pub(crate) async fn discard_before(&self, listing: &Listing, cluster: &str, number: u64) {
        let discard = async { self.delete_all(self.unfinished(listing, number).await?).await };
        if let Err(error) = discard.await {
            self.note(cluster, &error).await;
        }
        self.client.remove_empty_folders(cluster, number).await;
    }

    /// Deletes unfinished and expired backups, once the backup with this ID has been read back.
    /// `suspects` are the IDs of backups in which a job may have met damage.
    pub(crate) async fn clean_up(&self, cluster: &str, id: &str, suspects: &[&str], retention: Retention, now_ms: u64) {
        let clean = async {
            let listing = self.list_cluster(cluster).await?;
            let unfinished = self.unfinished(&listing, number_in(id)).await?;
            let discarded = self.delete_all(unfinished.clone()).await;
            let mut expired = retention::expired(&listing, cluster, retention, now_ms);
            if !expired.is_empty() {
                let kept = self.newest_intact(&listing, suspects).await?;
                expired.retain(|path| !kept.contains(names::parent(path)));
            }
            expired.retain(|path| !unfinished.contains(path));
            let deleted = self.delete_all(BTreeSet::from_iter(expired)).await;
            discarded.and(deleted)?;
            match listing.unreadable().next() {
                Some((folder, why)) if retention.keep_ms > 0 => {
                    Err(Error::Target(format!("can't list {folder} at {}: {why}", self.name)))
                }
                _ => Ok(()),
            }
        };
        match clean.await {
            Ok(()) => self.clear_note(cluster).await,
            Err(error) => self.note(cluster, &error).await,
        }
        self.client.remove_empty_folders(cluster, number_in(id)).await;
    }

    /// Marks the backup that has written this file, so that retention does not rely on it. It can still be restored.
    pub(super) async fn mark_damaged(&self, file: &str) {
        let Some(id) = names::backup_of(file) else { return };
        let marker = format!("{}/{id}.damaged", names::parent(file));
        if let Err(error) = self.put(&marker, Bytes::from_static(b"damaged\n")).await {
            tracing::warn!(%error, "a damaged backup could not be marked");
        }
    }

    /// The folders of the newest verified full backups that are whole and still have all their files. They are kept, so
    /// that a damaged or partial backup does not push out one that restores.
    async fn newest_intact(&self, listing: &Listing, suspects: &[&str]) -> Result<BTreeSet<String>> {
        let all = listing.backups();
        let suspects = all.iter().filter(|found| suspects.contains(&&*found.id));
        let suspect_folders = Vec::from_iter(suspects.map(|found| names::parent(&found.path)));
        let mut intact = BTreeSet::new();
        for found in &all {
            let folder = names::parent(&found.path);
            let is_damaged = listing.files.contains_key(&format!("{folder}/{}.damaged", found.id));
            if is_damaged || !found.is_verified || !folder.ends_with(&found.id) || suspect_folders.contains(&folder) {
                continue;
            }
            let check = async {
                let manifest = self.manifest(&found.path, true).await?;
                self.check_files(&manifest, listing).await.map(|()| manifest.partial)
            };
            match check.await {
                Ok(partial) => intact.extend(partial.is_empty().then(|| folder.to_owned())),
                Err(error @ Error::Target(_)) => return Err(error),
                Err(why) => tracing::warn!(backup = found.id, %why, "an earlier full backup may not restore"),
            }
            if intact.len() == retention::FULLS_KEPT {
                break;
            }
        }
        Ok(intact)
    }

    /// The files that no manifest names, of the backups below `below_number`. Later backups may still be running.
    async fn unfinished<'a>(&self, listing: &'a Listing, below_number: u64) -> Result<BTreeSet<&'a str>> {
        let mut by_backup = BTreeMap::<(&str, &str), Vec<&str>>::new();
        for path in listing.files.keys() {
            if let Some(id) = names::backup_of(path).filter(|id| number_in(id) < below_number) {
                by_backup.entry((names::parent(path), id)).or_default().push(path);
            }
        }
        let mut unfinished = BTreeSet::new();
        for ((folder, id), files) in by_backup {
            let has_ended = |path: &&str| path.ends_with(".manifest") || path.ends_with(".verified");
            if !files.iter().any(has_ended) && !self.is_needed(listing, folder, id).await? {
                unfinished.extend(files);
            }
        }
        Ok(unfinished)
    }

    /// Whether the files of a backup whose manifest is not listed must be kept: its manifest may exist after all, or a
    /// later backup may use them.
    async fn is_needed(&self, listing: &Listing, folder: &str, id: &str) -> Result<bool> {
        // Ask for the manifest itself, since a listing may lag behind, as on NFS.
        let own = format!("{folder}/{id}.manifest");
        match self.client.peek(&own).await {
            Err(RequestError::Missing) => {}
            Err(why @ RequestError::Other(_)) => return Err(self.failed("read", &own, &why)),
            Ok(()) | Err(_) => return Ok(true),
        }
        // Even if this backup's manifest was lost, later backups may name its files, and can still be restored.
        let mut later = listing.backups();
        later.retain(|found| names::parent(&found.path) == folder && number_in(&found.id) > number_in(id));
        for found in later.iter().rev() {
            match self.manifest(&found.path, true).await {
                Ok(manifest) if !manifest.files().any(|file| file.is_of(id)) => {}
                Err(error @ Error::Target(_)) => return Err(error),
                Ok(_) | Err(_) => return Ok(true),
            }
        }
        Ok(false)
    }

    /// Deletes the files folder by folder, and returns the first error.
    async fn delete_all(&self, files: BTreeSet<&str>) -> Result<()> {
        self.delete_folders(files, REFUSAL_TIME_MAX).await
    }

    /// Like `delete_all`. It stops at a folder whose failure has taken longer than `refusal_time_max`.
    async fn delete_folders(&self, files: BTreeSet<&str>, refusal_time_max: Duration) -> Result<()> {
        let mut by_folder = BTreeMap::<&str, Vec<&str>>::new();
        for path in files {
            by_folder.entry(names::parent(path)).or_default().push(path);
        }
        let mut outcome = Ok(());
        for files in by_folder.values() {
            let began = Instant::now();
            if let Err(error) = self.delete_in_order(files).await {
                outcome = outcome.and(Err(error));
                if began.elapsed() > refusal_time_max {
                    break;
                }
            }
        }
        outcome
    }

    /// Deletes the `.verified` markers, then manifests, then data, so that no manifest ever names a missing file.
    async fn delete_in_order(&self, files: &[&str]) -> Result<()> {
        let rank = |path: &str| [".verified", ".manifest"].iter().position(|end| path.ends_with(end));
        for turn in [Some(0), Some(1), None] {
            let due = files.iter().filter(|path| rank(path) == turn);
            let deletes = Vec::from_iter(due.map(|path| self.delete(path)));
            let deleted = stream::iter(deletes).buffer_unordered(DELETES_AT_ONCE);
            deleted.try_collect::<()>().await?;
        }
        Ok(())
    }

    /// Logs a failed deletion, and writes it into the cluster's note at the target.
    async fn note(&self, cluster: &str, error: &Error) {
        tracing::warn!(%error, "old backups could not be deleted");
        if let Err(error) = self.put(&note_of(cluster), format!("{error}\n").into()).await {
            tracing::warn!(%error, "the target has no note that old backups could not be deleted");
        }
    }

    async fn clear_note(&self, cluster: &str) {
        let path = note_of(cluster);
        if self.undeleted(cluster).await != Ok(None)
            && self.delete(&path).await.is_err()
            // This node may not delete, so somebody else has deleted the old files. Blank the note instead.
            && let Err(error) = self.put(&path, Bytes::from_static(b"\n")).await
        {
            tracing::warn!(%error, "the target still says that old backups could not be deleted");
        }
    }
}

fn note_of(cluster: &str) -> String {
    format!("{cluster}/undeleted.txt")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::sealing::Keys;
    use crate::targets::settings::Target;

    #[tokio::test]
    async fn a_slow_refusal_ends_the_deletions_with_its_error_and_a_quick_one_spares_only_its_folder() {
        let target = tempfile::tempdir().unwrap();
        let folder = Target::Folder(target.path().into());
        let archive = Archive::open(&folder, Keys::default(), Duration::from_secs(60)).unwrap();
        let refused = "c/Z-2/Z-2.manifest";
        let data = ["c/Z-1/Z-1-0.data", "c/Z-2/Z-2-0.data", "c/Z-3/Z-3-0.data"];
        // Not even root can delete a directory as a file.
        archive.make_folder(refused).await.unwrap();
        for path in data {
            archive.make_folder(names::parent(path)).await.unwrap();
            archive.put(path, Bytes::new()).await.unwrap();
        }
        let files = BTreeSet::from_iter(data.into_iter().chain([refused]));
        let left = || data.map(|path| target.path().join(path).exists());

        let slow = archive.delete_folders(files.clone(), Duration::ZERO).await.unwrap_err();
        assert!(slow.to_string().contains(refused), "{slow}");
        assert_eq!(left(), [false, true, true]);

        assert_eq!(archive.delete_all(files).await, Err(slow));
        assert_eq!(left(), [false, true, false]);
    }
}
