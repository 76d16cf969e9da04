//! Bucket lifecycle: validating, creating and dropping buckets, and changing their settings and replication factor.
//! These are commands of the cluster state, so every node must come to the same verdict.
//!
//! A bucket is *available* (leaderless) or *consistent* (Raft). A consistent one is *whole* if it is one Raft group,
//! and *split* if it has several. A *placement* assigns partitions to nodes, and is shared by buckets with the same
//! replication. A *hidden* bucket is being restored from a backup, and no request finds it yet. The *tables' bucket*
//! (`Pool` in names) holds all of DynamoDB's tables.

use crate::base::features;
use crate::base::id::{BucketId, GroupId, NodeId};
use crate::base::limits::{
    BUCKETS_MAX, DATABASES_MAX, GROUPS_MAX, PLACEMENTS_MAX, REPLICAS_MAX, SCRIPT_SECONDS, SIBLINGS_MAX,
    SIBLINGS_MAX_MAX, TABLE_QUOTAS_MAX, TTL_SECONDS_MAX, VALUE_BYTES_MAX_MAX,
};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::cluster::ring::Wanted;
use crate::cluster::{Answer, Cluster, Command, Copies, Part, Placement, PlacementId, Refusal, tables_bucket};
use crate::model::bucket::{
    Api, Bucket, Catalog, Conflict, Databases, Durability, Eviction, Mode, PipelineOrder, Size, Splitting, Standing,
    StorageClass, TABLES_BUCKET, TABLES_BUCKET_ID, TtlFor,
};
use crate::model::quorum::{DcId, QuorumSize, Replica};

