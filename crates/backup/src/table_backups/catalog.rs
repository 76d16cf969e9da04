//! Finds the backups of tables, and the moments that can be restored. Only backups of this cluster count, since grants
//! mean nothing for another's tables, and only those that are verified, whole, and have all their files.

use futures_util::{StreamExt, TryStreamExt, stream};
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::JobKind;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_dynamodb::{Backup, BackupReply, ListBackups, NamedTable, SavedTable, Window};
use torc_txn::feed::Copier;

use crate::archive::listing::{ListedBackup, Listing};
use crate::error::{Error, Result};
use crate::format::manifest::{Manifest, SavedGroup};
use crate::format::names::{backup_of, folder_of, number_in, parent};
use crate::table_backups::running::being_created;
use crate::task::backup_points;
use crate::task::worker::{Worker, refused};

/// One search reads at most this many manifests. A page of a listing ends there.
const MANIFESTS_MAX: usize = 1_000;
const READ_AT_ONCE: usize = 8;

pub struct Catalog<'a> {
    pub(super) worker: &'a Worker,
    pub(super) cluster: &'a Cluster,
    /// How long backups are kept; 0 for ever.
    keep_ms: u64,
    listing: Listing,
    /// The verified backups whose jobs have ended, the newest first.
    verified: Vec<ListedBackup>,
}

/// The ID of a backup, and the moment up to which a restore from it replays changes; `None` for the backup's end.
pub(super) struct Reach {
    pub id: String,
    pub until_ms: Option<u64>,
}

impl<'a> Catalog<'a> {
    /// Lists the target. `cluster` is older than the listing, so a backup that ends meanwhile is not missed.
    ///
    /// # Errors
    /// The target can't be listed.
    pub async fn open(worker: &'a Worker, cluster: &'a Cluster, keep_ms: u64) -> Result<Self> {
        let listing = worker.archive.list_cluster(&folder_of(cluster)).await?;
        let jobs = cluster.backups();
        let running = jobs.job.as_ref().filter(|job| job.kind == JobKind::Backup);
        let failed = jobs.failure(JobKind::Verification).map(|(job, _)| job);
        let is_in_doubt = |id: &str| running.into_iter().chain(failed).any(|job| *job.backup == *id);
        let mut verified = listing.backups();
        verified.retain(|found| found.is_verified && !is_in_doubt(&found.id));
        Ok(Self {
            worker,
            cluster,
            keep_ms,
            listing,
            verified,
        })
    }

    /// The backup of a table within the cluster's backup with this ID.
    ///
    /// # Errors
    /// The target does not answer.
    pub async fn find(&self, id: &str, table: &NamedTable) -> Result<Option<Backup>> {
        let backup = match self.verified.iter().find(|found| found.id == id) {
            Some(found) => self.pick(found, |it| self.backup_in(it, &table.name)).await?,
            None => self.being_created().filter(|backup| backup.id == id),
        };
        Ok(backup.filter(|backup| table.is(&backup.table)))
    }

    /// Answers ListBackups.
    ///
    /// # Errors
    /// The target does not answer.
    pub async fn list(&self, request: &ListBackups) -> Result<BackupReply> {
        let first = request.after.as_ref().map_or(0, |after| number_in(&after.id));
        let remaining = Vec::from_iter(self.verified.iter().rev().filter(|found| number_in(&found.id) >= first));
        let shown_in = |manifest: &Manifest| {
            let names = tables_in(manifest)?.tables.iter();
            let shown = (names.filter_map(|name| self.backup_in(manifest, name))).filter(|it| request.shows(it));
            Some(Vec::from_iter(shown.take(request.limit + 1))).filter(|shown| !shown.is_empty())
        };
        let reads = (remaining.iter().take(MANIFESTS_MAX)).map(|found| self.pick(found, shown_in));
        let mut reads = stream::iter(reads).buffered(READ_AT_ONCE);
        let mut page = Vec::new();
        while page.len() <= request.limit
            && let Some(shown) = reads.try_next().await?
        {
            page.extend(shown.into_iter().flatten());
        }
        let unread = remaining.get(MANIFESTS_MAX).map(|found| &*found.id);
        page.extend(self.being_created().filter(|it| unread.is_none() && request.shows(it)));
        Ok(request.page(page, unread))
    }

    /// The unbroken run of moments that the newest backup restores, with the live feed if that continues it.
    ///
    /// # Errors
    /// The target or the tables' bucket does not answer.
    pub async fn window(&self) -> Result<Option<Window>> {
        let marks = |manifest: &Manifest| tables_in(manifest).map(|it| (it.first.clone(), it.last.clone()));
        let Some((first, last)) = self.newest(marks).await? else {
            return Ok(None);
        };
        let present_ms = self.feed_after(last.revision).await?;
        Ok(Some(Window {
            earliest_ms: first.date_ms(),
            latest_ms: present_ms.unwrap_or(last.date_ms()),
            is_open: present_ms.is_some(),
        }))
    }

