//! `[[buckets]]`: buckets that the cluster is to create, each once. The *initial* buckets are those that every new
//! cluster has anyway; an entry with the name of one changes its settings.

use serde::{Deserialize, Serialize};
use torc_core::base::features;
use torc_core::base::id::BucketId;
use torc_core::base::limits::BUCKETS_MAX;
use torc_core::cluster::{Member, check_etcd};
use torc_core::model::bucket::{Api, Bucket, Conflict, Durability, Eviction, Mode, Size, StorageClass};
use torc_core::model::quorum::QuorumSize;

use super::problem::Problem;
use super::{ByteSize, Config, RedisMode, Storage};

/// The id of the first entry, if it names none.
const FIRST_ID: u32 = 16;
/// The highest id of a bucket that a cluster is founded with. Later buckets are numbered on from the highest id, so a
/// higher one would leave too few.
const FOUNDING_ID_MAX: u32 = 1 << 30;

/// One entry; `listed_fields.rs` says what each field is for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs)]
pub(crate) struct BucketConfig {
    pub name: String,
    pub id: Option<u32>,
    pub mode: Option<String>,
    pub api: Option<String>,
    pub n: Option<u8>,
    pub r: Option<String>,
    pub w: Option<String>,
    pub strict: Option<bool>,
    pub conflict: Option<String>,
    pub durability: Option<String>,
    pub storage: Option<String>,
    pub ttl_seconds: Option<u64>,
    pub value_bytes_max: Option<u32>,
    pub siblings_max: Option<u32>,
    pub bytes_max: Option<ByteSize>,
    pub eviction: Option<String>,
}

impl BucketConfig {
    /// True if the entry asks for the available mode, or names no mode and has a setting that only that mode has.
    pub(super) fn implies_available(&self) -> bool {
        if let Some(mode) = &self.mode {
            return mode == "available";
        }
        self.conflict.is_some()
            || self.r.is_some()
            || self.w.is_some()
            || self.strict == Some(true)
            || self.siblings_max.is_some()
            || self.durability.as_deref() == Some("buffered")
            || self.storage.as_deref() == Some("memory")
    }

    /// The bucket with this entry's settings applied. `layers.rs` has already refused invalid values.
    fn lay_over(&self, mut bucket: Bucket) -> Bucket {
        if self.api.as_deref() == Some("etcd") {
            bucket = Bucket::etcd(bucket.id, &bucket.name);
        }
        match self.mode.as_deref() {
            Some("consistent") => bucket.mode = Mode::Consistent,
            Some(_) => bucket.mode = Mode::Available,
            None => {}
        }
        match self.conflict.as_deref() {
            Some("lww") => bucket.conflict = Conflict::Lww,
            Some("merge") => bucket.conflict = Conflict::Merge,
            Some(_) => bucket.conflict = Conflict::Siblings,
            None => {}
        }
        match self.storage.as_deref() {
            Some("memory") => bucket.storage = StorageClass::Memory,
            Some(_) => bucket.storage = StorageClass::Disk,
            None => {}
        }
        bucket.durability = match (self.durability.as_deref(), bucket.storage) {
            (Some("synced"), _) | (None, StorageClass::Disk) => Durability::Synced,
            (Some(_), _) | (None, StorageClass::Memory) => Durability::Buffered,
        };
        bucket.n = self.n.unwrap_or(bucket.n);
        bucket.r = self.r.as_deref().and_then(QuorumSize::parse).unwrap_or(bucket.r);
        bucket.w = self.w.as_deref().and_then(QuorumSize::parse).unwrap_or(bucket.w);
        bucket.strict = self.strict.unwrap_or(bucket.strict);
        bucket.ttl_seconds = self.ttl_seconds;
        bucket.value_bytes_max = self.value_bytes_max.unwrap_or(bucket.value_bytes_max);
        bucket.siblings_max = self.siblings_max.unwrap_or(bucket.siblings_max);
        bucket.size = Size {
            bytes_max: self.bytes_max.map_or(0, |size| size.0),
            eviction: self.eviction.as_deref().and_then(Eviction::named).unwrap_or_default(),
        };
        match bucket.mode {
            Mode::Available => bucket,
            // A consistent bucket ignores the other settings: it gives more than any of them asks for.
            Mode::Consistent => Bucket {
                api: bucket.api,
                n: bucket.n,
                ttl_seconds: bucket.ttl_seconds,
                value_bytes_max: bucket.value_bytes_max,
                size: bucket.size,
                ..Bucket::consistent(bucket.id, &bucket.name)
            },
        }
    }
}

impl Config {
    /// The buckets of the list. One that is named like an initial bucket has its id and its defaults.
    pub fn listed_buckets(&self) -> Vec<Bucket> {
        self.listed_buckets_under(self.redis)
    }

    /// The forms in which existing buckets agree with the list. Unless `redis` is set, the cluster may have been
    /// founded in either mode, so an initial bucket has two.
    pub fn listed_forms(&self) -> Vec<Bucket> {
        if self.is_redis_set {
            return self.listed_buckets();
        }
        let modes = [RedisMode::Available, RedisMode::Consistent];
        modes.map(|mode| self.listed_buckets_under(mode)).concat()
    }