/// Why a bucket's settings are refused. The messages use the settings' names in the HTTP API.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Flaw {
    /// The name has to be usable in paths.
    #[error("a bucket's name has 1 to 64 of a-z, 0-9, '_' and '-'")]
    Name,
    /// The cluster state still lists a member with a release before 0.5.0.
    #[error(
        "this change needs all members to have started on this release; start or remove those that `torc cluster \
         status` shows as down"
    )]
    NotUpgraded,
    /// The bucket of DynamoDB's tables was to be dropped, mapped to a Redis database, or given other settings.
    #[error(
        "the bucket '{TABLES_BUCKET}' holds all of DynamoDB's tables, and only its copies, groups, 'read_only' \
         and 'requests_max' can be changed; use DynamoDB's operations to delete a table or to let its items expire"
    )]
    Pool,
    /// A setting is out of range: its name and its maximum.
    #[error("'{0}' can be 1 to {1}")]
    Range(&'static str, u64),
    /// The replica counts by data centre are invalid.
    #[error("a 'placement' has 1 to {REPLICAS_MAX} copies in all, and at least one in each data centre that it names")]
    Placement,
    /// A quorum is too large: its name, and the number of replicas.
    #[error("'{0}' asks for more answers than there are copies ({1}); use a lower number, or a name such as quorum")]
    Quorum(&'static str, u8),
    /// Quorums that overlap on the desired number of replicas, but not on the current number.
    #[error(
        "until fewer than {0} copies are left, reads with these 'r' and 'w' could miss writes; use quorum for both, \
         and set the numbers once the cluster has settled"
    )]
    TooEarly(u8),
    /// A memory bucket has no disk to sync.
    #[error("a bucket in memory can't be synced; leave 'durability' out, or keep the bucket on disk")]
    SyncedMemory,
    /// A setting that only available buckets have.
    #[error(
        "a consistent bucket keeps one value for a key and answers only what a majority has on disk; leave '{0}' out, \
         or use an available bucket"
    )]
    OnlyAvailable(&'static str),
    /// An available bucket was to get an eviction policy.
    #[error(
        "only a consistent bucket can have 'eviction', since replicas must agree on what they evict; use one, or give \
         this bucket a 'ttl'"
    )]
    OnlyConsistent,
    /// An available bucket was to be split.
    #[error(
        "only a consistent bucket can have 'groups': set 'mode' to consistent, or leave 'groups' out. An available \
         bucket is spread over all nodes anyway"
    )]
    OnlyWhole,
    /// An available bucket was to get a pipeline order.
    #[error(
        "only a consistent bucket can have the 'pipeline_order' key, which lets its groups work side by side; an \
         available bucket has no groups, so leave it out"
    )]
    OrderOnlyConsistent,
    /// A bucket with etcd's API was to be available.
    #[error("only a consistent bucket can have the 'api' etcd; set 'mode' to consistent")]
    EtcdOnlyConsistent,
    /// A setting that a bucket with etcd's API does not have.
    #[error(
        "a bucket with the 'api' etcd is one Raft group, whose keys end only by a deletion or with their lease; leave \
         '{0}' out"
    )]
    NotForEtcd(&'static str),
    /// A bucket with etcd's API was to be a Redis database.
    #[error("a bucket with the 'api' etcd can't have the name of a Redis database's bucket; choose another one")]
    EtcdDatabase,
    /// A bucket without slots was to get `groups`.
    #[error(
        "only a consistent bucket of keys that was created with release 0.6.0 in force can be split later; `torc \
         bucket convert` makes it one"
    )]
    WholeOrSplit,
    /// A bucket of a kind that has no copies was to follow, to be followed, or to be converted.
    #[error("this needs a consistent bucket of keys; etcd's buckets and DynamoDB's tables have no standby")]
    NoCopy,
    /// A bucket with siblings was to become consistent.
    #[error("a consistent bucket keeps one value for a key, so a bucket with siblings can't become one")]
    HasSiblings,
    /// The replication of a bucket was to change, and its copy would keep the old one.
    #[error("a copy is about to replace this bucket; change the replication afterwards, or drop NAME.copy")]
    HasCopy,
    /// A name was to get a second retired bucket.
    #[error("an earlier conversion has left a retired bucket of this name; drop it first")]
    HasRetired,
    /// A whole bucket was to be split while a backup copies it.
    #[error("a bucket can't get its first 'groups' while a backup runs; wait for it with `torc backup status --wait`")]
    SplitInBackup,
    /// This setting can't change, because the bucket's records were written under it.
    #[error(
        "'{0}' can't change, because the bucket's records were written under it; see `torc bucket convert`, or \
         create another bucket and copy them"
    )]
    Fixed(&'static str),
    /// There would be more than [`BUCKETS_MAX`] buckets.
    #[error("a cluster can have {BUCKETS_MAX} buckets; drop one, or share one by prefixes of keys")]
    TooMany,
    /// There would be more than `PLACEMENTS_MAX` placements.
    #[error("a cluster can have {PLACEMENTS_MAX} placements; create the bucket with the same copies as another one")]
    TooManyPlacements,
    /// Release 0.5.0 could not read this setting.
    #[error("{0} needs release 0.6.0 in force; upgrade all nodes, and end a hold with `torc cluster upgrade finalize`")]
    NeedsRelease(&'static str),
    /// The time for scripts is out of range, or the bucket runs none.
    #[error(
        "'script_seconds_max' can be {} to {}, in a consistent bucket with the 'api' keys",
        SCRIPT_SECONDS.start(),
        SCRIPT_SECONDS.end()
    )]
    ScriptTime,
    /// A bucket without etcd's API was to get a time of history.
    #[error("only a bucket with the 'api' etcd has a 'history'; leave it out")]
    OnlyEtcd,
    /// There would be more than [`TABLE_QUOTAS_MAX`] tables with a quota.
    #[error("{TABLE_QUOTAS_MAX} tables can have a quota; set both limits of another to 0")]
    TooManyTableQuotas,
}

