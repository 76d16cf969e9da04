//! Chooses the backup at the *target* (the folder or S3 bucket) that a request to restore or verify means.
//!
//! `latest` means the cluster's own last backup. But a cluster that replaces a lost one soon has an empty backup of its
//! own, so `latest` is refused where another cluster's backup is more likely meant.

use std::cmp::Reverse;

use torc_core::base::limits::CLOCK_AHEAD_MS_MAX;
use torc_core::cluster::backups::{Job, JobKind};
use torc_core::cluster::{Cluster, RevisionClock};

use crate::archive::access::Archive;
use crate::archive::listing::{ListedBackup, Listing};
use crate::error::{Error, Result};
use crate::format::manifest::{Manifest, sum};
use crate::format::names::{folder_of, number_in};
use crate::restore::request::{Request, selected};

const LATEST: &str = "latest";
/// At most this many other clusters are considered: those with the newest backups.
const OTHERS_MAX: usize = 8;
/// A cluster counts as new for this long after its first backup, unless it has restored something.
const NEW_FOR_MS: u64 = 7 * 86_400_000;
/// A new cluster's backup counts as nearly empty if that of its predecessor (an earlier cluster, which it may replace)
/// has more than this many times as many records.
const FEW: u64 = 10;
/// The length of the timestamp with which a backup's ID begins.
const STAMP_CHARS: usize = "20261224T093000".len();

/// The backups at the target, as one cluster sees them at one time.
pub struct Backups<'a> {
    archive: &'a Archive,
    pub(super) cluster: &'a Cluster,
    pub(super) now_ms: u64,
    pub(super) revision_clock: RevisionClock,
    pub(super) date: fn(u64) -> String,
    listing: Listing,
    /// All listed backups, each cluster's newest first.
    all: Vec<ListedBackup>,
}

pub(super) struct Chosen {
    pub manifest: Manifest,
    /// For `latest` with `--until`: the following backup, whose feed (its log of writes) may reach the wanted moment.
    pub later: Option<Manifest>,
    /// True if no backup of the same cluster has a date that suggests a wrong clock.
    pub are_dates_trusted: bool,
}

/// The newest verified backup of another cluster.
struct Other<'a> {
    found: &'a ListedBackup,
    /// `None` if the manifest can't be read, for example because it is encrypted with another key.
    manifest: Option<Manifest>,
}

impl<'a> Backups<'a> {
    /// Lists the backups at the target. `date` formats milliseconds since 1970 as in RFC 3339.
    ///
    /// # Errors
    /// The target can't be listed.
    pub async fn list(
        archive: &'a Archive,
        cluster: &'a Cluster,
        now_ms: u64,
        date: fn(u64) -> String,
    ) -> Result<Self> {
        let listing = archive.list().await?;
        Ok(Self {
            archive,
            cluster,
            now_ms,
            revision_clock: RevisionClock::default(),
            date,
            all: listing.backups(),
            listing,
        })
    }

    /// Lets restored buckets begin above all revisions that a node has seen, also those of buckets that are gone.
    #[must_use]
    pub fn with_revision_clock(self, revision_clock: RevisionClock) -> Self {
        Self { revision_clock, ..self }
    }

    /// True if a backup is dated after the present, so that the cluster's clock may be behind.
    #[must_use]
    pub fn has_future(&self) -> bool {
        let present = self.stamp(self.now_ms.saturating_add(CLOCK_AHEAD_MS_MAX));
        self.all.iter().any(|found| stamp_of(found) > &*present)
    }

    /// The backup that `torc backup verify` means.
    ///
    /// # Errors
    /// There is no such backup, or `latest` is empty while another cluster has a backup that is not.
    pub async fn to_verify(&self, id: &str, takes_plain: bool) -> Result<ListedBackup> {
        let found = self.find(id);
        if id != LATEST {
            return found.cloned();
        }
        let others = self.others().await;
        let command = |id: &str| format!("torc backup verify {id}");
        let found = found.map_err(|error| self.with_advice(error, &others, &command))?;
        // If the manifest can't be read, the verification itself reports that.
        if (self.archive.manifest(&found.path, takes_plain).await).is_ok_and(|own| records(&own, None) == 0) {
            self.ensure_all_listed()?;
            if !others.is_empty() {
                return Err(self.with_advice(unlikely(found, "is empty"), &others, &command));
            }
        }
        Ok(found.clone())
    }

