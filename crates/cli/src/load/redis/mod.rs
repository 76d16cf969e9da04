//! `torc load` of data from Redis or Valkey: its files, or the snapshots and the writes of running servers. All go to
//! a node's Redis port, and only into consistent buckets, since only those have all of Redis's types.

mod aof;
mod claims;
mod comparison;
mod compression;
mod connection;
mod derivation;
mod doubts;
mod existing;
mod files;
mod follow;
mod libraries;
mod open_results;
mod rehearsal;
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
use std::io::Read;

use clap::Args;

use super::tls::{self, TlsArgs};
use super::{LoadArgs, before_anything};
use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::progress::ProgressMeter;
use claims::Claims;
use comparison::Comparison;
use existing::Scope;
use files::Contents;
pub(super) use files::{Saved, manifest_at};
use follow::Shard;
use rehearsal::{KEPT_BYTES_MAX, Rehearsal};
use replay::Replay;
use report::Report;
use servers::Servers;
use source::Replica;
use target::{Existing, Target};

const INCOMPLETE: &str = "the copy is incomplete; begin again with --replace";

/// The options for data from Redis.
#[derive(Debug, Args)]
pub(crate) struct RedisArgs {
    /// Copy a running server, or all primaries of its cluster: `redis://[USER:PASSWORD@]HOST[:PORT]`, or `rediss://`
    /// for TLS. REDISCLI_AUTH may hold the password. `etcd://` and `etcds://` name an etcd, and ETCDCTL_PASSWORD may
    /// hold its password. `torc://HOST:PORT,.../BUCKET` names a consistent bucket of Torc
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    /// The profile of the Torc cluster of --from
    #[arg(long, value_name = "FILE", value_parser = torc_host::config::home::parser(), requires = "from")]
    pub from_profile: Option<std::path::PathBuf>,
    /// Copy only the server of --from, and not the other primaries of its cluster
    #[arg(long, requires = "from")]
    pub one_shard: bool,
    #[command(flatten)]
    pub tls: TlsArgs,
    /// After the copy, apply the server's writes until Ctrl-C
    #[arg(long, requires = "from", conflicts_with = "check")]
    pub follow: bool,
    /// First delete the keys of the databases that data from Redis goes into; for one shard of a cluster, only those of
    /// its slots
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
    pub(crate) fn is_given(&self) -> bool {
        self.database.is_some() || self.redis_addr.is_some() || self.keep_going || self.replace || self.merge
    }