/// Checks what must hold for every bucket.
fn check(bucket: &Bucket, wanted: &Wanted) -> Result<(), Flaw> {
    if *bucket.name == *TABLES_BUCKET {
        tables_bucket::check(bucket)?;
    } else if !Bucket::is_name(&bucket.name) || !bucket.table_quotas.is_empty() {
        return Err(Flaw::Name);
    }
    if !wanted.is_valid() || wanted.copies() != bucket.n {
        return Err(match wanted {
            Wanted::Copies(_) => Flaw::Range("n", REPLICAS_MAX.into()),
            Wanted::ByDc(_) => Flaw::Placement,
        });
    }
    for (name, value, max) in [
        ("ttl", bucket.ttl_seconds.unwrap_or(1), TTL_SECONDS_MAX),
        ("history", bucket.history_seconds.unwrap_or(1), TTL_SECONDS_MAX),
        (
            "value_bytes_max",
            bucket.value_bytes_max.into(),
            VALUE_BYTES_MAX_MAX.into(),
        ),
        ("siblings_max", bucket.siblings_max.into(), SIBLINGS_MAX_MAX.into()),
        ("groups", bucket.groups.max(1).into(), GROUPS_MAX.into()),
    ] {
        if !(1..=max).contains(&value) {
            return Err(Flaw::Range(name, max));
        }
    }
    let runs_scripts = bucket.mode == Mode::Consistent && bucket.api == Api::Keys;
    if (bucket.script_seconds_max).is_some_and(|seconds| !(runs_scripts && SCRIPT_SECONDS.contains(&seconds))) {
        return Err(Flaw::ScriptTime);
    }
    if bucket.api == Api::Etcd {
        check_etcd(bucket)?;
    } else if bucket.history_seconds.is_some() {
        return Err(Flaw::OnlyEtcd);
    }
    if (bucket.groups > 0 || bucket.splitting != Splitting::AsSet) && bucket.mode != Mode::Consistent {
        return Err(Flaw::OnlyWhole);
    } else if bucket.mode == Mode::Consistent {
        check_consistent(bucket)?;
    } else if bucket.size.eviction != Eviction::Never {
        return Err(Flaw::OnlyConsistent);
    } else if bucket.pipeline_order == PipelineOrder::Key {
        return Err(Flaw::OrderOnlyConsistent);
    }
    if bucket.storage == StorageClass::Memory && bucket.durability == Durability::Synced {
        return Err(Flaw::SyncedMemory);
    }
    check_quorums(bucket, bucket.n)
}

fn check_consistent(bucket: &Bucket) -> Result<(), Flaw> {
    let settings = [
        ("storage", bucket.storage == StorageClass::Disk),
        ("durability", bucket.durability == Durability::Synced),
        ("conflict", bucket.conflict == Conflict::Lww),
        ("siblings_max", bucket.siblings_max == SIBLINGS_MAX),
        ("r", bucket.r == QuorumSize::Quorum),
        ("w", bucket.w == QuorumSize::Quorum),
        ("strict", !bucket.strict),
    ];
    let other = settings.into_iter().find(|(_, is_default)| !is_default);
    other.map_or(Ok(()), |(name, _)| Err(Flaw::OnlyAvailable(name)))
}

/// Checks the settings of a bucket with etcd's API.
pub fn check_etcd(bucket: &Bucket) -> Result<(), Flaw> {
    if bucket.mode != Mode::Consistent {
        return Err(Flaw::EtcdOnlyConsistent);
    } else if Bucket::database_in(&bucket.name).is_some() {
        return Err(Flaw::EtcdDatabase);
    }
    let settings = [
        ("groups", !bucket.has_slots()),
        ("ttl", bucket.ttl_seconds.is_none()),
        ("ttl_for", bucket.ttl_for == TtlFor::Values),
        ("eviction", bucket.size.eviction == Eviction::Never),
        ("pipeline_order", bucket.pipeline_order == PipelineOrder::Connection),
    ];
    let other = settings.into_iter().find(|(_, is_default)| !is_default);
    other.map_or(Ok(()), |(name, _)| Err(Flaw::NotForEtcd(name)))
}