    /// The backup to restore, and a note if another cluster's may be meant. `command` words the request for another ID.
    pub(super) async fn to_restore(
        &self,
        request: &Request,
        command: fn(&Request, &str) -> String,
    ) -> Result<(Chosen, Option<String>)> {
        if request.backup != LATEST {
            let found = self.find(&request.backup)?;
            let chosen = Chosen {
                manifest: self.archive.manifest(&found.path, request.takes_plain).await?,
                later: None,
                are_dates_trusted: self.misdated(&found.cluster).is_empty(),
            };
            return Ok((chosen, None));
        }
        let until = request.until_ms.map(|ms| format!(" --until {}", (self.date)(ms)));
        let command = |id: &str| command(request, id) + until.as_deref().unwrap_or_default();
        let mut others = self.others().await;
        let bucket = request.bucket.as_deref();
        let chosen = self.latest(request).await.and_then(|(found, chosen)| {
            if self.is_of_a_new_cluster(found) || records(&chosen.manifest, None) == 0 {
                self.ensure_all_listed()?;
            }
            selected(&chosen.manifest, request)?;
            let doubt = self.doubt(found, &chosen.manifest, request, &others);
            doubt.map_or(Ok(chosen), |why| Err(unlikely(found, why)))
        });
        others.retain(|other| other.records(bucket) != Some(0));
        let chosen = chosen.map_err(|error| self.with_advice(error, &others, &command))?;
        others.retain(|other| self.is_predecessor(other.found));
        let note = self.advice(&others, &command);
        let note = note.map(|advice| format!("This is the cluster's own backup; {advice}."));
        Ok((chosen, note))
    }

    /// Finds the backup named by an ID, by `CLUSTER_ID/ID`, or by `latest`. Clusters that began in the same second may
    /// have backups with the same ID.
    fn find(&self, name: &str) -> Result<&ListedBackup> {
        let own = folder_of(self.cluster);
        let last_good = self.cluster.backups().last_good.as_ref();
        let (cluster, id) = match name.split_once('/') {
            Some((cluster, id)) => (Some(cluster), id),
            None if name == LATEST => (Some(&*own), last_good.map_or(name, |(id, _)| id)),
            None => (None, name),
        };
        let is_meant = |found: &&ListedBackup| {
            cluster.is_none_or(|cluster| cluster == found.cluster)
                && (found.id == id || (id == LATEST && found.is_verified))
        };
        let meant = Vec::from_iter(self.all.iter().filter(is_meant));
        if meant.is_empty() {
            self.ensure_all_listed()?;
        }
        let text = match (meant.iter().find(|found| found.cluster == own), &meant[..]) {
            (Some(found), _) | (None, [found]) => return Ok(found),
            (None, [newest, ..]) if cluster.is_some() => return Ok(newest),
            (None, [first, ..]) => format!("several clusters have that ID; name one, as in {}/{id}", first.cluster),
            _ if id == LATEST => "this cluster has no verified backup at the target".into(),
            _ => format!("the target has no backup '{id:.80}'"),
        };
        Err(Error::Refused(format!(
            "{text}; `torc backup list` shows the IDs of all"
        )))
    }

    /// Fails if a folder could not be listed. After a disaster the new nodes may have another uid, and so no access to
    /// the lost cluster's folder.
    fn ensure_all_listed(&self) -> Result<()> {
        self.listing.unreadable().next().map_or(Ok(()), |(folder, why)| {
            Err(Error::Refused(format!(
                "the folder {folder} may hold the backup that you mean, and can't be listed: {why}; let this node \
                 read it, or give the ID of another backup"
            )))
        })
    }

