//! Plans a restore, and refuses what can't work before anything is loaded. A consistent bucket can be restored as of
//! any moment (`--until`) that its *feed*, the log of its writes, covers. A backup has the feed between two *backup
//! points*, `first` and `last`; the live bucket may have the rest.

use torc_core::access::TABLE_PREFIX;
use torc_core::base::features;
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::cluster::backups::{Task, TaskProgress};
use torc_core::cluster::{Cluster, RevisionClock, UPGRADE_MARKER, Upgrade, has_upgrade_marker_form};
use torc_core::model::bucket::{Bucket, StorageClass, TABLES_BUCKET, TABLES_BUCKET_ID};
use torc_txn::feed::RESTORE_STEP;

use crate::archive::access::Archive;
use crate::error::{Error, Result};
use crate::format::manifest::{Binary, Content, Manifest, SavedBucket, SavedGroup, SavedMark, sum};
use crate::format::names::folder_of;
use crate::format::sealing::random;
use crate::restore::choice::{Backups, Chosen};
use crate::restore::plan::{NewBucket, NewTables, RestorePlan, Step};
use crate::restore::request::{Request, selected};
use crate::restore::source::Source;
use crate::restore::{settings, users};
use crate::task::clock::{Clock, SKEW_MS_MAX};

#[derive(Clone, Debug)]
pub struct PlannedRestore {
    pub plan: RestorePlan,
    pub tasks: Vec<Task>,
    pub manifest: Manifest,
    /// Former and new names of the buckets and tables.
    pub names: Vec<(String, String)>,
    /// The disk space that all replicas take together: a lower and an upper bound.
    pub bytes: (u64, u64),
    /// Sentences for the operator: what will differ from the backup, and which other backups may be meant.
    pub notes: Vec<String>,
}

/// Plans a restore, taking the present from this machine's clock. `date` formats milliseconds since 1970 as in RFC
/// 3339.
///
/// # Errors
/// The restore can't be done as requested, or the target can't be read.
pub async fn plan(
    archive: &Archive,
    cluster: &Cluster,
    request: &Request,
    date: fn(u64) -> String,
) -> Result<PlannedRestore> {
    let backups = Backups::list(archive, cluster, Clock::default().now_ms(), date).await?;
    backups.plan(request).await
}