fn check_quorums(bucket: &Bucket, copies: u8) -> Result<(), Flaw> {
    for (name, size) in [("r", bucket.r), ("w", bucket.w)] {
        if matches!(size, QuorumSize::Count(count) if count > copies) {
            return Err(Flaw::Quorum(name, copies));
        }
    }
    Ok(())
}

/// True if every read quorum overlaps every write quorum where a partition has this many replicas.
fn overlap(bucket: &Bucket, copies: u8) -> bool {
    let dc = DcId::default();
    let replicas: Vec<Replica> = (0..copies.into()).map(|id| Replica { node: NodeId(id), dc }).collect();
    bucket.r.need_or_all(&replicas, dc).count() + bucket.w.need_or_all(&replicas, dc).count() > copies
}

fn check_fixed(old: &Bucket, new: &Bucket) -> Result<(), Flaw> {
    let settings = [
        ("name", old.name == new.name),
        ("mode", old.mode == new.mode),
        ("api", old.api == new.api),
        ("conflict", old.conflict == new.conflict),
        ("storage", old.storage == new.storage),
        ("durability", old.durability == new.durability),
        ("name", (old.restore, old.is_hidden) == (new.restore, new.is_hidden)),
        ("name", old.standing == new.standing),
    ];
    let changed = settings.into_iter().find(|(_, is_same)| !is_same);
    changed.map_or(Ok(()), |(name, _)| Err(Flaw::Fixed(name)))?;
    if old.has_slots() != new.has_slots() || (old.groups > 0 && new.groups == 0) {
        return Err(Flaw::WholeOrSplit);
    }
    Ok(())
}

impl Cluster {
    /// All buckets, each with its placement.
    pub fn buckets(&self) -> impl Iterator<Item = &(Bucket, PlacementId)> {
        self.buckets.values()
    }

    /// The bucket that requests find by this name.
    #[must_use]
    pub fn bucket_named(&self, name: &str) -> Option<&Bucket> {
        let mut buckets = self.buckets().map(|(bucket, _)| bucket);
        buckets.find(|bucket| *bucket.name == *name && bucket.has_its_name())
    }

    /// The buckets as requests look them up.
    #[must_use]
    pub fn catalog(&self) -> Catalog {
        let catalog = Catalog::new(self.buckets().map(|(bucket, _)| bucket.clone())).with_databases(&self.databases);
        let catalog = catalog.with_unused(self.unused_buckets()).with_events(self.events);
        if self.has_feature(features::DATABASES) {
            catalog.with_own_buckets()
        } else {
            catalog
        }
    }

    /// A bucket's desired replication.
    #[must_use]
    pub fn wanted_by(&self, id: BucketId) -> Option<&Wanted> {
        let (_, placement) = self.buckets.get(&id)?;
        self.placements.get(placement).map(|placement| &placement.wanted)
    }

    /// How many of a bucket's desired replicas the members that stay can hold.
    #[must_use]
    pub fn copies_possible(&self, id: BucketId) -> u8 {
        self.wanted_by(id).map_or(0, |wanted| wanted.placed(&self.holders()))
    }

    /// The command that creates a bucket. It may have to place all partitions: keep this off the node's thread.
    #[must_use]
    pub fn to_create(&self, mut bucket: Bucket, wanted: Wanted) -> Command {
        bucket.n = wanted.copies();
        let is_new = wanted.is_valid() && self.has_nodes_for(&wanted) && self.placement_for(&wanted).is_none();
        let replicas = if is_new { self.place_new(&wanted) } else { Vec::new() };
        Command::Create {
            expected: self.epoch,
            bucket,
            wanted,
            replicas,
        }
    }