    /// The cluster's own latest backup. With `--until`, that is the last one that ended before the moment.
    async fn latest(&self, request: &Request) -> Result<(&ListedBackup, Chosen)> {
        let newest = self.find(LATEST)?;
        let own = folder_of(self.cluster);
        let misdated = self.misdated(&own);
        let is_candidate = |found: &&ListedBackup| found.cluster == own && (found.is_verified || *found == newest);
        let mut candidates = self
            .all
            .iter()
            .filter(is_candidate)
            .skip_while(|found| *found != newest)
            .peekable();
        let mut later = None;
        let until_ms = request.until_ms.unwrap_or(u64::MAX);
        while let Some(found) = candidates.next() {
            let manifest = self.archive.manifest(&found.path, request.takes_plain).await?;
            let is_misdated = misdated.contains(&found);
            let ended_ms = if is_misdated {
                self.stored_ms(found)
            } else {
                manifest.ended_ms
            };
            // If the oldest backup's dates can't be trusted, take it anyway: its feed will show whether it has the
            // moment.
            let is_last_hope = is_misdated && candidates.peek().is_none();
            if ended_ms <= until_ms || is_last_hope {
                let chosen = Chosen {
                    manifest,
                    later,
                    are_dates_trusted: misdated.is_empty(),
                };
                return Ok((found, chosen));
            }
            later = Some(manifest);
        }
        let oldest = (self.date)(later.map_or(0, |oldest| oldest.ended_ms));
        Err(Error::Refused(format!(
            "no backup is that old; the oldest is from {oldest}"
        )))
    }

    /// The backups of a cluster whose dates contradict their order, the present, or the target's clock. The target may
    /// date a file later than its ID says, if the file was copied, but never earlier.
    fn misdated(&self, cluster: &str) -> Vec<&ListedBackup> {
        let all = Vec::from_iter(self.all.iter().filter(|found| found.cluster == cluster));
        let is_misdated = |at: &usize| {
            let newer = &all[..*at];
            let own = stamp_of(all[*at]);
            let older = &all[at + 1..];
            let latest_ms = self.now_ms.min(self.stored_ms(all[*at]));
            own > &*self.stamp(latest_ms.saturating_add(CLOCK_AHEAD_MS_MAX))
                || newer.iter().any(|other| stamp_of(other) < own)
                || older.iter().any(|other| stamp_of(other) > own)
        };
        (0..all.len()).filter(is_misdated).map(|at| all[at]).collect()
    }