impl Backups<'_> {
    /// # Errors
    /// The restore can't be done as requested, or the target can't be read.
    pub async fn plan(&self, request: &Request) -> Result<PlannedRestore> {
        let (chosen, note) = self.to_restore(request, Request::command).await?;
        let saved = selected(&chosen.manifest, request)?;
        let mut planned = self.plan_of(&chosen, &saved, request)?;
        if request.bucket.is_none() {
            planned.plan.is_all = true;
            planned.note_omissions(self.cluster, request);
        }
        planned.notes.extend(note);
        Ok(planned)
    }

    /// Plans a restore that loads no bucket, and so only adds the users that the request asks for.
    ///
    /// # Errors
    /// The backup has no users, the cluster can't take them, or the target can't be read.
    pub async fn plan_users(&self, request: &Request) -> Result<PlannedRestore> {
        let (chosen, note) = self.to_restore(request, Request::users_command).await?;
        let mut planned = self.plan_of(&chosen, &[], request)?;
        planned.notes.extend(note);
        Ok(planned)
    }

    fn plan_of(&self, chosen: &Chosen, buckets: &[&SavedBucket], request: &Request) -> Result<PlannedRestore> {
        let manifest = &chosen.manifest;
        let cluster = self.cluster;
        let mut planned = PlannedRestore {
            plan: RestorePlan {
                manifest: manifest.path.clone(),
                takes_plain: request.takes_plain,
                until_ms: request.until_ms,
                replaces: request.replaces,
                users: if request.adds_users {
                    users::missing(manifest, cluster)?
                } else {
                    Vec::new()
                },
                bytes_per_second: request.bytes_per_second,
                ..RestorePlan::default()
            },
            tasks: Vec::new(),
            manifest: manifest.clone(),
            names: Vec::new(),
            bytes: (0, 0),
            notes: Vec::new(),
        };
        let mut contents = Vec::new();
        for saved in buckets {
            if request.bucket.is_none() && holds_upgrade(&saved.name, cluster) {
                planned.notes.push(format!(
                    "Bucket '{UPGRADE_MARKER}' is left out, since its name is reserved for the hold on the upgrade. If \
                     it has keys, restore it with --as."
                ));
                continue;
            }
            if request.bucket.is_none() && request.until_ms.is_some() && saved.content.group().is_none() {
                // The live bucket has the writes between the backup and the moment, which nothing could bring back.
                let stays =
                    manifest.path.starts_with(&folder_of(cluster)) && cluster.bucket_named(&saved.name).is_some();
                let fate = if stays {
                    "stays as it is"
                } else {
                    "comes back as of the backup"
                };
                (planned.notes).push(format!(
                    "Bucket '{}' is available, and has no change feed: it {fate}.",
                    saved.name
                ));
                if stays {
                    continue;
                }
            }
            if let Some(why) = manifest.missing.get(&saved.name) {
                (planned.notes).push(format!("The backup of bucket '{}' is partial: {why}.", saved.name));
            }
            if manifest.partial.contains(&saved.name) {
                planned.notes.push(format!(
                    "Bucket '{}' was read in one data centre alone, and may lack the writes of the others.",
                    saved.name
                ));
            }
            let (source, content) = source(saved, chosen, cluster, request, self.date)?;
            planned.add(saved, source, content, self, request)?;
            contents.push((saved.id, content));
        }
        if request.adds_users {
            planned.notes.extend(users::note_on_kept(manifest, cluster));
        }
        let task = |step| Task {
            // Stage 0 creates the hidden buckets, stage 1 loads them, and stage 2 publishes them.
            stage: u8::from(step != Step::Hide) + u8::from(step == Step::Publish),
            progress: TaskProgress {
                records_expected: Some(records_of(step, &contents)),
                ..TaskProgress::default()
            },
            ..Task::default()
        };
        planned.tasks = planned.plan.steps().into_iter().map(task).collect();
        Ok(planned)
    }

    /// The revision above which a restored bucket begins. The original may have gone on after `last`, its last saved
    /// backup point, in a cluster of which this one knows nothing.
    fn base_revision(&self, bucket: &Bucket, last: &SavedMark) -> u64 {
        let now = Wall(self.now_ms);
        let of_cluster = self.revision_clock.base_for(bucket, self.cluster, now);
        let of_original = RevisionClock::extrapolate(last.revision, Wall(last.date_ms()), now);
        of_cluster.max(of_original).saturating_add(RESTORE_STEP)
    }
}

/// True if any bucket of this name would set or end a hold. An upgrade stays final, so a plan can rely on `false`.
fn holds_upgrade(name: &str, cluster: &Cluster) -> bool {
    name == UPGRADE_MARKER && cluster.upgrade(false) != Upgrade::Final
}

/// Chooses the backup from which a bucket is read: `chosen.later` if that continues the bucket's feed, and otherwise
/// `chosen.manifest`. Refuses a moment of `--until` that is known to lie outside the feed.
fn source<'a>(
    saved: &'a SavedBucket,
    chosen: &'a Chosen,
    cluster: &Cluster,
    request: &Request,
    date: fn(u64) -> String,
) -> Result<(Source, &'a Content)> {
    let id = saved.id;
    let name = &saved.name;
    let manifest = &chosen.manifest;
    let later = chosen.later.as_ref();
    // The feed of a retired bucket lacks the writes since its conversion.
    let has_its_name = cluster
        .bucket_named(name)
        .is_some_and(|bucket| bucket.id == BucketId(id));
    let is_live = manifest.path.starts_with(&folder_of(cluster)) && has_its_name;
    // Compare only these fields of the backup point: a manifest that release 0.3.0 wrote lacks the newer ones.
    let first = |content: &Content| {
        let point = &content.group()?.first;
        Some((point.revision, point.time_ms, point.root.clone()))
    };
    let is_continuation =
        |(_, content): &(_, &Content)| first(content).is_some() && first(content) == first(&saved.content);
    let later = later
        .and_then(|later| Some((later, later.bucket(id)?)))
        .filter(is_continuation);
    let (manifest, content) = later.unwrap_or((manifest, &saved.content));
    manifest.check_fits(cluster.features())?;
    let refused = |text: String| Err(Error::Refused(text));
    // A moment is refused here only by a trusted date. Otherwise the times in the feed decide, while the bucket is
    // loaded.
    let is_trusted =
        |date_ms: u64| chosen.are_dates_trusted && date_ms <= manifest.ended_ms.saturating_add(SKEW_MS_MAX);
    match (request.until_ms, content.group()) {
        (Some(_), None) if request.bucket.is_some() => refused(format!(
            "bucket '{name}' is available, and has no change feed; leave --until out, and name a backup"
        )),
        (Some(until_ms), Some(group)) if until_ms < group.first.date_ms() && is_trusted(group.first.date_ms()) => {
            let first = date(group.first.date_ms());
            refused(format!(
                "this backup has '{name}' only from {first} on; name an earlier one, or `latest`"
            ))
        }
        (Some(until_ms), Some(group)) if until_ms > group.last.date_ms() && !is_live && chosen.are_dates_trusted => {
            let last = date(group.last.date_ms());
            refused(format!(
                "'{name}' is known only up to {last}, since its feed went with it; leave --until out"
            ))
        }
        _ => {
            let settings = manifest.buckets.iter().find(|bucket| bucket.id == id);
            let settings = settings.and_then(|saved| Bucket::from_saved(&saved.settings.0));
            let was_split = settings.is_some_and(|(bucket, _)| bucket.groups > 0);
            let is_split = was_split || (is_live && cluster.groups_of(BucketId(id)).next().is_some());
            let manifest = manifest.path.clone();
            Ok((
                Source {
                    manifest,
                    id,
                    is_live,
                    is_split,
                },
                content,
            ))
        }
    }
}

