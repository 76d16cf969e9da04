//! `torc load` of data from Redis or Valkey: its files, or the snapshots and the writes of running servers. All go to
//! a node's Redis port, and only into consistent buckets, since only those have all of Redis's types.

mod aof;
mod claims;
mod compression;
mod connection;
mod derivation;
mod doubts;
mod files;
mod follow;
mod libraries;
mod open_results;
mod rehearsal;
mod replay;
mod report;
mod servers;
mod snapshot;
mod source;
mod spool;
mod target;
mod topology;
mod translation;

use clap::Args;

use super::tls::{self, TlsArgs};
use super::{LoadArgs, before_anything};
use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::progress::ProgressMeter;
use claims::Claims;
pub(super) use files::{Saved, manifest_at};
use follow::Shard;
use rehearsal::{KEPT_BYTES_MAX, Rehearsal};
use replay::Replay;
use report::Report;
use servers::Servers;
use source::Replica;
use target::Target;

const INCOMPLETE: &str = "the copy is incomplete; begin again with empty buckets (FLUSHDB deletes all keys of one)";

/// The options for data from Redis.
#[derive(Debug, Args)]
pub struct RedisArgs {
    /// Copy a running server, or all primaries of its cluster: `redis://[USER:PASSWORD@]HOST[:PORT]`, or `rediss://`
    /// for TLS. REDISCLI_AUTH may hold the password. `etcd://` and `etcds://` name an etcd, and ETCDCTL_PASSWORD may
    /// hold its password
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    /// Copy only the server of --from, and not the other primaries of its cluster
    #[arg(long, requires = "from")]
    one_shard: bool,
    #[command(flatten)]
    pub tls: TlsArgs,
    /// After the copy, apply the server's writes until Ctrl-C
    #[arg(long, requires = "from", conflicts_with = "check")]
    follow: bool,
    /// Leave out a write of Redis that Torc can't apply, instead of stopping
    #[arg(long)]
    keep_going: bool,
    /// Load only this database of Redis
    #[arg(long, value_name = "NUMBER")]
    database: Option<u64>,
    /// Torc's Redis port [default: the port after that of --addr]
    #[arg(long, value_name = "HOST:PORT")]
    redis_addr: Option<String>,
}

impl RedisArgs {
    pub fn is_given(&self) -> bool {
        self.database.is_some() || self.redis_addr.is_some() || self.keep_going
    }

    /// True if some option is given that only a running Redis has a use for.
    pub fn needs_server(&self) -> bool {
        self.one_shard || self.follow
    }

    fn wants(&self, database: u64) -> bool {
        self.database.is_none_or(|only| only == database)
    }
}

/// Reads all files once, so that a damaged one writes nothing, and then loads them.
pub(super) fn load_saved(
    saved: &Saved,
    args: &LoadArgs,
    bucket: Option<String>,
    session: &mut Session,
) -> Result<(), Failure> {
    let contents = saved.check(&args.redis).map_err(before_anything)?;
    let mut target = Target::new(&args.redis, bucket, session)?;
    target.check(contents.databases.clone()).map_err(before_anything)?;
    target.follows = matches!(saved, Saved::AppendOnly(_)) || contents.has_writes;
    if target.follows {
        target.check_empty(&contents.databases).map_err(before_anything)?;
    }
    target.rehearsal = args.check.then(|| Rehearsal::new(target.follows));
    let mut report = Report::new(session);
    let loaded = saved.load(contents.keys, &mut target, &mut report);
    let advice = if target.follows {
        INCOMPLETE
    } else {
        "it does no harm to load the file again"
    };
    conclude(loaded, advice, &mut target, report, session)
}

pub(super) fn load_from_server(args: &LoadArgs, bucket: Option<String>, session: &mut Session) -> Result<(), Failure> {
    let mut servers = Servers::open(&args.redis).map_err(before_anything)?;
    let mut target = Target::new(&args.redis, bucket, session)?;
    let mut counts = servers.key_counts().map_err(before_anything)?;
    counts.retain(|database, _| args.redis.wants(*database));
    target.database_count = servers.all[0].database_count().map_err(before_anything)?;
    target
        .check(counts.keys().copied().collect())
        .map_err(before_anything)?;
    let first_database = counts.keys().next().copied().or(args.redis.database).unwrap_or(0);
    let keys = counts.into_values().fold(0, u64::saturating_add);
    target.rehearsal = args.check.then(|| Rehearsal::new(false));
    let replicas = servers.replicate().map_err(before_anything)?;
    if args.redis.follow && servers.is_sharded() {
        let claims = Claims::new(first_database, target.marker.clone(), servers.primaries());
        target.claim(claims).map_err(before_anything)?;
    }
    let mut report = Report::new(session);
    let mut progress = ProgressMeter::new(if args.check { "checked" } else { "loaded" }, Some(keys));
    if let Some(note) = servers.note.take() {
        report.note(note);
    }
    let shards = load_snapshots(&mut servers, replicas, &mut target, &mut progress, &mut report);
    progress.finish(true);
    let loaded = shards.and_then(|shards| match args.redis.follow {
        true => follow::run(&mut servers, shards, Replay::new(&mut target, &mut report)),
        false => Ok(()),
    });
    conclude(loaded, INCOMPLETE, &mut target, report, session)
}

/// Loads each server's snapshot. If writes are to follow, returns their streams.
fn load_snapshots(
    servers: &mut Servers,
    replicas: Vec<Replica>,
    target: &mut Target,
    progress: &mut ProgressMeter,
    report: &mut Report,
) -> Result<Vec<Shard>, Failure> {
    let mut shards = Vec::new();
    for (index, mut replica) in replicas.into_iter().enumerate() {
        let name = &servers.all[index].name;
        let database = snapshot::load(&mut replica.stream, name, target, progress, report)?;
        if target.follows {
            replica.end_snapshot().map_err(|error| source::failure(name, &error))?;
            shards.push(Shard::new(replica, database));
        }
        servers.check_slots()?;
    }
    Ok(shards)
}

/// Ends a load or a check. `advice` is for a load that has failed midway.
fn conclude(
    loaded: Result<(), Failure>,
    advice: &str,
    target: &mut Target,
    mut report: Report,
    session: &Session,
) -> Result<(), Failure> {
    let Some(rehearsal) = &target.rehearsal else {
        let released = target.release();
        loaded.map_err(|failure| failure.with_advice(advice)).and(released)?;
        return report.finish(false, session);
    };
    loaded.map_err(before_anything)?;
    if rehearsal.has_forgotten {
        report.note(format!(
            "the keys take more than the {KEPT_BYTES_MAX} bytes that a check holds, so it has tried the later writes \
             without them"
        ));
    }
    report.finish(true, session)
}
