//! The commands that reach beyond the connection's bucket: MOVE, COPY to another database, MIGRATE, SWAPDB and
//! FLUSHALL.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::Need;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Catalog, Conflict, Mode};
use torc_redis::options::{CopyOption, check_flush, copy_options};

use crate::resp::answer::{Answer, Destination, FlushAll, Transfer};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::host::request::{HostRequest, RemoteCommands};
use crate::resp::session::choice::BucketChoice;
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;

const SAME: &str = "ERR source and destination objects are the same";

/// The connection's bucket, which must be a consistent one.
fn source(call: &mut Call<'_>) -> Result<BucketId, Refused> {
    call.consistent_bucket()
        .ok_or_else(|| call.needs_agreement(call.spec.name))
}

/// `MOVE key database`
pub(crate) fn move_key(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    to_database(call, 2, 1, false)
}

/// True for FLUSHALL, and for a COPY that names a database.
pub(crate) fn reaches_beyond_bucket(spec: &CommandSpec, args: Args<'_>) -> bool {
    spec.name == "flushall" || (3..args.len()).any(|index| args.is(index, "db"))
}

/// `COPY source destination DB database [REPLACE]`
pub(crate) fn copy(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    source(call)?;
    let mut database = None;
    let mut replaces = false;
    for option in copy_options(&call.args) {
        match option? {
            CopyOption::Replace => replaces = true,
            CopyOption::Database(at) => database = Some(at),
        }
    }
    to_database(call, database.ok_or(Refused::SYNTAX)?, 2, replaces)
}

/// MOVE or COPY to another database. The arguments at `database_at` and `name_at` are the database and the key's name
/// there.
fn to_database(
    call: &mut Call<'_>,
    database_at: usize,
    name_at: usize,
    replaces: bool,
) -> Result<CommandPlan, Refused> {
    let source = source(call)?;
    let catalog = Arc::clone(call.host.catalog());
    let choice = BucketChoice::database(call.args.from(database_at - 1))?;
    choice
        .name(&catalog)
        .map(|name| call.need(Need::Write(name)))
        .transpose()?;
    let target = choice.bucket(&catalog)?;
    let key = call.args.bytes(1);
    let name = call.args.bytes(name_at);
    if target.mode != Mode::Consistent {
        return Err(Refused::of(format!(
            "WRONGMODE '{}' needs agreement; bucket '{}' is available",
            call.spec.name, target.name
        )));
    } else if target.id == source && key == name {
        return Err(Refused::of(SAME));
    }
    let (command, answer) = Transfer::start(
        source,
        vec![key],
        Destination::Bucket(target.id, name),
        replaces,
        call.spec.name == "copy",
    );
    Ok(CommandPlan::Barrier(command, answer))
}

/// `MIGRATE host port key|"" database timeout [COPY] [REPLACE] [AUTH password] [AUTH2 user password] [KEYS key …]`
pub(crate) fn migrate(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let args = call.args;
    let mut keys = vec![call.args.bytes(3)];
    let mut first = Vec::new();
    let mut keeps_source = false;
    let mut replaces = false;
    let mut index = 6;
    while index < args.len() {
        index += 1;
        match args.at(index - 1).to_ascii_lowercase().as_slice() {
            b"copy" => keeps_source = true,
            b"replace" => replaces = true,
            // AUTH takes one argument and AUTH2 two, which is the word's length minus 3.
            word @ (b"auth" | b"auth2") if index + word.len() - 3 <= args.len() => {
                let words = index..index + word.len() - 3;
                index = words.end;
                first = vec![
                    [Bytes::from("AUTH")]
                        .into_iter()
                        .chain(words.map(|index| args.bytes(index)))
                        .collect(),
                ];
            }
            b"keys" if args.at(3).is_empty() => {
                keys = call.words_from(index);
                index = args.len();
            }
            b"keys" => {
                return Err(Refused::of(
                    "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
                ));
            }
            _ => return Err(Refused::SYNTAX),
        }
    }
    args.integer(4)?;
    first.push(vec!["SELECT".into(), args.bytes(4)]);
    // The other server would refuse a key the second time.
    keys.sort();
    keys.dedup();
    let remote = RemoteCommands {
        host: args.shown(1),
        port: u16::try_from(args.integer(2)?).map_err(|_| Refused::NOT_AN_INTEGER)?,
        timeout_ms: u64::try_from(args.integer(5)?)
            .ok()
            .filter(|ms| *ms > 0)
            .unwrap_or(1_000),
        batches: vec![first],
    };
    let (command, answer) = Transfer::start(source(call)?, keys, Destination::Server(remote), replaces, keeps_source);
    Ok(CommandPlan::Barrier(command, answer))
}

