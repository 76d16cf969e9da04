//! `torc dev`: a whole local cluster, one process per node, supervised until Ctrl-C.

mod by_hand;
mod cluster_file;
mod control;
mod data_centres;
mod databases;
mod etcd;
mod lab;
mod plan;
mod process;
mod program;
mod ready;
mod scale;
mod secure;
mod supervisor;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use torc_host::config::{RedisMode, home};
use torc_host::data_dir::{owners, privacy};

use crate::client::address::BASE_PORT;
use plan::ClusterPlan;
use supervisor::Supervisor;

/// How long a node may take to stop before it is killed.
const STOP_TIME_MAX: Duration = Duration::from_secs(20);

/// Run a whole local cluster: one process per node, supervised; Ctrl-C stops it all
#[derive(Debug, Args)]
pub struct DevArgs {
    /// How many nodes a new cluster has [default: 3 for each data centre]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=i64::from(plan::NODES_MAX)))]
    pub nodes: Option<u16>,

    /// How many data centres a new cluster has; its nodes take turns, so n1 is in dc1 and n2 in dc2 [default: 1]
    #[arg(long, value_name = "N", conflicts_with_all = ["add", "scale"],
        value_parser = clap::value_parser!(u16).range(1..=i64::from(data_centres::COUNT_MAX)))]
    pub dcs: Option<u16>,

    /// Where the nodes keep their data; kept at the end and found again [default: a temporary directory, removed at the
    /// end]
    #[arg(long, value_parser = home::parser())]
    pub dir: Option<PathBuf>,

    /// Node i gets the base port P + 10·i
    #[arg(long, value_name = "P", default_value_t = BASE_PORT)]
    pub base_port: u16,

    /// A new cluster keeps the buckets `default` and `redis` in memory; `strong` is always on disk
    #[arg(long)]
    pub memory: bool,

    /// What Redis database 0 is in a new cluster [default: consistent; with --memory, available]
    #[arg(long, value_enum, value_name = "MODE", conflicts_with = "add")]
    pub redis: Option<RedisMode>,

    /// Create the bucket `etcd`, and serve etcd's API for it at each node's base port + 6
    #[arg(long, conflicts_with = "add")]
    pub etcd: bool,

    /// Other buckets for Redis databases
    #[arg(long, value_name = "NUMBER=BUCKET,...", value_delimiter = ',', value_parser = databases::parse,
        conflicts_with = "add")]
    pub database: Vec<databases::Database>,

    /// Give a new cluster a token, TLS and the admin `dev`; its key and a profile are kept in the directory
    #[arg(long, conflicts_with_all = ["add", "insecure"])]
    pub secure: bool,

    /// The address to bind: 0.0.0.0 is for ports that a container publishes, and needs --secure or --insecure
    #[arg(long, value_parser = [plan::LOOPBACK, plan::EVERYWHERE], default_value = plan::LOOPBACK,
        conflicts_with = "add")]
    pub host: String,

    /// Allow --host 0.0.0.0 without --secure: whoever reaches the ports may do everything
    #[arg(long, conflicts_with = "add")]
    pub insecure: bool,

    /// Serve `POST /v1/faults` on every node
    #[arg(long)]
    pub allow_faults: bool,

    /// Serve a console in which you can kill, pause, cut off and wipe nodes, at port P + 9; implies --allow-faults
    #[arg(long, conflicts_with = "add")]
    pub lab: bool,

    /// Bring a node that died back after a second
    #[arg(long)]
    pub restart: bool,

    /// Join one more node to the running cluster of this --dir or --base-port; with --nodes, as many as it takes to
    /// have that many
    #[arg(long)]
    pub add: bool,

    /// Let the cluster grow under load and shrink again, within this range of nodes
    #[arg(long, value_name = "MIN..MAX", conflicts_with = "add")]
    pub scale: Option<scale::Scale>,
}

/// Runs the cluster until it is told to stop.
///
/// # Errors
/// What kept it from starting; nothing is left running.
pub fn run(args: &DevArgs, as_json: bool) -> anyhow::Result<ExitCode> {
    privacy::create_private_files();
    if let Some(warning) = args
        .dir
        .as_deref()
        .and_then(|dir| owners::create_files_as_owner(dir, None))
    {
        eprintln!("torc dev: {warning}");
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if args.add {
        return runtime.block_on(control::add(args, as_json));
    }
    let plan = ClusterPlan::make(args)?;
    runtime.block_on(Supervisor::new(plan, args.restart).run(args, as_json))
}