    fn listed_buckets_under(&self, redis: RedisMode) -> Vec<Bucket> {
        let initial = self.initial_buckets(redis);
        let listed = self.buckets.iter().zip(FIRST_ID..).map(|(entry, id)| {
            let same = initial.iter().find(|bucket| *bucket.name == entry.name).cloned();
            let id = BucketId(entry.id.unwrap_or(id));
            entry.lay_over(same.unwrap_or_else(|| Bucket::available(id, &entry.name, Conflict::Siblings)))
        });
        listed.collect()
    }

    /// The buckets of a cluster that this node founds with these members. The rest of the list is created as soon as it
    /// serves, and all members can read the settings.
    pub fn first_buckets(&self, founders: &[Member]) -> Vec<Bucket> {
        let is_upgraded = |member: &Member| member.features & features::RELEASE_0_6 != 0;
        let are_upgraded = founders.iter().all(is_upgraded);
        let mut buckets = self.all_buckets();
        buckets.retain(|bucket| bucket.id.0 <= FOUNDING_ID_MAX && (are_upgraded || !bucket.strict));
        if are_upgraded {
            buckets.iter_mut().for_each(Bucket::let_split);
        }
        buckets
    }

    fn all_buckets(&self) -> Vec<Bucket> {
        let mut buckets = self.initial_buckets(self.redis);
        buckets.retain(|bucket| self.buckets.iter().all(|entry| entry.name != *bucket.name));
        buckets.extend(self.listed_buckets());
        buckets.sort_by_key(|bucket| bucket.id);
        buckets
    }

    fn initial_buckets(&self, redis: RedisMode) -> Vec<Bucket> {
        let initial = Bucket::initial().into_iter();
        let mut buckets: Vec<Bucket> = initial.map(|bucket| redis.applied_to(bucket)).collect();
        for bucket in &mut buckets {
            if self.storage == Storage::Memory && bucket.mode == Mode::Available {
                bucket.storage = StorageClass::Memory;
                bucket.durability = Durability::Buffered;
            }
        }
        buckets
    }

    pub(super) fn validate_buckets(&self, problems: &mut Vec<Problem>) {
        let all = self.all_buckets();
        if all.len() > BUCKETS_MAX {
            problems.push(Problem::new(
                format!("[[buckets]] and the initial ones are {} buckets", all.len()),
                format!("a cluster can have {BUCKETS_MAX}"),
                "list fewer, and share one by prefixes of keys",
            ));
        }
        for (at, bucket) in all.iter().enumerate() {
            validate_bucket(bucket, problems);
            let earlier = &all[..at];
            if earlier.iter().any(|other| other.name == bucket.name) {
                problems.push(Problem::new(
                    format!("two [[buckets]] are called {}", bucket.name),
                    "a name stands for one bucket",
                    "remove one of them",
                ));
            } else if let Some(other) = earlier.iter().find(|other| other.id == bucket.id) {
                problems.push(Problem::new(
                    format!(
                        "the buckets {} and {} both have the id {}",
                        other.name, bucket.name, bucket.id.0
                    ),
                    "records carry the id, so each would show the other's",
                    "give one of them another `id`",
                ));
            }
        }
    }
}

fn validate_bucket(bucket: &Bucket, problems: &mut Vec<Problem>) {
    let Bucket { name, n, .. } = bucket;
    if Bucket::database_in(name).is_some() {
        problems.push(Problem::new(
            format!("[[buckets]] has {name}"),
            "the bucket of a Redis database is created by its first use",
            format!("remove the entry, and change its settings with `torc bucket set {name}`"),
        ));
    } else if !Bucket::is_name(name) {
        problems.push(Problem::new(
            format!("{name:?} is no bucket name"),
            "it stands in paths",
            "use 1 to 64 of a-z, 0-9, _ and -",
        ));
    }
    if bucket.api == Api::Etcd && Bucket::initial().iter().any(|initial| initial.name == *name) {
        problems.push(Problem::new(
            format!("bucket {name} has `api = \"etcd\"`"),
            "every cluster has that bucket for its other clients",
            "choose another name",
        ));
    } else if bucket.api == Api::Etcd && check_etcd(bucket).is_err() {
        problems.push(Problem::new(
            format!("bucket {name} has `api = \"etcd\"`, and a setting that does not go with it"),
            "such a bucket is consistent, and its keys end only by a deletion or with their lease",
            "leave out `mode`, `ttl_seconds` and `eviction`",
        ));
    }
    if (bucket.storage, bucket.durability) == (StorageClass::Memory, Durability::Synced) {
        problems.push(Problem::new(
            format!("bucket {name} is `synced` in `memory`"),
            "nothing of such a bucket is on disk",
            "leave `durability` out, or write `storage = \"disk\"`",
        ));
    }
    if bucket.mode == Mode::Available && bucket.size.eviction != Eviction::Never {
        problems.push(Problem::new(
            format!("bucket {name} is available, and has `eviction`"),
            "replicas must agree on what they evict",
            "write `mode = \"consistent\"`, or use `ttl_seconds`",
        ));
    }
    for (field, quorum) in [("r", bucket.r), ("w", bucket.w)] {
        if matches!(quorum, QuorumSize::Count(count) if count > *n) {
            problems.push(Problem::new(
                format!("`{field}` of bucket {name} is {}", quorum.as_text()),
                format!("there are only n = {n} copies"),
                format!("use 1 to {n}, or a name such as quorum"),
            ));
        }
    }
}
