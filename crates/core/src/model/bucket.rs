//! Buckets: named sets of keys, each with one mode and one set of defaults. The catalog is the set of all buckets.
//!
//! A consistent bucket is *whole* if it is one Raft group, and *split* if several groups share its *slots* (classes of
//! keys). A *seal* is the signature on the tokens that clients get, such as contexts and cursors.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use torc_txn::LanguageId;
pub use torc_txn::{Eviction, Size, Stored, WriteFence};

use crate::base::id::BucketId;
use crate::base::limits::{DATABASES_MAX, SCRIPT_SECONDS, SIBLINGS_BYTES_MAX, SIBLINGS_MAX, VALUE_BYTES_MAX};
use crate::base::time::Wall;
use crate::model::quorum::QuorumSize;

/// The Redis databases whose buckets are called `db.2` to `db.15`.
pub(crate) const DATABASES_WITH_OWN_BUCKET: Range<u8> = 2..DATABASES_MAX;

/// Buckets that their first use creates have ids from here on. All other ids lie below it.
pub(crate) const RESERVED_IDS: u32 = 1 << 31;

/// The name of the tables' bucket: the consistent bucket that holds all of DynamoDB's tables.
pub const TABLES_BUCKET: &str = "ddb.";
/// The id of the tables' bucket in every cluster, beyond those of the databases.
pub const TABLES_BUCKET_ID: BucketId = BucketId(RESERVED_IDS + 256);

/// The highest base revision. It leaves room below 2^61, the highest revision that groups take from one another.
const BASE_REVISION_MAX: u64 = 1 << 60;

/// The command language of the buckets with [`Api::Etcd`].
const ETCD_LANGUAGE: LanguageId = LanguageId(2);
/// The longest value of a new bucket with [`Api::Etcd`]. Kubernetes's objects may have 1.5 MiB, and more once they are
/// encrypted.
const ETCD_VALUE_BYTES_MAX: u32 = 2 << 20;

/// The command language of a bucket with [`Api::Keys`], as every split bucket has: DynamoDB's in the tables' bucket,
/// and Redis's in all others.
#[must_use]
pub fn language_of(bucket: BucketId) -> LanguageId {
    LanguageId((bucket == TABLES_BUCKET_ID).into())
}

/// The side of CAP that a bucket took at creation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Leaderless: never refuses a write while enough replicas can take it.
    Available,
    /// Raft groups: linearizable, refuses what a majority has not agreed to.
    Consistent,
}

/// What happens to concurrent writes of one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Conflict {
    /// All are kept until a client resolves them.
    Siblings,
    /// The highest hybrid logical clock wins; the others are lost.
    Lww,
    /// As `Lww`, but concurrent increments add up, and the members of a set merge one by one.
    Merge,
}

impl Conflict {
    /// True if the bucket's records are last-writer-wins registers.
    #[must_use]
    pub fn is_lww(self) -> bool {
        self != Self::Siblings
    }
}

/// When a write of a bucket counts as done on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// After its group commit was synced to disk.
    Synced,
    /// Once applied; synced every `sync_interval_ms`.
    Buffered,
}

/// Where a bucket's records live.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StorageClass {
    /// On disk, hot records cached.
    Disk,
    /// In memory alone: a replicated cache.
    Memory,
}

/// Which commands of a Redis pipeline take effect in the order in which they were sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum PipelineOrder {
    /// All commands of the connection.
    #[default]
    Connection,
    /// The commands of one slot. The groups of a split bucket then work side by side.
    Key,
}

/// When a consistent bucket of keys is split. Unless it is `AsSet`, the names of its records have slots from the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Splitting {
    /// A bucket with `groups` splits whenever a group grows too large, since its operator has asked for that. One
    /// without has no slots and stays whole, unless it is the tables' bucket.
    #[default]
    AsSet,
    /// It splits where that pays, and weakens nothing that its clients use.
    Auto,
    /// It keeps the groups that it has.
    Never,
}