    /// The command that gives the bucket of this id these settings and this replication.
    #[must_use]
    pub fn to_adjust(&self, mut bucket: Bucket, wanted: Wanted) -> Command {
        bucket.n = wanted.copies();
        Command::Adjust {
            expected: self.epoch,
            bucket,
            wanted,
        }
    }

    /// The command that changes only a bucket's replication; `None` if there is no such bucket.
    #[must_use]
    pub fn to_resize(&self, id: BucketId, wanted: Wanted) -> Option<Command> {
        let (bucket, _) = self.buckets.get(&id)?;
        Some(self.to_adjust(bucket.clone(), wanted))
    }

    fn placement_for(&self, wanted: &Wanted) -> Option<PlacementId> {
        let shared = self.placements().find(|(_, placement)| placement.wanted == *wanted);
        shared.map(|(id, _)| id)
    }

    /// A plain replica count may wait for nodes to join. Named data centres must have their nodes: a misspelt name
    /// would cost replicas.
    fn has_nodes_for(&self, wanted: &Wanted) -> bool {
        matches!(wanted, Wanted::Copies(_)) || wanted.placed(&self.holders()) == wanted.copies()
    }

    /// Gives a new bucket the default of `ttl_for`, unless [`Self::apply`] would refuse the bucket for that: a dead
    /// member of an old release must not prevent every new bucket.
    pub fn let_ttl_cover_all(&self, bucket: &mut Bucket) {
        if self.has_feature(features::RELEASE_0_5) {
            bucket.let_ttl_cover_all();
        }
    }

    /// Lets a new bucket split by itself, once the upgrade is final.
    pub fn let_split(&self, bucket: &mut Bucket) {
        if self.has_feature(features::RELEASE_0_6) {
            bucket.let_split();
        }
    }

    /// Makes a bucket read-only, or opens it.
    ///
    /// # Errors
    /// No bucket is read-only before the upgrade is final.
    pub fn set_read_only(&self, bucket: &mut Bucket, is_read_only: bool, now: Wall) -> Result<(), Flaw> {
        if is_read_only || self.has_feature(features::RELEASE_0_6) {
            bucket.fence = bucket.fence.next(is_read_only, now.0);
        }
        self.check_release(bucket)
    }

    /// Refuses the settings of a bucket that release 0.5.0 could not read, until the upgrade is final.
    pub fn check_release(&self, bucket: &Bucket) -> Result<(), Flaw> {
        if self.has_feature(features::RELEASE_0_6) {
            Ok(())
        } else if bucket.strict {
            Err(Flaw::NeedsRelease("'strict'"))
        } else if bucket.standing != Standing::Original {
            Err(Flaw::NeedsRelease("following or converting a bucket"))
        } else if bucket.fence.0 > 0 {
            Err(Flaw::NeedsRelease("'read_only'"))
        } else if bucket.splitting != Splitting::AsSet {
            Err(Flaw::NeedsRelease("a bucket that splits by itself, or must not split,"))
        } else {
            Ok(())
        }
    }

    /// Checks that the cluster has the features that the bucket's settings need.
    fn check_features(&self, bucket: &Bucket) -> Result<(), Flaw> {
        let has_size = bucket.size != Size::default();
        let needs = [
            (has_size, features::KEYSPACE),
            (has_size && bucket.groups > 0, features::SPLIT_RECOVERY),
            (bucket.pipeline_order == PipelineOrder::Key, features::SPLIT_RECOVERY),
            (bucket.conflict == Conflict::Merge, features::MERGING),
            (bucket.api == Api::Etcd, features::ETCD),
            (bucket.ttl_for == TtlFor::All, features::RELEASE_0_5),
            (bucket.history_seconds.is_some(), features::RELEASE_0_5),
            (bucket.script_seconds_max.is_some(), features::RELEASE_0_5),
            (bucket.has_new_quota(), features::RELEASE_0_5),
        ];
        if needs
            .iter()
            .any(|&(is_needed, feature)| is_needed && !self.has_feature(feature))
        {
            return Err(Flaw::NotUpgraded);
        }
        self.check_release(bucket)
    }