/// `SWAPDB first second`: the two numbers swap their buckets, for all clients of the cluster.
pub(crate) fn swapdb(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let number = |index: usize, which: &str| {
        let number = call
            .args
            .integer(index)
            .map_err(|_| Refused::of(format!("ERR invalid {which} DB index")))?;
        BucketChoice::database(call.args.from(index - 1))?.bucket(call.host.catalog())?;
        Ok::<_, Refused>(number as u8)
    };
    Ok(CommandPlan::Pause(Answer::HostRequest(Box::new(
        HostRequest::SwapDatabases(number(1, "first")?, number(2, "second")?),
    ))))
}

/// `FLUSHALL [ASYNC | SYNC]`: empties the connection's bucket. Those of the other databases are emptied too if the node
/// is so configured, and otherwise must be empty. Whatever can be checked is checked before the first is emptied.
pub(crate) fn flushall(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    check_flush(&call.args)?;
    let (emptied, spared) = if call.host.flushall_empties_all() {
        (all_to_empty(call)?, Vec::new())
    } else {
        let own = Arc::clone(call.bucket()?);
        let spared = other_databases(call.host.catalog(), Some(&own.name), |bucket| {
            call.host.is_founded(bucket)
        });
        (vec![own], spared)
    };
    call.session.reads_stale = false;
    let Some((command, answer)) = FlushAll::start(emptied, spared, call.session.options) else {
        call.reply.ok();
        return Ok(CommandPlan::Replied);
    };
    Ok(CommandPlan::Barrier(command, answer))
}

/// The databases that may have keys, by number, but for those of the bucket `own`. A consistent bucket that is not
/// founded was never used.
pub fn other_databases(
    catalog: &Catalog,
    own: Option<&str>,
    is_founded: impl Fn(BucketId) -> bool,
) -> Vec<(u64, Arc<Bucket>)> {
    let others = catalog.databases().iter().filter(|(_, name)| Some(&***name) != own);
    let others = others.filter_map(|(number, name)| Some((u64::from(*number), Arc::clone(catalog.named(name)?))));
    let is_used = |bucket: &Bucket| bucket.mode == Mode::Available || is_founded(bucket.id);
    others.filter(|(_, bucket)| is_used(bucket)).collect()
}

/// The connection's bucket and those of all databases, if the client may empty each of them.
fn all_to_empty(call: &mut Call<'_>) -> Result<Vec<Arc<Bucket>>, Refused> {
    let catalog = Arc::clone(call.host.catalog());
    for name in catalog.databases().values() {
        call.need(Need::Write(name))?;
    }
    let mut buckets = Vec::from_iter(
        catalog
            .databases()
            .values()
            .filter_map(|name| catalog.named(name).cloned()),
    );
    if call.session.selected().is_none() {
        buckets.push(Arc::clone(call.bucket()?));
    }
    buckets.sort_by_key(|bucket| bucket.id);
    buckets.dedup_by_key(|bucket| bucket.id);
    let keeps_siblings =
        |bucket: &&Arc<Bucket>| bucket.mode == Mode::Available && bucket.conflict == Conflict::Siblings;
    if let Some(bucket) = buckets.iter().find(keeps_siblings) {
        return Err(Refused::of(format!(
            "WRONGMODE FLUSHALL can't empty bucket '{}', which keeps siblings, so it has emptied none; send FLUSHDB in \
             each of the others",
            bucket.name
        )));
    }
    // A bucket that was never used is empty, and emptying it would create it. But only a node that is alone can be sure
    // that no client has just begun to use it.
    buckets.retain(|bucket| bucket.mode == Mode::Available || call.host.is_founded(bucket.id) || !call.host.is_alone());
    for bucket in &buckets {
        call.host.audit("flushall", &bucket.name);
    }
    Ok(buckets)
}
