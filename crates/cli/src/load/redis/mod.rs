//! `torc load` of data from Redis or Valkey: its files, or the snapshots and the writes of running servers. All go to
//! a node's Redis port, and only into consistent buckets, since only those have all of Redis's types.

mod aof;
mod claims;
mod comparison;
mod connection;
mod existing;
mod files;
mod follow;
mod libraries;
mod replay;
mod report;
mod servers;
mod shard_file;
mod snapshot;
mod source;
mod spool;
mod target;
mod topology;
mod translation;

use std::collections::BTreeSet;
use std::io::{BufReader, Read};

use clap::Args;
use serde_json::json;

use super::tls::{self, TlsArgs};
use super::{LoadArgs, before_anything};
use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::progress::ProgressMeter;
use claims::Claims;
use existing::Scope;
use files::Contents;
pub(super) use files::{Saved, manifest_at};
use follow::Shard;
use replay::Replay;
use report::Report;
use servers::Servers;
use source::Replica;
use target::{Existing, Target};

const INCOMPLETE: &str = "the copy is incomplete; begin again with --replace";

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
    /// Delete the target's keys before data from Redis is loaded; for one shard of a cluster, those of its slots
    #[arg(long)]
    replace: bool,
    /// Keep the target's keys where they differ from Redis's, and add only those that it lacks
    #[arg(long, conflicts_with = "replace")]
    merge: bool,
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
        self.database.is_some() || self.redis_addr.is_some() || self.keep_going || self.replace || self.merge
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
    target.follows = matches!(saved, Saved::AppendOnly(_));
    let (scope, note) = compare_saved(saved, &contents, args, &mut target).map_err(before_anything)?;
    if args.check {
        return say_checked(contents.keys, contents.writes, note, session);
    }
    let mut report = Report::new(session);
    if let Some(note) = note {
        report.note(note);
    }
    let emptied = scope.empty_if_asked(&mut target);
    let loaded = emptied.and_then(|()| saved.load(contents.keys, &mut target, &mut report));
    let released = target.release();
    let advice = if target.follows {
        INCOMPLETE
    } else {
        "it does no harm to load the file again"
    };
    loaded.map_err(|failure| failure.with_advice(advice)).and(released)?;
    report.finish(session)
}

/// Fails if the target has keys that loading these files would leave different. Returns the part of the target that
/// they cover, and a note if that is uncertain.
fn compare_saved(
    saved: &Saved,
    contents: &Contents,
    args: &LoadArgs,
    target: &mut Target,
) -> Result<(Scope, Option<String>), Failure> {
    let Saved::Snapshot(file) = saved else {
        // A shard's log may write to slots that it has given away since, so it covers all.
        let scope = Scope::find(&contents.databases, None, target)?;
        if target.existing != Existing::Replace {
            scope.check_empty(false, target)?;
        }
        return Ok((scope, None));
    };
    let (_, path) = args.bucket_and_path();
    let owned = path.and_then(|path| shard_file::owned_slots(&path, &contents.filled_slots));
    let is_uncertain = owned.is_none() && contents.is_of_shard;
    let slots = owned.or(is_uncertain.then(|| shard_file::ranges_of(&contents.filled_slots)));
    let scope = Scope::find(&contents.databases, slots, target)?;
    if target.existing == Existing::Merge || (target.existing == Existing::Replace && !is_uncertain) {
        return Ok((scope, None));
    }
    let (mut comparison, outside) = scope.read(target)?;
    let note = (is_uncertain && outside > 0 && !comparison.is_empty()).then(|| {
        format!(
            "{outside} keys stay, since this shard's file has none in their slots; with the node's {} beside the \
             file, its empty slots count too",
            shard_file::NODES_FILE
        )
    });
    if target.existing == Existing::Compare && !comparison.is_empty() {
        existing::compare(BufReader::new(file.content()), &file.name, &mut comparison)?;
        existing::check_equal(comparison, target)?;
    }
    Ok((scope, note))
}