impl PlannedRestore {
    /// Says what a restore of the whole backup does not set back.
    fn note_omissions(&mut self, cluster: &Cluster, request: &Request) {
        for (number, name) in self.plan.databases(cluster, &self.manifest).lost {
            let note = format!("Redis database {number} stays as it is: its bucket '{name}' is not there.");
            self.notes.push(note);
        }
        let is_saved = |name: &str| self.manifest.buckets.iter().any(|saved| saved.name == name);
        let listed = cluster
            .buckets()
            .filter(|(bucket, _)| !cluster.is_upgrade_marker(bucket));
        let names = listed.map(|(bucket, _)| &*bucket.name);
        let others = Vec::from_iter(names.filter(|name| !is_saved(name))).join(", ");
        if !others.is_empty() {
            self.notes
                .push(format!("Buckets that the backup lacks stay as they are: {others}."));
        }
        if !request.adds_users {
            self.notes
                .extend(users::note_on_omitted(&self.manifest, cluster, request));
        }
    }

    fn add(
        &mut self,
        saved: &SavedBucket,
        source: Source,
        content: &Content,
        backups: &Backups<'_>,
        request: &Request,
    ) -> Result<()> {
        let cluster = backups.cluster;
        let unknown = || Error::damaged(&source.manifest, "has settings that this release can't read");
        let (mut bucket, saved_wanted) = Bucket::from_saved(&saved.settings.0).ok_or_else(unknown)?;
        let mut wanted = request.wanted.clone().unwrap_or(saved_wanted.clone());
        let is_on_disk = bucket.storage == StorageClass::Disk;
        if saved.id == TABLES_BUCKET_ID.0 {
            let is_all_tables = request.bucket.as_ref().is_none_or(|name| name == TABLES_BUCKET);
            let new = settings::tables_replication(saved_wanted, is_all_tables, cluster, request, &mut self.notes);
            let bucket_settings = new.as_ref().map(|wanted| Binary(bucket.to_saved(wanted)));
            wanted = new.or(cluster.wanted_by(TABLES_BUCKET_ID).cloned()).unwrap_or(wanted);
            self.add_tables(source, content, request, bucket_settings)?;
        } else {
            let name = request.new_name.as_ref().unwrap_or(&saved.name);
            if request.new_name.is_some() && !Bucket::is_name(name) {
                return Err(Error::Refused(
                    "a bucket's new name can have 1 to 64 of a-z, 0-9, _ and -".into(),
                ));
            } else if holds_upgrade(name, cluster) || has_upgrade_marker_form(name, bucket.value_bytes_max.into()) {
                return Err(Error::Refused(format!(
                    "the name '{name}' is reserved for the hold on the upgrade; give another name with --as"
                )));
            } else if cluster.bucket_named(name).is_some() && !request.replaces {
                let advice = "add --replace to drop it once the backup is loaded, or restore it beside that with --as";
                return Err(Error::Refused(format!("bucket '{name}' exists; {advice}")));
            }
            bucket.name = name.as_str().into();
            // Either way `restore` is a new number, never 0. So the bucket refuses the causal contexts and other tokens
            // that clients got from the original one.
            match content.group() {
                Some(group) => {
                    self.fit_groups(&mut bucket, group, &source, request);
                    bucket.set_base_revision(backups.base_revision(&bucket, &group.last));
                }
                None => bucket.restore = u64::from_le_bytes(random()) | 1,
            }
            settings::fit_quorums(&mut bucket, cluster.copies_placed(&wanted), &mut self.notes);
            let settings = Binary(bucket.to_saved(&wanted));
            self.plan.buckets.push(NewBucket { source, settings });
            self.names.push((saved.name.clone(), name.clone()));
        }
        // A single table may be any share of the files of the tables' bucket, so it adds nothing to the lower bound.
        let is_whole = self.plan.tables.as_ref().is_none_or(|tables| tables.names.is_none());
        let copies = u64::from(wanted.copies()).min(cluster.members().count() as u64);
        if is_whole && is_on_disk {
            self.bytes.0 = sum([self.bytes.0, content.bytes_min().saturating_mul(copies)]);
        }
        for file in content.files() {
            self.bytes.1 = sum([self.bytes.1, file.unpacked_bytes.saturating_mul(copies)]);
        }
        Ok(())
    }