    /// True if some option is given that only a running Redis has a use for.
    pub(crate) fn needs_server(&self) -> bool {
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
    let scope = compare_saved(saved, &contents, args, &mut target).map_err(before_anything)?;
    target.rehearsal = args.check.then(|| Rehearsal::new(target.follows));
    let mut report = Report::new(session);
    let emptied = scope.empty_if_asked(&mut target);
    let loaded = emptied.and_then(|()| saved.load(contents.keys, &mut target, &mut report));
    let advice = if target.follows {
        INCOMPLETE
    } else {
        "it does no harm to load the file again"
    };
    conclude(loaded, advice, &mut target, report, session)
}

/// Fails if the target has keys that loading these files would leave different, or that `--replace` would delete
/// although they may be another shard's. Returns the part of the target that the files cover.
fn compare_saved(saved: &Saved, contents: &Contents, args: &LoadArgs, target: &mut Target) -> Result<Scope, Failure> {
    let path = args.bucket_and_path().1.unwrap_or_default();
    let is_snapshot = !target.follows;
    // A shard's log may write to slots that it has given away since, so its slots are never known.
    let owned = match is_snapshot {
        true => shard_file::owned_slots(&path, &contents.filled_slots),
        false => None,
    };
    let replaces = target.existing == Existing::Replace;
    let is_of_shard = contents.is_of_shard
        || (!is_snapshot && shard_file::is_in_a_node(&path))
        || (replaces && shard_file::leave_a_shards_gap(&contents.filled_slots));
    let has_unknown_slots = owned.is_none() && (is_of_shard || contents.databases.is_empty());
    let filled = (is_snapshot && is_of_shard).then(|| shard_file::ranges_of(&contents.filled_slots));
    let scope = Scope::find(&contents.databases, owned.or(filled), target)?;
    for text in &contents.libraries {
        libraries::check(text, scope.databases(), target)?;
    }
    if !is_snapshot && !replaces {
        scope.check_empty(false, target)?;
        return Ok(scope);
    }
    if target.existing == Existing::Merge || (replaces && !has_unknown_slots) {
        return Ok(scope);
    }
    let (mut comparison, outside) = scope.read(target)?;
    let has_foreign_keys = match is_snapshot && is_of_shard {
        true => outside > 0 && (replaces || !comparison.is_empty()),
        false => replaces && !comparison.is_empty(),
    };
    if has_unknown_slots && has_foreign_keys {
        let why = format!(
            "the target has keys already that may be another shard's or stale, since these files don't show which \
             slots they cover; --replace needs an RDB file with its node's {} beside it. Otherwise empty the bucket \
             with FLUSHDB and load all again, or keep its keys with --merge",
            shard_file::NODES_FILE
        );
        return Err(Failure::local("not_empty", why));
    }
    if let Saved::Snapshot(file) = saved
        && !replaces
        && !comparison.is_empty()
    {
        existing::compare(files::open(file)?.1, &file.name, &mut comparison)?;
        existing::check_equal(comparison, target)?;
    }
    Ok(scope)
}

pub(super) fn load_from_server(args: &LoadArgs, bucket: Option<String>, session: &mut Session) -> Result<(), Failure> {
    let mut servers = Servers::open(&args.redis).map_err(before_anything)?;
    let mut target = Target::new(&args.redis, bucket, session)?;
    let mut counts = servers.key_counts().map_err(before_anything)?;
    counts.retain(|database, _| args.redis.wants(*database));
    target.database_count = servers.all[0].database_count().map_err(before_anything)?;
    let databases = BTreeSet::from_iter(counts.keys().copied());
    target.check(databases.clone()).map_err(before_anything)?;
    let slots = if servers.is_partial() { servers.slots(0) } else { None };
    let scope = Scope::find(&databases, slots.map(<[_]>::to_vec), &mut target).map_err(before_anything)?;
    let first_database = counts.keys().next().copied().or(args.redis.database).unwrap_or(0);
    let keys = counts.into_values().fold(0, u64::saturating_add);
    let snapshots = take_snapshots(&servers, &scope, &mut target).map_err(before_anything)?;
    target.rehearsal = args.check.then(|| Rehearsal::new(false));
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
    let mut progress = ProgressMeter::new(if args.check { "checked" } else { "loaded" }, Some(keys));
    if let Some(note) = servers.note.take() {
        report.note(note);
    }
    let shards = (scope.empty_if_asked(&mut target))
        .and_then(|()| load_snapshots(&mut servers, snapshots, &mut target, &mut progress, &mut report));
    progress.finish(true);
    let loaded = shards.and_then(|shards| match args.redis.follow {
        true => follow::run(&mut servers, shards, Replay::new(&mut target, &mut report)),
        false => Ok(()),
    });
    conclude(loaded, INCOMPLETE, &mut target, report, session)
}

/// A server's stream, and the copy of its snapshot if that is read already.
struct Snapshot {
    replica: Replica,
    copy: Option<Box<dyn Read>>,
}

/// Asks the servers for their snapshots. Fails if the target has keys that these would leave different. For
/// `--replace` they are read first too, so that one which can't be read deletes nothing.
fn take_snapshots(servers: &Servers, scope: &Scope, target: &mut Target) -> Result<Vec<Snapshot>, Failure> {
    let mut comparison = match target.existing {
        Existing::Compare if !target.follows => scope.read(target)?.0,
        _ => Comparison::new(),
    };
    let reads_first = !comparison.is_empty() || target.existing == Existing::Replace;
    let mut snapshots = Vec::new();
    for (mut replica, source) in servers.replicate()?.into_iter().zip(&servers.all) {
        let copy = reads_first.then(|| existing::compare_and_keep(&mut replica.stream, &source.name, &mut comparison));
        let copy = copy.transpose()?;
        snapshots.push(Snapshot { replica, copy });
    }
    existing::check_equal(comparison, target).map(|()| snapshots)
}

/// Loads each server's snapshot. If writes are to follow, returns their streams.
fn load_snapshots(
    servers: &mut Servers,
    snapshots: Vec<Snapshot>,
    target: &mut Target,
    progress: &mut ProgressMeter,
    report: &mut Report,
) -> Result<Vec<Shard>, Failure> {
    let mut shards = Vec::new();
    for (index, Snapshot { mut replica, copy }) in snapshots.into_iter().enumerate() {
        let name = &servers.all[index].name;
        let source: Box<dyn Read + '_> = match copy {
            Some(copy) => copy,
            None => Box::new(&mut replica.stream),
        };
        let database = snapshot::load(source, name, target, progress, report)?;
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
