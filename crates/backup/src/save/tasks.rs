//! Runs the tasks of a backup, which together are its *job*. The first chooses the *base*, the earlier backup to build
//! on. The copying tasks (stage 1) each save a consistent bucket or a hash range of the available ones, and list their
//! files in an *index*. The next task merges the indexes into the *manifest*, and the last one verifies the backup.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use torc_core::base::features;
use torc_core::base::id::BucketId;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{Job, JobKind, LOSS_REMAINS, Task};
use torc_core::model::bucket::Standing;
use torc_core::model::quorum::QuorumSize;

use crate::archive::retention::Retention;
use crate::error::{Error, Result, unknown_job};
use crate::format::manifest::{
    Binary, Content, LOST_KEYS, Manifest, RANGES, SavedBucket, SavedFile, SavedGroup, SavedRange,
};
use crate::format::names::{self, folder_of, number_in};
use crate::save::destination::Destination;
use crate::save::plan::{BackupPlan, Step};
use crate::save::{available, base, consistent};
use crate::task::worker::Worker;
use crate::verify::verify;

/// The result of a copying task.
#[derive(Serialize, Deserialize)]
struct CopyResult {
    index: SavedFile,
    /// The buckets that could not be saved. Later tasks skip them rather than wait for them again.
    missing: Vec<u32>,
    /// The buckets that were read in one data centre alone. Later tasks don't wait for the others again.
    #[serde(default)]
    partial: Vec<u32>,
}

/// What a copying task has saved, by the buckets' ids.
#[derive(Default, Serialize, Deserialize)]
struct Index {
    groups: BTreeMap<u32, SavedGroup>,
    ranges: BTreeMap<u32, SavedRange>,
    missing: BTreeMap<u32, String>,
    /// The buckets that were saved without their lost records.
    #[serde(default)]
    lost: BTreeSet<u32>,
}

impl BackupPlan {
    /// Runs a task of the job, and returns its result. `cluster` is the node's current view of the cluster.
    ///
    /// # Errors
    /// Why the backup has failed. The last task also fails if the backup lacks a bucket or lost keys.
    pub async fn run(&self, worker: &Worker, cluster: &Cluster, job: &Job, task: usize, now_ms: u64) -> Result<Bytes> {
        let step = self.steps().get(task).copied().ok_or_else(unknown_job)?;
        if worker.archive.keys.id() != self.key {
            return Err(Error::Refused(
                "the key has changed during the backup; begin it again".into(),
            ));
        } else if step == Step::Choose {
            return self.prepare(worker, cluster, job, now_ms).await;
        }
        let base = match result::<Option<String>>(&job.tasks[0])? {
            Some(path) => Some(worker.archive.manifest(&path, false).await?),
            None => None,
        };
        let own_folder = format!("{}/{}", folder_of(cluster), job.backup);
        let to = Destination {
            worker,
            folder: base.as_ref().map_or(&own_folder, Manifest::folder),
            id: &job.backup,
            base: base.as_ref(),
            // A node of 0.5.0 might write the manifest, and would call the bucket whole.
            skips_lost: cluster.has_feature(features::RELEASE_0_6),
        };
        match step {
            Step::Manifest => self.write_manifest(&to, cluster, job, now_ms).await?,
            Step::Verify => self.conclude(&to, cluster, now_ms).await?,
            _ => return self.copy(&to, cluster, job, step).await,
        }
        Ok(Bytes::new())
    }

    /// Deletes unfinished backups, chooses the backup to build on, and creates the folder.
    async fn prepare(&self, worker: &Worker, cluster: &Cluster, job: &Job, now_ms: u64) -> Result<Bytes> {
        let archive = &worker.archive;
        let own = folder_of(cluster);
        let listing = archive.list_cluster(&own).await?;
        archive.discard_before(&listing, &own, number_in(&job.backup)).await;
        let base = base::choose(worker, self, cluster, &listing, now_ms).await?;
        let own_folder = format!("{own}/{}", job.backup);
        archive
            .make_folder(base.as_deref().map_or(&own_folder, names::parent))
            .await?;
        Ok(json(&base))
    }

