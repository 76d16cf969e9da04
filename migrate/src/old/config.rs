//! What a configuration file of Torc 0.1.0 says of the directory, the members and the buckets. Other settings are the
//! server's concern.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Deserialize;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Api, Bucket, Conflict, Durability, Mode, PipelineOrder, Size, StorageClass, TtlFor};
use torc_core::model::quorum::QuorumSize;
use twox_hash::XxHash3_64;

/// The id of the first entry of `[[buckets]]` if it names none. The others follow.
const FIRST_BUCKET_ID: u32 = 16;
/// The buckets that every cluster had, with the ids from 1 on.
const INITIAL: [(&str, Mode, Conflict); 3] = [
    ("default", Mode::Available, Conflict::Siblings),
    ("redis", Mode::Available, Conflict::Lww),
    ("strong", Mode::Consistent, Conflict::Lww),
];

#[derive(Debug, Deserialize)]
#[serde(default)]
pub struct Config {
    pub dir: PathBuf,
    pub(super) host: String,
    pub(super) base_port: u16,
    pub(super) members: Vec<Member>,
    buckets: Vec<BucketEntry>,
}

/// An entry of `[[members]]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub struct Member {
    pub name: String,
    pub(super) host: String,
    pub(super) base_port: u16,
    pub dc: String,
    pub rack: String,
    pub capacity: u32,
}

/// An entry of `[[buckets]]`.
#[derive(Debug, Deserialize)]
struct BucketEntry {
    name: String,
    id: Option<u32>,
    mode: Option<String>,
    n: Option<u8>,
    r: Option<toml::Value>,
    w: Option<toml::Value>,
    conflict: Option<String>,
    durability: Option<String>,
    storage: Option<String>,
    ttl_seconds: Option<u64>,
    value_bytes_max: Option<u32>,
    siblings_max: Option<u32>,
}

impl Default for Config {
    fn default() -> Self {
        let Member { host, base_port, .. } = Member::default();
        Self {
            dir: "torc-data".into(),
            host,
            base_port,
            members: Vec::new(),
            buckets: Vec::new(),
        }
    }
}

impl Default for Member {
    fn default() -> Self {
        Self {
            name: String::new(),
            host: "127.0.0.1".into(),
            base_port: 7000,
            dc: "dc1".into(),
            rack: "rack1".into(),
            capacity: 1,
        }
    }
}

impl Config {
    /// Reads a file.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        toml::from_str(&text).with_context(|| format!("{} is no configuration of Torc 0.1.0", path.display()))
    }

    /// All buckets, by id. An entry with the name of an initial bucket changes that one.
    pub(super) fn buckets(&self) -> anyhow::Result<Vec<Bucket>> {
        let initial = (1..).zip(INITIAL);
        let mut all = Vec::from_iter(initial.map(|(id, (name, mode, conflict))| usual(id, name, mode, conflict)));
        for (id, entry) in (FIRST_BUCKET_ID..).zip(&self.buckets) {
            let bucket = match all.iter().position(|bucket| *bucket.name == entry.name) {
                Some(at) => all.remove(at),
                None => usual(entry.id.unwrap_or(id), &entry.name, Mode::Available, Conflict::Siblings),
            };
            all.push(entry.laid_over(bucket)?);
        }
        all.sort_by_key(|bucket| bucket.id);
        Ok(all)
    }
}

impl Member {
    /// Its id in the old release.
    pub fn id(&self) -> u32 {
        (XxHash3_64::oneshot(self.name.as_bytes()) >> 32) as u32
    }

    /// `host:base_port`.
    pub fn address(&self) -> String {
        let Self { host, base_port, .. } = self;
        if host.contains(':') {
            format!("[{host}]:{base_port}")
        } else {
            format!("{host}:{base_port}")
        }
    }
}

impl BucketEntry {
    fn laid_over(&self, mut bucket: Bucket) -> anyhow::Result<Bucket> {
        match self.mode.as_deref() {
            Some("consistent") => bucket.mode = Mode::Consistent,
            Some(_) => bucket.mode = Mode::Available,
            None => {}
        }
        match self.conflict.as_deref() {
            Some("lww") => bucket.conflict = Conflict::Lww,
            Some(_) => bucket.conflict = Conflict::Siblings,
            None => {}
        }
        if self.storage.as_deref() == Some("memory") {
            bucket.storage = StorageClass::Memory;
        }
        if bucket.storage == StorageClass::Memory || self.durability.as_deref() == Some("buffered") {
            bucket.durability = Durability::Buffered;
        }
        for (given, quorum) in [(&self.r, &mut bucket.r), (&self.w, &mut bucket.w)] {
            let Some(given) = given else { continue };
            let size = match given {
                toml::Value::Integer(count) => QuorumSize::parse(&count.to_string()),
                other => other.as_str().and_then(QuorumSize::parse),
            };
            *quorum = size.with_context(|| format!("bucket {}: {given} is no quorum", self.name))?;
        }
        Ok(Bucket {
            n: self.n.unwrap_or(bucket.n),
            ttl_seconds: self.ttl_seconds,
            value_bytes_max: self.value_bytes_max.unwrap_or(bucket.value_bytes_max),
            siblings_max: self.siblings_max.unwrap_or(bucket.siblings_max),
            ..bucket
        })
    }
}

/// A bucket with the old release's defaults.
fn usual(id: u32, name: &str, mode: Mode, conflict: Conflict) -> Bucket {
    Bucket {
        api: Api::Keys,
        restore: 0,
        groups: 0,
        pipeline_order: PipelineOrder::Connection,
        splitting: Default::default(),
        fence: Default::default(),
        is_hidden: false,
        standing: Default::default(),
        id: BucketId(id),
        name: name.into(),
        mode,
        n: 3,
        r: QuorumSize::Quorum,
        w: QuorumSize::Quorum,
        conflict,
        durability: Durability::Synced,
        storage: StorageClass::Disk,
        ttl_seconds: None,
        ttl_for: TtlFor::Values,
        strict: false,
        history_seconds: None,
        script_seconds_max: None,
        value_bytes_max: 1 << 20,
        siblings_max: 100,
        size: Size::default(),
        requests_max: 0,
        table_quotas: BTreeMap::new(),
    }
}