/// Where a bucket stands in the replacement of one bucket by its [copy](torc_txn::follow).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Standing {
    #[default]
    Original = 0,
    /// A copy that is being filled. Another bucket may have its name.
    Copy = 1,
    /// A copy that has got its name.
    Published = 2,
    /// A converted copy has got its name. It stays until an operator drops it.
    Retired = 3,
}

/// Which writes to an available bucket get its default time to live. A consistent bucket acts as with `All`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TtlFor {
    /// Writes of a whole value, and the increment that creates a counter.
    #[default]
    Values,
    /// Those, and every other write that creates a key.
    All,
}

/// Which protocols reach a bucket's records. It is fixed at creation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Api {
    /// Torc's HTTP API, Redis's protocol and memcached's.
    #[default]
    Keys,
    /// etcd's API; the HTTP API only shows the keys. The bucket is consistent and whole.
    Etcd,
}

/// The limits of a bucket or a table; 0 for none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Quota {
    pub bytes_max: u64,
    /// In each second, at all nodes together.
    pub requests_max: u32,
}

/// A bucket, or one table in the tables' bucket: what has an account, and may have a quota.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Tenant {
    pub bucket: BucketId,
    pub table: Option<Arc<str>>,
}

impl Tenant {
    #[must_use]
    pub fn of_bucket(bucket: BucketId) -> Self {
        Self { bucket, table: None }
    }

    #[must_use]
    pub fn of_table(name: Arc<str>) -> Self {
        Self {
            bucket: TABLES_BUCKET_ID,
            table: Some(name),
        }
    }
}

/// One bucket's definition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Bucket {
    /// Never reused.
    pub id: BucketId,
    /// `[a-z0-9_-]{1,64}`, or that of a database or the tables' bucket; placement hashes it.
    pub name: Arc<str>,
    pub mode: Mode,
    pub api: Api,
    /// The replication factor wanted. The ring gives the effective one (`Ring::copies`): 1 on one node, 2 on two.
    pub n: u8,
    /// The default read quorum.
    pub r: QuorumSize,
    /// The default write quorum.
    pub w: QuorumSize,
    /// True if requests are [strict](crate::model::command::Options::strict) by default.
    pub strict: bool,
    /// How concurrent writes are resolved. It is fixed at creation.
    pub conflict: Conflict,
    pub durability: Durability,
    pub storage: StorageClass,
    /// The default time to live, in seconds.
    pub ttl_seconds: Option<u64>,
    pub ttl_for: TtlFor,
    /// For how many seconds an etcd bucket keeps its history, if not for the usual time.
    pub history_seconds: Option<u64>,
    /// For how many seconds a script may run in a consistent bucket, if longer than usual.
    pub script_seconds_max: Option<u32>,
    /// Longest value, in bytes.
    pub value_bytes_max: u32,
    /// Most siblings that a client put may leave.
    pub siblings_max: u32,
    /// The size limit and eviction policy. Only a consistent bucket of keys evicts.
    pub size: Size,
    /// The most requests in a second, at all nodes together; 0 for no limit.
    pub requests_max: u32,
    /// In the tables' bucket: the quotas of tables, by their names.
    pub table_quotas: BTreeMap<Arc<str>, Quota>,
    /// The least number of groups of a split bucket; 0 for a whole bucket.
    pub groups: u16,
    pub splitting: Splitting,
    /// Only a consistent bucket can have an order other than the default.
    pub pipeline_order: PipelineOrder,
    /// Whether the bucket is read-only.
    pub fence: WriteFence,
    /// Tells the bucket from earlier ones of its name; 0 if it needs none. An odd number was drawn by a restore, and an
    /// even one is the [base revision](Self::base_revision). It is part of what seals sign, so tokens from an earlier
    /// bucket are refused.
    pub restore: u64,
    /// True while a restore fills the bucket. No request finds it by its name, which another bucket may have.
    pub is_hidden: bool,
    pub standing: Standing,
}

impl Bucket {
    /// By how many milliseconds a job with a script may run longer than usual.
    #[must_use]
    pub fn extra_job_ms(&self) -> u32 {
        let seconds = self.script_seconds_max.unwrap_or_default();
        seconds.saturating_sub(*SCRIPT_SECONDS.start()).saturating_mul(1_000)
    }