    async fn copy(&self, to: &Destination<'_>, cluster: &Cluster, job: &Job, step: Step) -> Result<Bytes> {
        let done = job.tasks.iter().filter_map(|task| result::<CopyResult>(task).ok());
        let missing = Vec::from_iter(done.flat_map(|done| done.missing));
        let mut partial = partial_buckets(job);
        let sites = BTreeSet::from_iter(cluster.members().map(|(_, member)| cluster.dc_of(member)));
        let mut index = Index::default();
        let is_own = |id: &u32| match step {
            Step::Group(own) => *id == own,
            _ => self.available.contains(id) && !missing.contains(id),
        };
        for (bucket, _) in cluster.buckets().filter(|(bucket, _)| is_own(&bucket.id.0)) {
            let id = bucket.id.0;
            let saved = match step {
                Step::Range(range) => {
                    let mut is_partial = partial.contains(&id);
                    let saved = match sites.len() > 1 {
                        true => available::save_or_part(to, bucket, range, &sites, &mut is_partial).await,
                        false => available::save(to, bucket, range, QuorumSize::Quorum).await,
                    };
                    partial.extend(is_partial.then_some(id));
                    saved.map(|copy| {
                        index.lost.extend(copy.has_lost.then_some(id));
                        index.ranges.insert(id, copy.files);
                    })
                }
                _ => consistent::save(to, bucket.id, self.feed_ms).await.map(|copy| {
                    index.lost.extend(copy.has_lost.then_some(id));
                    index.groups.insert(id, copy.files);
                }),
            };
            match saved {
                Ok(()) | Err(Error::Dropped) => {}
                Err(why @ (Error::Unavailable(_) | Error::Unreadable | Error::FeedExpired)) => {
                    drop(index.missing.insert(id, why.to_string()))
                }
                Err(error) => return Err(error),
            }
        }
        let put = (to.worker.archive.clone()).put_file(to.folder.into(), to.id.into(), json(&index).into(), 0);
        Ok(json(&CopyResult {
            index: put.await?,
            missing: index.missing.into_keys().collect(),
            partial: partial.into_iter().collect(),
        }))
    }

    async fn write_manifest(&self, to: &Destination<'_>, cluster: &Cluster, job: &Job, now_ms: u64) -> Result<()> {
        let archive = &to.worker.archive;
        let mut all = Index::default();
        let mut ranges = BTreeMap::<u32, Vec<_>>::new();
        for task in job.tasks.iter().filter(|task| task.stage == 1) {
            let file = archive
                .clone()
                .file(to.folder.into(), result::<CopyResult>(task)?.index)
                .await?;
            let index: Index = serde_json::from_slice(&file).map_err(|_| unknown_job())?;
            all.groups.extend(index.groups);
            all.missing.extend(index.missing);
            all.lost.extend(index.lost);
            (index.ranges.into_iter()).for_each(|(id, range)| ranges.entry(id).or_default().push(range));
        }
        let catalog = cluster.catalog();
        let key = archive.keys.id();
        let databases = catalog
            .databases()
            .iter()
            .map(|(number, name)| (*number, name.to_string()));
        let access = if key.is_some() { cluster.access() } else { None };
        let partial = partial_buckets(job);
        let mut manifest = Manifest {
            version: Manifest::version_for(cluster.features()),
            path: format!("{}/{}.manifest", to.folder, to.id),
            cluster: self.cluster_name.clone(),
            began_ms: job.began_ms,
            ended_ms: now_ms,
            full_began_ms: to.base.map_or(job.began_ms, |base| base.full_began_ms),
            users: access.map(|access| Binary(access.saved_users())),
            key,
            buckets: Vec::new(),
            missing: BTreeMap::new(),
            partial: Vec::new(),
            databases: databases.collect(),
            events: catalog.events(),
            name: self.name.clone(),
        };
        let planned = || self.consistent.iter().chain(&self.available);
        if planned().any(|id| catalog.bucket(BucketId(*id)).is_none()) {
            let published = catalog.iter().filter(|bucket| bucket.standing == Standing::Published);
            for bucket in published.filter(|bucket| !self.consistent.contains(&bucket.id.0)) {
                (manifest.missing).insert(
                    bucket.name.to_string(),
                    "a copy has replaced it during the backup".into(),
                );
            }
        }
        for &id in planned() {
            // A bucket that was dropped during the backup does not count as missing.
            let Some((bucket, wanted)) = catalog.bucket(BucketId(id)).zip(cluster.wanted_by(BucketId(id))) else {
                continue;
            };
            let whole = ranges.remove(&id).filter(|ranges| ranges.len() == RANGES);
            let content = (all.groups.remove(&id).map(Content::Consistent)).or(whole.map(Content::Available));
            // Save the current number of groups: a restore fills all groups of a split bucket in parallel, since no
            // node may have room for the whole bucket.
            let mut saved = (**bucket).clone();
            saved.groups = saved.groups.max(cluster.groups_of(saved.id).count() as u16);
            let name = bucket.name.to_string();
            let settings = Binary(saved.to_saved(wanted));
            if content.is_some() && partial.contains(&id) {
                manifest.partial.push(name.clone());
            }
            if content.is_some() && all.lost.contains(&id) {
                manifest.missing.insert(name.clone(), LOST_KEYS.into());
            }
            match content {
                Some(content) => manifest.buckets.push(SavedBucket {
                    name,
                    id,
                    settings,
                    content,
                }),
                None => drop(
                    manifest
                        .missing
                        .insert(name, all.missing.remove(&id).unwrap_or_default()),
                ),
            }
        }
        archive.put_manifest(&manifest).await
    }

