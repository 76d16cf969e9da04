//! A node's configuration: `torc.toml`, the environment and flags, read into one struct and validated as a whole.

mod alone;
mod backup;
mod buckets;
mod cluster;
mod directory;
pub mod duration;
mod dynamodb;
mod etcd;
mod field;
mod fields;
pub mod flags;
pub mod home;
mod layers;
mod listed_fields;
mod members;
mod memcached;
pub mod memory;
mod migration;
mod problem;
mod redis;
mod scaling;
mod section_fields;
mod security;
mod size;
mod validate;
mod variables;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use serde::{Deserialize, Serialize};
use torc_core::base::limits::{RUNNING_MAX_DEFAULT, WAITING_MS_MAX_DEFAULT};
use torc_core::cluster::Cluster;
pub use torc_core::cluster::handshake::split_address;
use torc_core::model::seal::Seals;
use torc_core::site::admission::AdmissionLimits;

use crate::files::secrets;
pub use alone::PEERS_FILE;
pub use backup::{BackupConfig, CredentialSource};
use buckets::BucketConfig;
pub use cluster::peer_address;
pub(crate) use directory::read_only_path;
pub use directory::why_not_opened;
use dynamodb::DynamoDbConfig;
pub use etcd::{EtcdConfig, EtcdPort};
pub use layers::{Layers, list};
use members::MemberConfig;
use memcached::MemcachedConfig;
pub use migration::{migration_command, needs_migration};
pub use problem::{Problem, Problems};
pub use redis::{FlushScope, RedisMode};
pub use scaling::{Executor, ScalingConfig};
pub use security::{ADMIN_SOCKET, Allow, TlsConfig, given};
pub use size::ByteSize;
pub use variables::ignored_variables;

/// The peer port's offset from the base port.
pub const PEER_PORT: u16 = 1;
/// The HTTP port's offset from the base port.
pub const HTTP_PORT: u16 = 2;
/// The Redis port's offset from the base port.
pub const RESP_PORT: u16 = 3;
/// The DynamoDB port's offset from the base port.
pub const DYNAMODB_PORT: u16 = 4;
/// The memcached port's offset from the base port.
pub const MEMCACHED_PORT: u16 = 5;
/// The offset at which `torc dev` puts etcd's port. `etcd.ports` may name any port.
pub const ETCD_PORT: u16 = 6;

/// The configuration of one node; `fields.rs` says what each field is for.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[allow(missing_docs)]
pub struct Config {
    pub cluster: String,
    pub name: String,
    pub dir: PathBuf,
    pub host: String,
    pub advertise: String,
    pub client_advertise: String,
    pub base_port: u16,
    pub http_hosts: Vec<String>,
    pub join: Vec<String>,
    pub dc: String,
    pub rack: String,
    /// Empty: the node's own name.
    pub machine: String,
    pub capacity: u32,
    /// 0 leaves it to [`Self::shards`].
    pub shards: u16,
    pub memory_max: ByteSize,
    pub sync_interval_ms: u64,
    pub free_space_min: ByteSize,
    pub partitions: u32,
    pub storage: Storage,
    pub redis: RedisMode,
    /// True if the operator has set `redis`, even to its default.
    #[serde(skip)]
    is_redis_set: bool,
    pub redis_cluster: bool,
    /// With `redis_cluster`, each leader of a split database 0 is announced as a primary.
    pub redis_cluster_leaders: bool,
    /// With `redis_cluster`, a node that is about to close its ports answers go-redis with MOVED.
    pub redis_cluster_redirects: bool,
    /// With `redis_cluster`, READONLY takes effect.
    pub redis_cluster_stale_reads: bool,
    pub redis_flushall: FlushScope,
    sentinel_names: Vec<String>,
    pub secret: String,
    pub secret_other: String,
    pub log: LogTarget,
    pub log_level: String,
    pub slow_ms: u64,
    pub feed_seconds: u64,
    pub group_bytes_max: ByteSize,
    pub console: bool,
    pub upgrade_hold: bool,
    pub allow_faults: bool,
    pub insecure: bool,
    pub token_file: PathBuf,
    pub password_file: PathBuf,
    pub admin_socket: PathBuf,
    pub allow: Vec<Allow>,
    pub tls: TlsConfig,
    pub backup: BackupConfig,
    pub dynamodb: DynamoDbConfig,
    pub memcached: MemcachedConfig,
    pub etcd: EtcdConfig,
    pub clock: ClockConfig,
    pub limits: LimitsConfig,
    pub scaling: ScalingConfig,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    members: Vec<MemberConfig>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    buckets: Vec<BucketConfig>,
}