    /// Most bytes of a key's siblings together: [`SIBLINGS_BYTES_MAX`], or two of the longest values if that is more.
    #[must_use]
    pub(crate) fn siblings_bytes_max(&self) -> u64 {
        SIBLINGS_BYTES_MAX.max(2 * u64::from(self.value_bytes_max))
    }

    /// The quotas of this bucket and of its tables.
    pub fn quotas(&self) -> impl Iterator<Item = (Tenant, Quota)> {
        let own = Quota {
            bytes_max: self.size.bytes_max,
            requests_max: self.requests_max,
        };
        let tables = (self.table_quotas.iter()).map(|(name, quota)| (Tenant::of_table(name.clone()), *quota));
        let all = tables.chain([(Tenant::of_bucket(self.id), own)]);
        all.filter(|(_, quota)| *quota != Quota::default())
    }

    /// True if the bucket has a quota that came with release 0.5.0.
    #[must_use]
    pub(crate) fn has_new_quota(&self) -> bool {
        let had_no_size = self.mode == Mode::Available || self.api == Api::Etcd;
        self.requests_max > 0 || !self.table_quotas.is_empty() || (had_no_size && self.size.bytes_max > 0)
    }

    /// When a key expires that is created at `now` by a write which only [`TtlFor::All`] covers.
    #[must_use]
    pub(crate) fn expiry_of_new_key(&self, now: Wall) -> Option<Wall> {
        match (self.ttl_for, self.ttl_seconds) {
            (TtlFor::All, Some(seconds)) => Some(Wall(now.0.saturating_add(seconds.saturating_mul(1_000)))),
            (TtlFor::Values, _) | (_, None) => None,
        }
    }

    /// Gives a bucket that is yet to be created the rule of new buckets: its `ttl`, also one that is set later, covers
    /// every type. Only last-writer-wins registers have writes that [`TtlFor::Values`] leaves out.
    pub fn let_ttl_cover_all(&mut self) {
        if self.mode == Mode::Available && self.conflict.is_lww() {
            self.ttl_for = TtlFor::All;
        }
    }

    /// Lets a bucket that is yet to be created split by itself, if it is of a kind that can. That needs release 0.6.0.
    pub fn let_split(&mut self) {
        if self.mode == Mode::Consistent && self.api == Api::Keys && !self.has_slots() {
            self.splitting = Splitting::Auto;
        }
    }

    /// True if the bucket is split, or can be.
    #[must_use]
    pub fn has_slots(&self) -> bool {
        self.groups > 0 || self.begins_whole()
    }

    /// True if the bucket begins whole, and can be split later.
    #[inline]
    pub(crate) fn begins_whole(&self) -> bool {
        self.splitting != Splitting::AsSet || self.id == TABLES_BUCKET_ID
    }

    /// The bucket's name in status and metrics, which no other bucket has.
    #[must_use]
    pub fn label(&self) -> String {
        let suffix = match self.standing {
            _ if self.is_hidden => " (restoring)",
            Standing::Original | Standing::Published => "",
            Standing::Copy => ".copy",
            Standing::Retired => ".retired",
        };
        [&*self.name, suffix].concat()
    }

    /// True if requests find the bucket by its name.
    #[must_use]
    pub fn has_its_name(&self) -> bool {
        !self.is_hidden && matches!(self.standing, Standing::Original | Standing::Published)
    }

    /// True for a consistent bucket of HTTP, Redis and memcached clients.
    #[must_use]
    pub fn has_consistent_keys(&self) -> bool {
        self.mode == Mode::Consistent && self.api == Api::Keys && self.id != TABLES_BUCKET_ID
    }

