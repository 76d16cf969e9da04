//! The flags of `torc serve`, which override the file and the environment. `torc setup` takes them too.

use std::path::PathBuf;

use clap::Args;

use crate::config::{Layers, RedisMode, home, list};

/// When the data directory is set aside, so that its replicas are rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Rebuild {
    /// If it can't be opened for damage.
    Damaged,
    /// Whatever it holds, unless its replicas are being rebuilt already.
    Always,
    /// For a cluster of one node: keep what can be read of damaged tables, and lose the rest.
    Salvage,
}

/// Run one node
#[derive(Clone, Debug, Default, Args)]
pub struct ServeArgs {
    /// The configuration file
    #[arg(long, value_name = "FILE", env = "TORC_CONFIG", value_parser = home::parser())]
    pub config: Option<PathBuf>,

    /// Report every problem of the configuration and of the data directory, and change nothing: a node may run on it
    #[arg(long)]
    pub check: bool,

    /// This node's name, for ever
    #[arg(long)]
    name: Option<String>,

    /// The data directory
    #[arg(long)]
    pub dir: Option<PathBuf>,

    /// The address to bind
    #[arg(long)]
    host: Option<String>,

    /// The address under which the other nodes find this one [default: --host and --base-port]
    #[arg(long, value_name = "HOST[:BASE_PORT]")]
    advertise: Option<String>,

    /// Peers are served on P+1, HTTP on P+2, the Redis protocol on P+3, DynamoDB's on P+4
    #[arg(long, value_name = "P")]
    base_port: Option<u16>,

    /// Peer ports (base port + 1) of any members. Without it, a node with an empty directory founds a cluster. Nodes
    /// that all have the same list of one another found one together
    #[arg(long, value_name = "HOST:PORT,...")]
    join: Option<String>,

    /// The data centre
    #[arg(long)]
    dc: Option<String>,

    /// The rack
    #[arg(long)]
    rack: Option<String>,

    /// The machine that this node shares with others; replicas are spread over machines [default: the node's name]
    #[arg(long)]
    machine: Option<String>,

    /// This node's share of the data, relative to the others
    #[arg(long)]
    capacity: Option<u32>,

    /// What Redis database 0 is in a cluster that this node founds [default: consistent]
    #[arg(long, value_enum, value_name = "MODE")]
    redis: Option<RedisMode>,

    /// Ports that serve etcd's API, each for a bucket, such as 2379=k8s
    #[arg(long, value_name = "PORT=BUCKET,...")]
    etcd_ports: Option<String>,

    /// The authorities, as PEM, whose client certificates those ports take
    #[arg(long, value_name = "FILE")]
    etcd_client_ca_file: Option<PathBuf>,

    /// If the data are damaged so that they can't be opened: set them aside in DIR and fetch this node's replicas from
    /// the other nodes. `always`: even if they can be opened. `salvage`: a single node keeps what it can read of
    /// damaged tables
    #[arg(long, value_enum, value_name = "WHEN", num_args = 0..=1, default_missing_value = "damaged")]
    pub rebuild: Option<Rebuild>,

    /// Serve POST /v1/faults: for tests only
    #[arg(long)]
    allow_faults: bool,

    /// The cluster's token, the same at all nodes: secures this node and its links (`torc token new FILE`)
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// Passwords of the user `default`, one a line: secures this node. Without a token it stays alone
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// Exceptions of a secured node: plain_clients, public_metrics, anonymous, plain_peers
    #[arg(long, value_name = "EXCEPTION,...")]
    allow: Option<String>,

    /// Allow binding to an address that others can reach, although the node is not secured
    #[arg(long)]
    insecure: bool,

    /// End when standard input ends, which is when the process that started this one is gone
    #[arg(long, hide = true)]
    pub exit_with_parent: bool,
}

impl ServeArgs {
    /// Lays these flags over the file and the environment.
    pub fn lay_over(&self, layers: &mut Layers) {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let texts = [
            ("name", self.name.clone()),
            ("dir", path(&self.dir)),
            ("token_file", path(&self.token_file)),
            ("password_file", path(&self.password_file)),
            ("etcd.client_ca_file", path(&self.etcd_client_ca_file)),
            ("host", self.host.clone()),
            ("advertise", self.advertise.clone()),
            ("dc", self.dc.clone()),
            ("rack", self.rack.clone()),
            ("machine", self.machine.clone()),
            ("redis", self.redis.map(|mode| mode.name().to_owned())),
        ];
        for (field, text) in texts {
            if let Some(text) = text {
                layers.flag(field, text);
            }
        }
        for (field, items) in [
            ("join", &self.join),
            ("allow", &self.allow),
            ("etcd.ports", &self.etcd_ports),
        ] {
            if let Some(items) = items {
                layers.flag(field, list(items));
            }
        }
        if let Some(port) = self.base_port {
            layers.flag("base_port", i64::from(port));
        }
        if let Some(capacity) = self.capacity {
            layers.flag("capacity", i64::from(capacity));
        }
        for (field, is_set) in [("allow_faults", self.allow_faults), ("insecure", self.insecure)] {
            if is_set {
                layers.flag(field, true);
            }
        }
    }
}