    /// How the tables can be restored as of this moment, if they can.
    pub(super) async fn reaching(&self, at_ms: u64) -> Result<Option<Reach>> {
        let begins_before = |manifest: &Manifest| {
            let group = tables_in(manifest).filter(|group| group.first.date_ms() <= at_ms)?;
            Some((manifest.id().to_owned(), group.last.clone()))
        };
        let Some((id, last)) = self.newest(begins_before).await? else {
            return Ok(None);
        };
        let is_reached = at_ms <= last.date_ms() || Some(at_ms) <= self.feed_after(last.revision).await?;
        // `until` at the backup's very end would look for more changes in the live feed, which may have lapsed.
        let until_ms = (at_ms != last.date_ms()).then_some(at_ms);
        Ok(is_reached.then_some(Reach { id, until_ms }))
    }

    /// The last that the backups know of a table that was created by this moment.
    pub(super) async fn last_known(&self, table: &NamedTable, at_ms: u64) -> Result<Option<SavedTable>> {
        let is_meant = |saved: &SavedTable| table.is(saved) && saved.created_ms() <= at_ms;
        (self.newest(|manifest| table_in(manifest, &table.name).filter(is_meant))).await
    }

    /// The present, if the live feed has all changes since this revision.
    async fn feed_after(&self, revision: u64) -> Result<Option<u64>> {
        let mut copier = Copier::after(revision, 0);
        let (present, replies) = backup_points::take(self.worker, TABLES_BUCKET_ID, copier.job()).await?;
        copier.on_replies(&replies).map_err(refused)?;
        match self.worker.call_feed(TABLES_BUCKET_ID, copier.job()).await {
            Err(Error::FeedExpired) => Ok(None),
            read => read.map(|_| Some(present.date_ms())),
        }
    }

    /// What `choose` finds in the newest backup in which it finds anything.
    async fn newest<T>(&self, choose: impl Fn(&Manifest) -> Option<T>) -> Result<Option<T>> {
        for found in self.verified.iter().take(MANIFESTS_MAX) {
            if let Some(chosen) = self.pick(found, &choose).await? {
                return Ok(Some(chosen));
            }
        }
        Ok(None)
    }

    /// What `choose` finds in a backup; `None` also if the backup is partial, damaged, or sealed with an unknown key.
    async fn pick<T>(&self, found: &ListedBackup, choose: impl Fn(&Manifest) -> Option<T>) -> Result<Option<T>> {
        let archive = &self.worker.archive;
        let read = async {
            let manifest = archive.manifest(&found.path, false).await?;
            let Some(chosen) = choose(&manifest) else {
                return Ok(None);
            };
            if !self.is_sound(&manifest) {
                return Ok(None);
            }
            (archive.check_files(&manifest, &self.listing).await).map(|()| Some(chosen))
        };
        match read.await {
            Err(Error::Damaged { .. } | Error::Refused(_)) => Ok(None),
            other => other,
        }
    }

    /// False if a backup is partial, or needs a file of one that is marked as damaged.
    fn is_sound(&self, manifest: &Manifest) -> bool {
        let is_marker = |path: &&String| path.ends_with(".damaged") && parent(path) == manifest.folder();
        let mut damaged = (self.listing.files.keys().filter(is_marker)).filter_map(|path| backup_of(path));
        let is_damaged = damaged.any(|id| manifest.files().any(|file| file.is_of(id)));
        manifest.missing.is_empty() && manifest.partial.is_empty() && !is_damaged
    }

    fn backup_in(&self, manifest: &Manifest, table: &str) -> Option<Backup> {
        let table = table_in(manifest, table)?;
        // Retention deletes a folder as a whole, by the date of its newest file.
        let folder = format!("{}/", manifest.folder());
        let files = (self.listing.files.range(folder.clone()..)).take_while(|(path, _)| path.starts_with(&folder));
        let newest_ms = files.map(|(_, file)| file.modified_ms).max();
        Some(Backup {
            id: manifest.id().into(),
            name: (manifest.name.as_ref().filter(|name| name.is_of(&table))).cloned(),
            table,
            created_ms: manifest.began_ms,
            expires_ms: self.expiry(newest_ms.unwrap_or(manifest.ended_ms)),
            is_available: true,
        })
    }

    pub(super) fn being_created(&self) -> Option<Backup> {
        let mut backup = being_created(self.cluster)?;
        backup.expires_ms = self.expiry(backup.created_ms);
        Some(backup)
    }

    fn expiry(&self, newest_ms: u64) -> Option<u64> {
        (self.keep_ms > 0).then(|| newest_ms.saturating_add(self.keep_ms))
    }
}

fn tables_in(manifest: &Manifest) -> Option<&SavedGroup> {
    manifest.bucket(TABLES_BUCKET_ID.0)?.group()
}

fn table_in(manifest: &Manifest, name: &str) -> Option<SavedTable> {
    tables_in(manifest)?.definitions.as_ref()?.table(name)
}