    /// The name under which its tokens are sealed. A restored bucket's differs from the original's.
    #[must_use]
    pub fn sealed_name(&self) -> Cow<'_, str> {
        match self.restore {
            0 => Cow::Borrowed(&self.name),
            restore => format!("{}/{restore}", self.name).into(),
        }
    }

    /// The revision above which a consistent bucket begins, so that it repeats none of an earlier bucket of its name.
    #[must_use]
    pub fn base_revision(&self) -> u64 {
        if self.restore.is_multiple_of(2) {
            self.restore.min(BASE_REVISION_MAX)
        } else {
            0
        }
    }

    /// Makes a consistent bucket that is yet to be created begin above this revision.
    pub fn set_base_revision(&mut self, revision: u64) {
        self.restore = revision.min(BASE_REVISION_MAX).next_multiple_of(2);
    }

    /// An available bucket with the defaults of `docs/reference/configuration.md`.
    #[must_use]
    pub fn available(id: BucketId, name: &str, conflict: Conflict) -> Self {
        Self {
            id,
            name: name.into(),
            mode: Mode::Available,
            api: Api::Keys,
            n: 3,
            r: QuorumSize::Quorum,
            w: QuorumSize::Quorum,
            strict: false,
            conflict,
            durability: Durability::Synced,
            storage: StorageClass::Disk,
            ttl_seconds: None,
            ttl_for: TtlFor::Values,
            history_seconds: None,
            script_seconds_max: None,
            value_bytes_max: VALUE_BYTES_MAX,
            siblings_max: SIBLINGS_MAX,
            size: Size::default(),
            requests_max: 0,
            table_quotas: BTreeMap::new(),
            groups: 0,
            splitting: Splitting::AsSet,
            pipeline_order: PipelineOrder::Connection,
            fence: WriteFence::default(),
            restore: 0,
            is_hidden: false,
            standing: Standing::Original,
        }
    }

    /// A consistent bucket with the same defaults.
    #[must_use]
    pub fn consistent(id: BucketId, name: &str) -> Self {
        Self {
            mode: Mode::Consistent,
            ..Self::available(id, name, Conflict::Lww)
        }
    }

    /// A consistent bucket that serves etcd's API.
    #[must_use]
    pub fn etcd(id: BucketId, name: &str) -> Self {
        Self {
            api: Api::Etcd,
            value_bytes_max: ETCD_VALUE_BYTES_MAX,
            ..Self::consistent(id, name)
        }
    }

    /// The command language that the bucket runs, if it is consistent.
    #[must_use]
    pub fn language(&self) -> LanguageId {
        match self.api {
            Api::Keys => language_of(self.id),
            Api::Etcd => ETCD_LANGUAGE,
        }
    }

    /// What every new cluster has: `default`, `redis` and `strong`, with ids 1, 2 and 3.
    #[must_use]
    pub fn initial() -> Vec<Self> {
        vec![
            Self::available(BucketId(1), "default", Conflict::Siblings),
            Self::available(BucketId(2), "redis", Conflict::Lww),
            Self::consistent(BucketId(3), "strong"),
        ]
    }

    /// True if `name` may name a bucket of keys: any but the tables' bucket.
    #[must_use]
    pub fn is_name(name: &str) -> bool {
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-".contains(&byte);
        ((1..=64).contains(&name.len()) && name.bytes().all(is_plain)) || Self::database_in(name).is_some()
    }

    /// The name of a Redis database's own bucket. No earlier release allowed a dot in a name.
    #[must_use]
    pub(crate) fn name_of_database(number: u8) -> String {
        format!("db.{number}")
    }

    /// The database whose own bucket has this name.
    #[must_use]
    pub fn database_in(name: &str) -> Option<u8> {
        let number = name.strip_prefix("db.")?.parse().ok()?;
        (DATABASES_WITH_OWN_BUCKET.contains(&number) && name == Self::name_of_database(number)).then_some(number)
    }
}

/// The names of the buckets that Redis clients reach by number.
pub type Databases = BTreeMap<u8, Arc<str>>;

/// All buckets, by id, by name, and by the number of a Redis database.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Catalog {
    by_id: BTreeMap<BucketId, Arc<Bucket>>,
    by_name: BTreeMap<Arc<str>, BucketId>,
    /// Buckets that their first use will create (`cluster/databases.rs`). Lookups find them, but listings don't.
    unused: BTreeMap<BucketId, Arc<Bucket>>,
    databases: Databases,
    events: u16,
}