    pub(super) fn set_events(&mut self, events: u16) -> Result<Answer, Refusal> {
        if !self.has_feature(features::KEYSPACE) {
            return Err(Flaw::NotUpgraded.into());
        }
        self.events = events;
        Ok(Answer::Done)
    }

    pub(super) fn check_counts(&self) -> Result<(), Flaw> {
        let counted = self.buckets().filter(|(bucket, _)| {
            Bucket::database_in(&bucket.name).is_none() && bucket.id != TABLES_BUCKET_ID && bucket.has_its_name()
        });
        if counted.count() > BUCKETS_MAX {
            Err(Flaw::TooMany)
        } else if self.placements.len() > PLACEMENTS_MAX {
            Err(Flaw::TooManyPlacements)
        } else {
            Ok(())
        }
    }

    pub(super) fn create(
        &mut self,
        index: u64,
        mut bucket: Bucket,
        wanted: Wanted,
        replicas: Vec<Copies>,
    ) -> Result<Answer, Refusal> {
        check(&bucket, &wanted)?;
        self.check_features(&bucket)?;
        // A database keeps its bucket's name when that is dropped or replaced.
        if bucket.api == Api::Etcd && self.catalog().databases().values().any(|name| *name == bucket.name) {
            return Err(Flaw::EtcdDatabase.into());
        }
        if Bucket::database_in(&bucket.name).is_some() && !self.has_feature(features::DATABASES) {
            return Err(Flaw::NotUpgraded.into());
        }
        if *bucket.name == *TABLES_BUCKET && !self.has_feature(features::TABLES) {
            return Err(Flaw::NotUpgraded.into());
        }
        if bucket.groups > 0 && !self.has_feature(features::SPLITS) {
            return Err(Flaw::NotUpgraded.into());
        }
        if self.bucket_named(&bucket.name).is_some() && bucket.has_its_name() {
            return Err(Refusal::NameTaken);
        }
        if !self.has_nodes_for(&wanted) {
            return Err(Refusal::TooFewNodes);
        }
        check_quorums(&bucket, wanted.placed(&self.holders()))?;
        let placement = match self.placement_for(&wanted) {
            Some(id) => id,
            None => self.place(index, wanted, replicas)?,
        };
        // The id of a dropped bucket is never reused: some node may still hold its records.
        let reserved = bucket.has_its_name().then(|| self.take_reserved_id(&bucket.name));
        bucket.id = reserved.flatten().unwrap_or_else(|| {
            self.last_bucket += 1;
            BucketId(self.last_bucket)
        });
        let id = bucket.id;
        self.buckets.insert(id, (bucket, placement));
        self.grow(id);
        self.check_counts()?;
        Ok(Answer::Bucket(id))
    }

    pub(super) fn drop_bucket(&mut self, id: BucketId) -> Result<Answer, Refusal> {
        if id == TABLES_BUCKET_ID {
            return Err(Flaw::Pool.into());
        }
        self.buckets.remove(&id).ok_or(Refusal::Unknown)?;
        self.descriptors.remove(&GroupId::of(id));
        for (group, _) in self.slot_groups.extract_if(.., |_, group| group.bucket == id) {
            self.descriptors.remove(&group);
        }
        self.last_bucket -= u32::from(active(Mutant::BucketIdReused));
        self.drop_placements();
        Ok(Answer::Done)
    }