    /// Reads the backup back, marks it as verified unless it lacks something, and deletes expired backups.
    async fn conclude(&self, to: &Destination<'_>, cluster: &Cluster, now_ms: u64) -> Result<()> {
        let archive = &to.worker.archive;
        let stem = format!("{}/{}", to.folder, to.id);
        let manifest = archive.manifest(&format!("{stem}.manifest"), false).await?;
        verify(to.worker, &manifest, true).await?;
        let lacks_only_lost_keys = manifest.missing.values().all(|why| why == LOST_KEYS);
        if !lacks_only_lost_keys {
            return Err(Error::Refused(format!("the backup is {}", manifest.gaps())));
        }
        if manifest.missing.is_empty() {
            archive
                .put(&format!("{stem}.verified"), Bytes::from_static(b"verified\n"))
                .await?;
        }
        let retention = Retention {
            keep_ms: self.keep_ms,
            spares_verified: !manifest.missing.is_empty() || !manifest.partial.is_empty(),
        };
        archive
            .clean_up(&folder_of(cluster), to.id, &suspects(cluster), retention, now_ms)
            .await;
        if !manifest.missing.is_empty() {
            return Err(Error::Refused(format!(
                "the backup is {}{LOSS_REMAINS}",
                manifest.gaps()
            )));
        }
        Ok(())
    }
}

/// The buckets that some copying task has read in one data centre alone.
fn partial_buckets(job: &Job) -> BTreeSet<u32> {
    let done = job.tasks.iter().filter_map(|task| result::<CopyResult>(task).ok());
    done.flat_map(|done| done.partial).collect()
}

/// The IDs of the backups whose files may be damaged, as far as the last jobs tell.
fn suspects(cluster: &Cluster) -> Vec<&str> {
    let backups = cluster.backups();
    let failed = [JobKind::Backup, JobKind::Verification, JobKind::Restore].map(|kind| backups.failure(kind));
    failed.into_iter().flatten().map(|(job, _)| &*job.backup).collect()
}

fn json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value)
        .expect("the keys of its maps are numbers")
        .into()
}

fn result<T: DeserializeOwned>(task: &Task) -> Result<T> {
    serde_json::from_slice(task.result.as_deref().unwrap_or_default()).map_err(|_| unknown_job())
}