/// Where the first buckets of a new cluster keep their records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Storage {
    /// On disk.
    Disk,
    /// In memory alone.
    Memory,
}

/// Where the log goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogTarget {
    Stderr,
    /// JSON lines in the file `log` of the data directory.
    File,
}

/// `[clock]`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[allow(missing_docs)]
pub struct ClockConfig {
    pub offset_ms: i64,
}

/// `[limits]`: the bounds on client connections, requests and queues to peers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[allow(missing_docs)]
pub struct LimitsConfig {
    pub connections_max: usize,
    pub output_bytes_max: ByteSize,
    pub in_flight_bytes_max: ByteSize,
    pub idle_seconds_max: u64,
    /// True if the operator has set `idle_seconds_max`, even to its default.
    #[serde(skip)]
    pub is_idle_time_set: bool,
    pub transfer_seconds_max: u64,
    pub running_max: usize,
    pub waiting_ms_max: u64,
    pub peer_queue_bytes_max: ByteSize,
}

impl LimitsConfig {
    /// After how many idle seconds a connection of the Redis or the memcached port is closed; 0 for never. Their
    /// clients count on a connection staying open, and some lose a write without notice if it has not.
    #[must_use]
    pub fn redis_idle_seconds_max(&self) -> u64 {
        if self.is_idle_time_set {
            self.idle_seconds_max
        } else {
            0
        }
    }
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            connections_max: 10_000,
            output_bytes_max: ByteSize(0),
            in_flight_bytes_max: ByteSize(256 << 20),
            idle_seconds_max: 3_600,
            is_idle_time_set: false,
            transfer_seconds_max: 60,
            running_max: RUNNING_MAX_DEFAULT,
            waiting_ms_max: WAITING_MS_MAX_DEFAULT,
            peer_queue_bytes_max: ByteSize(64 << 20),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: "torc".into(),
            name: "n1".into(),
            dir: "torc-data".into(),
            host: "127.0.0.1".into(),
            advertise: String::new(),
            client_advertise: String::new(),
            base_port: 7000,
            http_hosts: Vec::new(),
            join: Vec::new(),
            dc: "dc1".into(),
            rack: "rack1".into(),
            machine: String::new(),
            capacity: 1,
            shards: 0,
            memory_max: ByteSize(1 << 30),
            sync_interval_ms: 100,
            free_space_min: ByteSize(256 << 20),
            partitions: torc_core::base::limits::PARTITIONS_DEFAULT,
            storage: Storage::Disk,
            redis: RedisMode::Consistent,
            is_redis_set: false,
            redis_cluster: false,
            redis_cluster_leaders: false,
            redis_cluster_redirects: false,
            redis_cluster_stale_reads: false,
            redis_flushall: FlushScope::Bucket,
            sentinel_names: Vec::new(),
            secret: String::new(),
            secret_other: String::new(),
            log: LogTarget::Stderr,
            log_level: "info".into(),
            slow_ms: 1_000,
            feed_seconds: 86_400,
            group_bytes_max: ByteSize(torc_core::base::limits::GROUP_BYTES_MAX),
            console: true,
            upgrade_hold: false,
            allow_faults: false,
            insecure: false,
            token_file: PathBuf::new(),
            password_file: PathBuf::new(),
            admin_socket: PathBuf::new(),
            allow: Vec::new(),
            tls: TlsConfig::default(),
            backup: BackupConfig::default(),
            dynamodb: DynamoDbConfig::default(),
            memcached: MemcachedConfig::default(),
            etcd: EtcdConfig::default(),
            clock: ClockConfig::default(),
            limits: LimitsConfig::default(),
            scaling: ScalingConfig::default(),
            members: Vec::new(),
            buckets: Vec::new(),
        }
    }
}

/// The default number of shards, the threads that serve clients. Half of the processors are left to the store's threads
/// and the kernel. More than eight shards would wait for the first one, which runs the node's state machine.
pub fn shards_for(processors: usize) -> u16 {
    (processors / 2).clamp(1, 8) as u16
}