pub(super) fn load_from_server(args: &LoadArgs, bucket: Option<String>, session: &mut Session) -> Result<(), Failure> {
    let mut servers = Servers::open(&args.redis).map_err(before_anything)?;
    let mut target = Target::new(&args.redis, bucket, session)?;
    let mut counts = servers.key_counts().map_err(before_anything)?;
    counts.retain(|database, _| args.redis.wants(*database));
    target.database_count = servers.all[0].database_count().map_err(before_anything)?;
    let databases = BTreeSet::from_iter(counts.keys().copied());
    target.check(databases.clone()).map_err(before_anything)?;
    let slots = servers.slots(0).filter(|_| servers.is_partial()).map(<[_]>::to_vec);
    let scope = Scope::find(&databases, slots, &mut target).map_err(before_anything)?;
    let first_database = counts.keys().next().copied().or(args.redis.database).unwrap_or(0);
    let keys = counts.into_values().fold(0, u64::saturating_add);
    let copies = compare_servers(&mut servers, &scope, &mut target).map_err(before_anything)?;
    if args.check {
        return say_checked(keys, 0, servers.note, session);
    }
    let replicas = match copies.is_empty() {
        true => servers.replicate().map_err(before_anything)?,
        false => Vec::new(),
    };
    if args.redis.follow && servers.is_sharded() {
        let claims = Claims::new(first_database, target.marker.clone(), servers.primaries());
        target.claim(claims).map_err(before_anything)?;
    }
    // This follows the claims, whose refusal explains the keys that another load has copied.
    if target.follows
        && target.existing == Existing::Compare
        && let Err(failure) = scope.check_empty(true, &mut target)
    {
        return Err(before_anything(target.release().err().unwrap_or(failure)));
    }
    let mut report = Report::new(session);
    let mut progress = ProgressMeter::new("loaded", Some(keys));
    if let Some(note) = servers.note.take() {
        report.note(note);
    }
    let shards = scope.empty_if_asked(&mut target).and_then(|()| {
        for (copy, source) in copies.into_iter().zip(&servers.all) {
            snapshot::load(copy, &source.name, &mut target, &mut progress, &mut report)?;
        }
        load_snapshots(&mut servers, replicas, &mut target, &mut progress, &mut report)
    });
    progress.finish(true);
    let loaded = shards.and_then(|shards| match args.redis.follow {
        true => follow::run(&mut servers, shards, Replay::new(&mut target, &mut report)),
        false => Ok(()),
    });
    let released = target.release();
    loaded
        .map_err(|failure| failure.with_advice(INCOMPLETE))
        .and(released)?;
    report.finish(session)
}

/// Fails if the target has keys that the servers' snapshots would leave different. If it had to take these for that, it
/// returns their copies.
fn compare_servers(servers: &mut Servers, scope: &Scope, target: &mut Target) -> Result<Vec<Box<dyn Read>>, Failure> {
    let mut copies = Vec::new();
    if target.follows || target.existing != Existing::Compare {
        return Ok(copies);
    }
    let (mut comparison, _) = scope.read(target)?;
    if comparison.is_empty() {
        return Ok(copies);
    }
    for (mut replica, source) in servers.replicate()?.into_iter().zip(&servers.all) {
        copies.push(existing::compare_and_keep(
            &mut replica.stream,
            &source.name,
            &mut comparison,
        )?);
    }
    servers.check_slots()?;
    existing::check_equal(comparison, target).map(|()| copies)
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

fn say_checked(keys: u64, writes: u64, note: Option<String>, session: &Session) -> Result<(), Failure> {
    let mut summary = json!({ "records": keys });
    let mut what = format!("{keys} records");
    if writes > 0 {
        summary["commands"] = writes.into();
        what += &format!(" and {writes} writes");
    }
    if let Some(note) = note {
        summary["notes"] = json!([note]);
        Report::new(session).note(note);
    }
    session.tell(&summary, &format!("{what} can be loaded; nothing was written"));
    Ok(())
}