    /// Why the cluster's own backup is probably not the one that the operator means; `None` if it may be.
    fn doubt(
        &self,
        found: &ListedBackup,
        own: &Manifest,
        request: &Request,
        others: &[Other<'_>],
    ) -> Option<&'static str> {
        // With `--until`, the running bucket's feed may supply the writes that the backup lacks.
        let has_no_feed = request.until_ms.is_none();
        if records(own, None) == 0 && (others.iter()).any(|other| has_no_feed || self.is_predecessor(other.found)) {
            return Some("is empty");
        }
        let bucket = request.bucket.as_deref();
        let has_more = |other: &Other<'_>| {
            (other.manifest.as_ref()).is_some_and(|other| other.cluster == own.cluster)
                && other.records(bucket) > Some(records(own, bucket).saturating_mul(FEW))
                && self.is_predecessor(other.found)
        };
        (self.is_of_a_new_cluster(found) && others.iter().any(has_more))
            .then_some("holds next to nothing of what an earlier cluster had")
    }

    /// True if the cluster made this backup within `NEW_FOR_MS` of its first one, and before it had restored any data.
    fn is_of_a_new_cluster(&self, found: &ListedBackup) -> bool {
        let restored = self.cluster.backups().last(JobKind::Restore);
        let has_loaded = |job: &Job| job.tasks.iter().any(|task| task.stage == 1);
        let restored = restored.filter(|(job, _)| has_loaded(job));
        let has_restored = restored.is_some_and(|(job, error)| error.is_none() && job.number <= number_in(&found.id));
        let first_ms = self.first().map_or(0, |first| self.stored_ms(first));
        !has_restored && self.stored_ms(found) < first_ms.saturating_add(NEW_FOR_MS)
    }

    /// The cluster's oldest backup.
    fn first(&self) -> Option<&ListedBackup> {
        let own = folder_of(self.cluster);
        self.all.iter().rfind(|found| found.cluster == own)
    }

    /// Whether another cluster's newest backup may predate this cluster's first. It does unless both the nodes' clocks
    /// and the target's say otherwise.
    fn is_predecessor(&self, newest: &ListedBackup) -> bool {
        (self.first())
            .is_none_or(|first| stamp_of(newest) < stamp_of(first) || self.stored_ms(newest) <= self.stored_ms(first))
    }

    /// The newest verified backup of each other cluster, except those that are known to be empty.
    async fn others(&self) -> Vec<Other<'_>> {
        let own = folder_of(self.cluster);
        let mut newest = Vec::from_iter((self.all.iter()).filter(|found| found.is_verified && found.cluster != own));
        newest.dedup_by_key(|found| found.cluster.clone());
        newest.sort_by_key(|found| Reverse(self.stored_ms(found)));
        let mut others = Vec::new();
        for found in newest.into_iter().take(OTHERS_MAX) {
            let manifest = self.archive.manifest(&found.path, true).await.ok();
            others.push(Other { found, manifest });
        }
        others.retain(|other| other.records(None) != Some(0));
        others
    }

    fn with_advice(&self, error: Error, others: &[Other<'_>], command: &dyn Fn(&str) -> String) -> Error {
        match (error, self.advice(others, command)) {
            (Error::Refused(why), Some(advice)) => Error::Refused(format!("{why}; {advice}")),
            (error, _) => error,
        }
    }

    fn advice(&self, others: &[Other<'_>], command: &dyn Fn(&str) -> String) -> Option<String> {
        let describe = |Other { found, manifest }: &Other<'_>| {
            let is_unique = self.all.iter().filter(|other| other.id == found.id).count() == 1;
            let id = if is_unique {
                found.id.clone()
            } else {
                format!("{}/{}", found.cluster, found.id)
            };
            let name = manifest.as_ref().map(|manifest| format!("'{:.64}' ", manifest.cluster));
            format!(
                "for the newest of cluster {}({}) run `{}`",
                name.unwrap_or_default(),
                found.cluster,
                command(&id)
            )
        };
        let each = Vec::from_iter(others.iter().map(describe));
        (!each.is_empty()).then(|| format!("the target has backups of other clusters: {}", each.join(", ")))
    }

    /// When the target stored the backup's manifest, by the target's clock.
    fn stored_ms(&self, found: &ListedBackup) -> u64 {
        self.listing.files.get(&found.path).map_or(0, |file| file.modified_ms)
    }

    /// Formats a time as at the start of an ID. Such texts sort chronologically.
    fn stamp(&self, ms: u64) -> String {
        format!("{:.STAMP_CHARS$}", (self.date)(ms).replace(['-', ':'], ""))
    }
}

impl Other<'_> {
    fn records(&self, bucket: Option<&str>) -> Option<u64> {
        self.manifest.as_ref().map(|manifest| records(manifest, bucket))
    }
}

fn stamp_of(found: &ListedBackup) -> &str {
    found.id.get(..STAMP_CHARS).unwrap_or_default()
}

fn unlikely(own: &ListedBackup, why: &str) -> Error {
    let id = &own.id;
    Error::Refused(format!(
        "`latest` is this cluster's own backup {id}, which {why} (if you mean it, give its ID)"
    ))
}

/// The number of records that a backup has for a bucket or a table, or in all if `bucket` is `None`.
fn records(manifest: &Manifest, bucket: Option<&str>) -> u64 {
    let request = Request {
        bucket: bucket.map(str::to_owned),
        ..Request::default()
    };
    let buckets = selected(manifest, &request).unwrap_or_default();
    sum(buckets.iter().map(|bucket| bucket.content.records()))
}