impl Config {
    /// The threads for clients and the core.
    #[must_use]
    pub fn shards(&self) -> u16 {
        // Asked once: an operator may change the process's quota while it runs.
        static PROCESSORS: LazyLock<usize> = LazyLock::new(|| available_parallelism().map_or(1, usize::from));
        match self.shards {
            0 => shards_for(*PROCESSORS),
            shards => shards,
        }
    }

    /// How many client requests run at a time, and how long others may wait.
    #[must_use]
    pub fn admission(&self) -> AdmissionLimits {
        AdmissionLimits {
            running_max: self.limits.running_max,
            waiting_ms_max: self.limits.waiting_ms_max,
        }
    }

    /// The keys that sign the contexts (version vectors) and cursors given to clients, so that forged ones are noticed.
    #[must_use]
    pub fn seals(&self) -> Seals {
        Seals::new(&self.secret, &self.secret_other)
    }

    /// Like [`Self::seals`], in a cluster that may have drawn a secret of its own. That one counts unless `secret` is
    /// set.
    #[must_use]
    pub fn seals_in(&self, cluster: &Cluster) -> Seals {
        match cluster.access().and_then(|access| access.secret()) {
            Some(drawn) if self.secret.is_empty() => {
                Seals::new(&String::from_utf8_lossy(drawn.expose()), &self.secret_other)
            }
            Some(_) | None => self.seals(),
        }
    }

    /// Makes a configuration of the layers.
    ///
    /// # Errors
    /// Every problem at once.
    pub fn from_layers(layers: Layers) -> Result<Self, Problems> {
        let Layers {
            table,
            origins,
            mut problems,
        } = layers;
        let mut config: Self = match table.try_into() {
            Ok(config) => config,
            Err(error) => {
                // The layers hold legal values only, so this names a field of which `fields.rs` and the struct
                // disagree.
                problems.push(Problem::new(
                    "the configuration",
                    error.to_string(),
                    "see docs/reference/configuration.md",
                ));
                return Err(Problems(problems));
            }
        };
        config.resolve_dir(&mut problems);
        config.resolve_security_files(&mut problems);
        config.adopt_members(&origins, &mut problems);
        config.resolve_dynamodb(&origins);
        config.resolve_redis(&origins);
        config.limits.is_idle_time_set = origins.contains_key("limits.idle_seconds_max");
        config.backup.resolve(&mut problems);
        config.validate(&mut problems);
        if problems.is_empty() {
            Ok(config)
        } else {
            Err(Problems(problems))
        }
    }

    /// Reads the file (if one is named) and the environment, and lays `flags` over them.
    ///
    /// # Errors
    /// Every problem at once.
    pub fn load(file: Option<&std::path::Path>, flags: impl FnOnce(&mut Layers)) -> Result<Self, Problems> {
        let mut layers = Layers::default();
        if let Some(path) = file {
            let shown = path.display().to_string();
            match read_file(path) {
                Ok(text) => layers.file(&shown, &text),
                Err(error) => {
                    layers.problems.push(Problem::new(
                        shown,
                        format!("{error:#}"),
                        "name a file that can be read",
                    ));
                }
            }
        }
        let variables: BTreeMap<String, String> = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value)))
            .filter(|(name, _)| name.starts_with("TORC_"))
            .filter_map(|(name, value)| match value.into_string() {
                Ok(text) => Some((name, text)),
                Err(_) => {
                    let problem = Problem::new(name, "its value is not UTF-8", "set it anew");
                    layers.problems.push(problem);
                    None
                }
            })
            .collect();
        layers.environment(&variables);
        flags(&mut layers);
        let sized = if layers.origins.contains_key("memory_max") {
            None
        } else {
            memory::default_max()
        };
        let mut config = Self::from_layers(layers)?;
        config.memory_max = sized.unwrap_or(config.memory_max);
        Ok(config)
    }

    /// `host:port` of one of this node's ports.
    pub fn address(&self, port: u16) -> String {
        join_host(&self.host, self.base_port + port)
    }
}

/// The text of a configuration file, in UTF-8 or UTF-16, and of bounded length.
///
/// # Errors
/// Why it can't be read. The caller names the file.
pub fn read_file(path: &std::path::Path) -> anyhow::Result<String> {
    Ok(String::from_utf8_lossy(secrets::read_text(path)?.expose()).into_owned())
}

/// `host:port`, with brackets around an IPv6 address.
pub fn join_host(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}
