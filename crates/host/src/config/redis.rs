//! The settings of the Redis port: what database 0 is in a new cluster, what FLUSHALL empties, and what Sentinel and
//! Cluster clients are told.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use torc_core::base::limits::VALUE_BYTES_MAX_MAX;
use torc_core::model::bucket::{Bucket, Catalog, Mode};

use super::layers::{Origin, is_plain_name};
use super::{Config, Storage};

/// The name that most examples of Sentinel use.
const USUAL_SENTINEL_NAME: &str = "mymaster";

/// The setting `redis`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum RedisMode {
    /// Database 0 is an available bucket with strings and hashes, in which the last writer wins
    Available,
    /// All sixteen databases are consistent, and take values of 8 MiB: for programs that were written for Redis
    Consistent,
}

/// The setting `redis_flushall`: what FLUSHALL empties.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FlushScope {
    /// The connection's bucket, and only while the other databases are empty.
    Bucket,
    /// That, and the buckets of all databases.
    All,
}

impl RedisMode {
    /// Its spelling in a configuration file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Available => "available",
            Self::Consistent => "consistent",
        }
    }

    /// Applies the mode to one of the buckets that every new cluster has: `Consistent` makes those of databases 0 and 1
    /// consistent, with the largest limit on values.
    pub(super) fn applied_to(self, bucket: Bucket) -> Bucket {
        match (self, &*bucket.name) {
            // These two buckets are Redis's databases 0 and 1.
            (Self::Consistent, "redis" | "strong") => Bucket {
                value_bytes_max: VALUE_BYTES_MAX_MAX,
                ..Bucket::consistent(bucket.id, &bucket.name)
            },
            _ => bucket,
        }
    }
}

impl Config {
    /// Unless `redis` is set, a setting that only an available database 0 can have makes it available.
    pub(super) fn resolve_redis(&mut self, origins: &BTreeMap<String, Origin>) {
        self.is_redis_set = origins.contains_key("redis");
        let entry = self.buckets.iter().find(|entry| entry.name == "redis");
        let is_implied = self.storage == Storage::Memory || entry.is_some_and(|entry| entry.implies_available());
        if is_implied && !self.is_redis_set {
            self.redis = RedisMode::Available;
        }
    }

    /// The names under which the node answers as a Sentinel.
    pub fn sentinel_names(&self) -> Vec<String> {
        let mut names = self.sentinel_names.clone();
        if names.is_empty() {
            names.push(USUAL_SENTINEL_NAME.to_owned());
            // The cluster's name is used only if it is a plain word, since spaces separate the fields of Sentinel's
            // message `+switch-master`.
            names.extend(is_plain_name(&self.cluster).then(|| self.cluster.clone()));
        }
        names.dedup();
        names
    }

    /// For a node whose operator has asked for a consistent database 0, in a cluster that has none.
    pub fn redis_warning(&self, catalog: &Catalog) -> Option<String> {
        let bucket = catalog.named(catalog.database(0)?)?;
        (self.is_redis_set && self.redis == RedisMode::Consistent && bucket.mode == Mode::Available).then(|| {
            format!(
                "`redis = \"consistent\"` is ignored: it counts when a cluster is founded, and here database 0 is the \
                 available bucket '{0}'; to change that, run `torc bucket convert {0} --mode consistent`",
                bucket.name
            )
        })
    }
}