    /// Until its first split a bucket may have keys whose records lie in two slots, which only a single group can take.
    /// And only a split bucket can take the records that groups have written.
    fn fit_groups(&mut self, bucket: &mut Bucket, saved: &SavedGroup, source: &Source, request: &Request) {
        let is_earlier = request.until_ms.is_some_and(|until_ms| until_ms < saved.last.date_ms());
        let reached = if is_earlier { &saved.first } else { &saved.last };
        let is_split = bucket.groups > 0 || (source.is_split && request.until_ms.is_some());
        let is_old = self.manifest.version <= Manifest::version_for(features::PREVIOUS);
        if is_split && !is_old && reached.is_of_one_group() {
            if bucket.groups > 1 {
                self.notes.push(format!(
                    "'{}' comes back as one group, which it may have been at that moment; `torc bucket set --groups` \
                     splits it again.",
                    bucket.name
                ));
            }
            bucket.groups = 1;
        }
    }

    fn add_tables(
        &mut self,
        source: Source,
        content: &Content,
        request: &Request,
        bucket_settings: Option<Binary>,
    ) -> Result<()> {
        let table = |name: &String| Some(name.strip_prefix(TABLE_PREFIX)?.to_owned()).filter(|name| !name.is_empty());
        let names = match (
            request.bucket.as_ref().and_then(table),
            request.new_name.as_ref().map(table),
        ) {
            (None, None) => None,
            (Some(former), None) => Some(vec![(former.clone(), former)]),
            (Some(former), Some(Some(name))) if torc_dynamodb::is_table_name(&name) => Some(vec![(former, name)]),
            (Some(_), Some(Some(_))) => {
                return Err(Error::Refused(
                    "a table's name has 3 to 255 letters, digits, '-', '_' and '.'".into(),
                ));
            }
            _ => {
                return Err(Error::Refused(
                    "one table at a time gets another name, as in --as ddb.Orders2".into(),
                ));
            }
        };
        let all = content
            .group()
            .iter()
            .flat_map(|group| &group.tables)
            .map(|name| (name.clone(), name.clone()))
            .collect();
        let prefixed =
            |(former, name): (String, String)| (format!("{TABLE_PREFIX}{former}"), format!("{TABLE_PREFIX}{name}"));
        self.names
            .extend(names.clone().unwrap_or(all).into_iter().map(prefixed));
        self.plan.tables = Some(NewTables {
            source,
            names,
            bucket_settings,
        });
        Ok(())
    }
}

/// How many records a step is expected to load.
fn records_of(step: Step, contents: &[(u32, &Content)]) -> u64 {
    let (tables, buckets): (Vec<_>, Vec<_>) = contents.iter().partition(|(id, _)| *id == TABLES_BUCKET_ID.0);
    let content = |(_, content): &(u32, &Content)| sum(content.files().iter().map(|file| file.records));
    match step {
        Step::Hide | Step::Publish => 0,
        Step::Group(at) => buckets.get(at).copied().map_or(0, content),
        Step::NewTables => tables.first().copied().map_or(0, content),
        Step::Range(range) => {
            let ranges = contents.iter().filter_map(|(_, content)| content.range(range));
            sum(ranges.flat_map(|range| &range.records).map(|file| file.records))
        }
    }
}