impl Catalog {
    /// A catalog of these buckets. Of two with the same id or name the later replaces the earlier, so the configuration
    /// refuses such pairs first.
    #[must_use]
    pub fn new(buckets: impl IntoIterator<Item = Bucket>) -> Self {
        let mut catalog = Self::default().with_databases(&[(0, "redis".into()), (1, "strong".into())].into());
        for bucket in buckets {
            if bucket.has_its_name() {
                catalog.by_name.insert(bucket.name.clone(), bucket.id);
            }
            catalog.by_id.insert(bucket.id, Arc::new(bucket));
        }
        catalog
    }

    /// The same catalog with other buckets for these databases.
    #[must_use]
    pub(crate) fn with_databases(mut self, databases: &Databases) -> Self {
        self.databases.extend(databases.clone());
        self
    }

    /// The same catalog with the names of the databases' own buckets.
    #[must_use]
    pub(crate) fn with_own_buckets(mut self) -> Self {
        for number in DATABASES_WITH_OWN_BUCKET {
            let name = || Bucket::name_of_database(number).into();
            self.databases.entry(number).or_insert_with(name);
        }
        self
    }

    /// The same catalog with these buckets, which are not created yet.
    #[must_use]
    pub(crate) fn with_unused(mut self, unused: impl IntoIterator<Item = Bucket>) -> Self {
        for bucket in unused {
            self.by_name.insert(bucket.name.clone(), bucket.id);
            self.unused.insert(bucket.id, Arc::new(bucket));
        }
        self
    }

    /// The same catalog with these keyspace notifications.
    #[must_use]
    pub(crate) fn with_events(self, events: u16) -> Self {
        Self { events, ..self }
    }

    /// Redis's `notify-keyspace-events`, as bits.
    #[must_use]
    pub fn events(&self) -> u16 {
        self.events
    }

    /// A bit for each database that has this bucket.
    #[must_use]
    pub(crate) fn databases_of(&self, bucket: &Bucket) -> u16 {
        let own = self
            .databases
            .iter()
            .filter(|(_, name)| **name == bucket.name && bucket.has_its_name());
        own.fold(0, |bits, (number, _)| {
            bits | 1_u16.checked_shl((*number).into()).unwrap_or(0)
        })
    }

    /// The buckets that their first use will create.
    pub fn unused(&self) -> impl Iterator<Item = &Arc<Bucket>> {
        self.unused.values()
    }

    /// All Redis databases that have a bucket.
    #[must_use]
    pub fn databases(&self) -> &Databases {
        &self.databases
    }

    /// The name of the bucket that `SELECT number` reaches. That bucket may have been dropped.
    #[must_use]
    pub fn database(&self, number: u64) -> Option<&Arc<str>> {
        self.databases.get(&number.try_into().ok()?)
    }

    #[must_use]
    pub fn bucket(&self, id: BucketId) -> Option<&Arc<Bucket>> {
        self.by_id.get(&id).or_else(|| self.unused.get(&id))
    }

    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Arc<Bucket>> {
        self.by_name.get(name).and_then(|id| self.bucket(*id))
    }

    /// The copy or the retired bucket with this [label](Bucket::label), which a dot and its id may follow.
    #[must_use]
    pub fn labelled(&self, label: &str) -> Option<&Arc<Bucket>> {
        let mut unnamed = self.iter().filter(|bucket| !bucket.has_its_name() && !bucket.is_hidden);
        unnamed.find(|bucket| bucket.label() == label || format!("{}.{}", bucket.label(), bucket.id.0) == label)
    }

    /// The tables' bucket, also before its first use; `None` until all members of an old cluster are upgraded.
    #[must_use]
    pub fn tables_bucket(&self) -> Option<&Arc<Bucket>> {
        self.bucket(TABLES_BUCKET_ID)
    }

    /// The name of a bucket or a table in status and metrics; `None` if the bucket is gone.
    #[must_use]
    pub fn label_of(&self, tenant: &Tenant) -> Option<String> {
        Some(self.bucket(tenant.bucket)?.label() + tenant.table.as_deref().unwrap_or_default())
    }

    /// All buckets that were created, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Bucket>> {
        self.by_id.values()
    }
}
