//! `torc load` of data from Redis or Valkey: an RDB file, or the snapshot and the writes of a running server. Both go
//! to a node's Redis port, and only into consistent buckets, since only those have all of Redis's types.

mod connection;
mod follow;
mod report;
mod snapshot;
mod source;
mod spool;
mod target;

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read};

use clap::Args;
use serde_json::json;
use torc_redis::rdb::{self, Found};

use super::{Input, LoadArgs, before_anything};
use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::progress::ProgressMeter;
use report::Report;
use source::Source;
use target::Target;

/// How much is read of what follows an RDB file's end, such as the commands of an append-only file.
const TRAILING_BYTES_MAX: u64 = 1 << 20;

/// The options for data from Redis.
#[derive(Debug, Args)]
pub struct RedisArgs {
    /// Copy a running server: `redis://[USER:PASSWORD@]HOST[:PORT]`, or `rediss://` for TLS. REDISCLI_AUTH may hold
    /// the password
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    /// After the copy, apply the server's writes until Ctrl-C
    #[arg(long, requires = "from", conflicts_with = "check")]
    follow: bool,
    /// Load only this database of Redis
    #[arg(long, value_name = "NUMBER")]
    database: Option<u64>,
    /// Torc's Redis port [default: the port after that of --addr]
    #[arg(long, value_name = "HOST:PORT")]
    redis_addr: Option<String>,
}

impl RedisArgs {
    pub fn is_given(&self) -> bool {
        self.database.is_some() || self.redis_addr.is_some()
    }
}

/// Reads the whole file once, so that a damaged one writes nothing, and then loads it.
pub(super) fn load_file(input: &Input, bucket: Option<String>, session: &mut Session) -> Result<(), Failure> {
    let Contents { databases, keys } = check_file(input).map_err(before_anything)?;
    let mut target = Target::new(&input.args.redis, bucket, session)?;
    target.check(databases).map_err(before_anything)?;
    if input.args.check {
        return say_checked(keys, session);
    }
    let (mut report, progress) = (Report::new(session), ProgressMeter::new("loaded", Some(keys)));
    let loaded = snapshot::load(
        BufReader::new(input.file.content()),
        &input.file.name,
        &mut target,
        progress,
        &mut report,
    );
    loaded.map_err(|failure| failure.with_advice("it does no harm to load the file again"))?;
    report.finish(session)
}

/// What an RDB file holds.
struct Contents {
    databases: BTreeSet<u64>,
    keys: u64,
}

/// Reads a whole RDB file, and fails if it is damaged.
fn check_file(input: &Input) -> Result<Contents, Failure> {
    let (mut databases, mut progress) = (BTreeSet::new(), ProgressMeter::new("checked", None));
    let (file, mut content) = (&input.file, BufReader::new(input.file.content()));
    let read = rdb::read_file(&mut content, 0, &mut |found| {
        if let Found::Key { database, piece, .. } = found
            && input.args.redis.database.is_none_or(|only| only == database)
        {
            databases.insert(database);
            progress.add(piece.is_last.into(), 0);
        }
        Ok(())
    });
    let keys = progress.finish(true);
    // The checksum of gzip follows that of the RDB file, which may have none. Damage that it finds is the first cause.
    let rest = io::copy(&mut content.take(TRAILING_BYTES_MAX), &mut io::sink());
    let rest = rest.map_err(|error| Failure::local("damaged", format!("{} can't be read: {error}", file.name)));
    let read = rest.and(read.map_err(|damage| snapshot::damaged(&file.name, &damage)));
    read.map(|()| Contents { databases, keys })
        .map_err(|failure| file.explain(failure))
}

pub(super) fn load_from_server(args: &LoadArgs, bucket: Option<String>, session: &mut Session) -> Result<(), Failure> {
    let mut source = Source::open(args.redis.from.as_deref().unwrap_or_default()).map_err(before_anything)?;
    let mut target = Target::new(&args.redis, bucket, session)?;
    let mut counts = source.key_counts().map_err(before_anything)?;
    counts.retain(|database, _| args.redis.database.is_none_or(|only| only == *database));
    target
        .check(counts.keys().copied().collect())
        .map_err(before_anything)?;
    if args.check {
        return say_checked(counts.values().sum(), session);
    }
    let (mut report, progress) = (
        Report::new(session),
        ProgressMeter::new("loaded", Some(counts.values().sum())),
    );
    let mut replica = source.replicate().map_err(before_anything)?;
    let loaded =
        snapshot::load(&mut replica.stream, &source.name, &mut target, progress, &mut report).and_then(|database| {
            match args.redis.follow {
                true => follow::run(&mut source, replica, database, &mut target, &mut report),
                false => Ok(()),
            }
        });
    let released = target.release();
    let again = "the copy is incomplete; empty the buckets with FLUSHDB, and begin again";
    loaded.map_err(|failure| failure.with_advice(again)).and(released)?;
    report.finish(session)
}

fn say_checked(keys: u64, session: &Session) -> Result<(), Failure> {
    session.tell(
        &json!({ "records": keys }),
        &format!("{keys} records can be loaded; nothing was written"),
    );
    Ok(())
}
