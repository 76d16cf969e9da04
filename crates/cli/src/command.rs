//! The commands that talk to a running cluster, and the dispatcher that opens a session and runs one of them.

use std::process::ExitCode;

use clap::Subcommand;

use crate::bucket::{self, BucketCommand};
use crate::client::address;
use crate::client::failover::Nodes;
use crate::cluster::{self, ClusterCommand};
use crate::export_import::{export, import};
use crate::keys::{delete, get, inspect, list, lock, put, watch};
use crate::node::{background, status};
use crate::security::{tls, user};
use crate::session::global_args::GlobalArgs;
use crate::session::{Session, namesakes};
use crate::{backup, console, load};

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Print the value of a key: a string, hash, list, set, sorted set or stream
    Get(get::GetArgs),
    /// Write a value
    Put(put::PutArgs),
    /// Delete a key
    Delete(delete::DeleteArgs),
    /// List the keys of a bucket, or the sort keys of one key
    List(list::ListArgs),
    /// Print the changes of a consistent bucket as they happen
    Watch(watch::WatchArgs),
    /// Show, create, change and drop buckets
    #[command(subcommand)]
    Bucket(bucket::BucketCommand),
    /// Show the cluster, and change its members
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Show the busiest buckets, users, clients and keys of the cluster
    Top,
    /// Create users, and change their keys and grants
    #[command(subcommand)]
    User(user::UserCommand),
    /// Print or rotate the CA by which clients trust the nodes
    #[command(subcommand)]
    Tls(tls::TlsCommand),
    /// Show the state of one node
    Status(status::StatusArgs),
    /// Serve the web console on this machine, with your profile's key
    Console(console::ConsoleArgs),
    /// Show or change how a node's background work goes
    Admin(background::AdminArgs),
    /// Show what each replica holds for a key, or what is inside a context
    Inspect(inspect::InspectArgs),
    /// Make, list and verify backups
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Bring buckets and tables back from a backup
    Restore(backup::restore::RestoreArgs),
    /// Write the records of a bucket or a table, or of all, as JSON lines
    Export(export::ExportArgs),
    /// Merge exported records into a bucket or a table
    Import(import::ImportArgs),
    /// Load your own CSV, TSV or JSON lines, an RDB file, or a running Redis, etcd or Torc
    Load(load::LoadArgs),
    /// Take, renew and release locks
    #[command(subcommand)]
    Lock(lock::LockCommand),
}

pub fn run(command: Command, global: &GlobalArgs) -> anyhow::Result<ExitCode> {
    let profile = match global.profile() {
        Ok(profile) => profile,
        Err(failure) => return Ok(failure.report(global.json)),
    };
    let nodes = Nodes::new(global.endpoints(&profile), &profile.credentials, global.json)?;
    let mut session = Session::new(nodes, global.json);
    session.search = global.search(&profile);
    let bucket = bucket_of(&command);
    let result = match command {
        Command::Get(args) => get::run(&args, &mut session),
        Command::Put(args) => put::run(args, &mut session),
        Command::Delete(args) => delete::run(&args, &mut session),
        Command::List(args) => list::run(&args, &mut session),
        Command::Bucket(command) => bucket::run(&command, &mut session),
        Command::Cluster(command) => cluster::run(&command, &mut session),
        Command::Top => crate::top::run(&mut session),
        Command::User(command) => user::run(&command, &mut session),
        Command::Tls(command) => tls::run(&command, &mut session),
        Command::Status(args) => status::run(&args, &mut session),
        Command::Console(args) => console::run(&args, &mut session),
        Command::Admin(args) => background::run(&args, &mut session),
        Command::Inspect(args) => inspect::run(&args, &mut session),
        Command::Watch(args) => watch::run(&args, &mut session),
        Command::Backup(command) => backup::run(command, &mut session),
        Command::Restore(args) => backup::restore::run(args, &mut session),
        Command::Export(args) => export::run(&args, &mut session),
        Command::Import(args) => import::run(&args, &mut session),
        Command::Load(args) => load::run(&args, &mut session),
        Command::Lock(command) => lock::run(&command, &mut session),
    };
    Ok(match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure)
            if failure.error["error"] == "unreachable"
                && session.search.is_some()
                && address::is_unused(session.nodes.endpoint()) =>
        {
            (failure.with_advice("`torc dev` starts a cluster on this machine")).report(global.json)
        }
        Err(failure) => namesakes::explain(failure, bucket.as_deref(), &mut session).report(global.json),
    })
}

/// The bucket or table that a command names.
pub fn bucket_of(command: &Command) -> Option<String> {
    match command {
        Command::Get(args) => Some(args.bucket.clone()),
        Command::Put(args) => Some(args.bucket.clone()),
        Command::Delete(args) => Some(args.bucket.clone()),
        Command::List(args) => Some(args.bucket.clone()),
        Command::Watch(args) => Some(args.bucket.clone()),
        Command::Inspect(args) => args.bucket.clone(),
        Command::Export(args) => args.bucket.clone(),
        Command::Import(args) => args.bucket.clone(),
        Command::Load(args) => {
            let (bucket, _) = args.bucket_and_path();
            bucket
        }
        Command::Lock(command) => Some(command.bucket().to_owned()),
        Command::Bucket(BucketCommand::Show { name } | BucketCommand::Drop { name, .. }) => Some(name.clone()),
        Command::Bucket(BucketCommand::Set(settings)) => Some(settings.name.clone()),
        Command::Cluster(ClusterCommand::SetDatabase { bucket, .. }) => Some(bucket.clone()),
        _ => None,
    }
}