    /// Makes the hidden bucket with the name of `limits` visible, and gives it the limits on values and siblings that
    /// `limits` has. A visible bucket of that name is dropped if `replaces` is set, and is an error otherwise.
    pub(super) fn publish(&mut self, limits: &Bucket, replaces: bool) -> Result<(), Refusal> {
        let id = self.hidden(&limits.name).ok_or(Refusal::Unknown)?.id;
        match self.bucket_named(&limits.name).map(|old| old.id) {
            Some(old) if replaces => drop(self.drop_bucket(old)?),
            Some(_) => return Err(Refusal::NameTaken),
            None => {}
        }
        let (bucket, _) = self.buckets.get_mut(&id).ok_or(Refusal::Unknown)?;
        bucket.value_bytes_max = limits.value_bytes_max;
        bucket.siblings_max = limits.siblings_max;
        bucket.is_hidden = false;
        Ok(self.check_counts()?)
    }

    pub(super) fn set_databases(&mut self, index: u64, databases: Databases) -> Result<Answer, Refusal> {
        for name in databases.values() {
            if **name == *TABLES_BUCKET {
                return Err(Flaw::Pool.into());
            }
            if let Some(bucket) = self.unused_named(name) {
                self.create(index, bucket, self.wanted_by_unused(), Vec::new())?;
            }
        }
        for (number, name) in databases {
            if number >= DATABASES_MAX {
                return Err(Refusal::Invalid);
            }
            if self.bucket_named(&name).ok_or(Refusal::Unknown)?.api == Api::Etcd {
                return Err(Flaw::EtcdDatabase.into());
            }
            self.databases.insert(number, name);
        }
        Ok(Answer::Done)
    }

    pub(super) fn adjust(&mut self, bucket: Bucket, wanted: Wanted) -> Result<Answer, Refusal> {
        let (old, id) = self.buckets.get(&bucket.id).ok_or(Refusal::Unknown)?;
        let placement = self.placements.get(id).ok_or(Refusal::Unknown)?;
        if old.begins_whole() && old.groups == 0 && bucket.groups > 0 {
            self.check_first_split()?;
        }
        check_fixed(old, &bucket)?;
        check(&bucket, &wanted)?;
        self.check_features(&bucket)?;
        if (old.r, old.w) != (bucket.r, bucket.w) {
            // Quorums must fit the replicas that exist now: those that are yet to be made answer no request.
            let copies = placement.parts.iter().map(|part| part.replicas.len()).min();
            check_quorums(&bucket, copies.unwrap_or(0) as u8)?;
            let most = placement
                .parts
                .iter()
                .map(|part| part.replicas.len() as u8)
                .max()
                .unwrap_or(0);
            if overlap(&bucket, bucket.n) && !overlap(&bucket, most) {
                return Err(Flaw::TooEarly(most).into());
            }
        }
        let id = if placement.wanted == wanted {
            *id
        } else if bucket.has_its_name() && self.bucket_in(Standing::Copy, &bucket.name).is_some() {
            return Err(Flaw::HasCopy.into());
        } else {
            self.resize(placement.clone(), wanted)?
        };
        let bucket_id = bucket.id;
        self.buckets.insert(bucket_id, (bucket, id));
        self.grow(bucket_id);
        self.drop_placements();
        self.check_counts()?;
        Ok(Answer::Done)
    }

    /// Changes a bucket's replication. Other buckets may share its placement, so it gets one of its own, which starts
    /// with the same replicas.
    fn resize(&mut self, old: Placement, wanted: Wanted) -> Result<PlacementId, Refusal> {
        let is_short = wanted.copies() > old.wanted.copies() && wanted.placed(&self.holders()) < wanted.copies();
        if is_short || !self.has_nodes_for(&wanted) {
            return Err(Refusal::TooFewNodes);
        }
        if !old.parts.iter().all(Part::is_at_rest) {
            return Err(Refusal::Moving);
        }
        self.want_plan();
        Ok(self.add_placement(Placement { wanted, ..old }))
    }

    /// Drops the placements that no bucket uses any more.
    fn drop_placements(&mut self) {
        let buckets = &self.buckets;
        let is_used = |id: &PlacementId| buckets.values().any(|(_, placement)| placement == id);
        self.placements.retain(|id, _| is_used(id));
    }
}
