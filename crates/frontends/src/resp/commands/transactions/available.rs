//! Refuses a command of a transaction as it is queued, if its available bucket would refuse it or could not isolate it.
//! EXEC then applies nothing. What Redis too refuses only when it runs, such as a wrong option or type, passes.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use torc_core::base::limits::PARTITION_KEY_BYTES_MAX;
use torc_core::model::bucket::{Bucket, Conflict, Mode};
use torc_core::model::outcome::{Cause, Failure};
use torc_redis::options::{StringOptions, setrange_offset};

use crate::resp::answer::Role;
use crate::resp::commands::handlers::{handler_of, merging_handler_of};
use crate::resp::commands::hashes::check_field;
use crate::resp::host::Host;
use crate::resp::program::Effect;
use crate::resp::session::Session;
use crate::resp::session::transaction::{QueuedKeys, Transaction};
use crate::resp::table::CommandSpec;
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::{Refused, of_failure};

/// Checks the next command of the connection's transaction, if its bucket is available.
///
/// # Errors
/// Why the transaction can't have it.
pub(super) fn check(spec: &CommandSpec, args: Args<'_>, session: &mut Session, host: &dyn Host) -> Result<(), Refused> {
    let catalog = host.catalog();
    let moved_to = session.transaction.as_ref().and_then(Transaction::choice);
    let bucket = match moved_to {
        Some(choice) => choice.bucket(catalog).ok(),
        None => catalog.named(session.bucket_name(catalog)),
    };
    let Some(bucket) = bucket.filter(|bucket| bucket.mode == Mode::Available) else {
        return Ok(());
    };
    if !spec.is_own() {
        let name = &bucket.name;
        match what_needs_agreement(spec, args, bucket) {
            Some(what) if moved_to.is_none() => return Err(session.needs_agreement(what, host)),
            Some(what) => {
                let line = format!("WRONGMODE '{what}' needs agreement; bucket '{name}' is available");
                return Err(Refused::of(line));
            }
            None if bucket.conflict == Conflict::Siblings && !runs_on_siblings(spec, args) => {
                return Err(Refused::of(format!(
                    "WRONGMODE this '{}' needs a last-writer-wins bucket; bucket '{name}' keeps siblings",
                    spec.name
                )));
            }
            None => check_sizes(spec, args, bucket)?,
        }
    }
    match &mut session.transaction {
        Some(transaction) if !transaction.is_refused => note_keys(spec, args, bucket, transaction),
        _ => Ok(()),
    }
}

fn what_needs_agreement(spec: &CommandSpec, args: Args<'_>, bucket: &Bucket) -> Option<&'static str> {
    let merges = || bucket.conflict == Conflict::Merge && merging_handler_of(spec).is_some();
    let has_condition = || StringOptions::parse(&args).is_ok_and(|options| options.condition.is_some());
    match spec.name {
        name if handler_of(spec).is_none() && !merges() => Some(name),
        "set" => has_condition().then_some("set with a condition"),
        "copy" => Some(spec.name),
        "function" => (!args.is(1, "flush")).then_some(spec.name),
        "eval" | "eval_ro" | "evalsha" | "evalsha_ro" => {
            (args.integer(2).is_ok_and(|keys| keys != 1)).then_some("a script without exactly one key")
        }
        _ => None,
    }
}

/// True if a bucket that keeps siblings has the command: it reads no expiry, and no value that it then changes.
fn runs_on_siblings(spec: &CommandSpec, args: Args<'_>) -> bool {
    match spec.name {
        "set" => !StringOptions::parse(&args).is_ok_and(|options| options.answers_old || options.has_ttl_word),
        "getex" => args.len() == 2,
        "get" | "getrange" | "substr" | "strlen" | "mget" | "exists" | "touch" | "type" | "torc.get" => true,
        "setex" | "psetex" | "mset" | "del" | "unlink" | "torc.put" => true,
        "scan" | "keys" | "randomkey" | "dbsize" | "function" => true,
        _ => false,
    }
}

/// The indexes of a command's keys.
fn keys_of(spec: &CommandSpec, args: Args<'_>) -> impl Iterator<Item = usize> + use<> {
    let (first, last, step) = spec.keys;
    let end = usize::try_from(last).map_or(args.len(), |last| args.len().min(last + 1));
    (usize::from(first.unsigned_abs().max(1))..end).step_by(step.unsigned_abs().max(1).into())
}

fn check_sizes(spec: &CommandSpec, args: Args<'_>, bucket: &Bucket) -> Result<(), Refused> {
    let refused = |cause| Err(Refused(of_failure(&Failure::refused(cause))));
    for key in keys_of(spec, args).map(|index| args.at(index)) {
        let limit = PARTITION_KEY_BYTES_MAX as u64;
        match key.len() as u64 {
            0 => return Err(Refused::of("ERR the key is empty; a key has 1 to 2,048 bytes")),
            actual if actual > limit => return refused(Cause::KeyTooLarge { limit, actual }),
            _ => {}
        }
    }
    let mut fields = match spec.name {
        "hset" | "hmset" | "hincrby" => (2..args.len()).step_by(2),
        "sadd" => (2..args.len()).step_by(1),
        _ => (2..2).step_by(1),
    };
    fields.try_for_each(|index| check_field(args.at(index)))?;
    let bytes_at = |index| args.at(index).len();
    let longest_from = |first: usize| (first..args.len()).step_by(2).map(bytes_at).max().unwrap_or(0);
    let actual = match spec.name {
        "set" | "getset" | "append" => bytes_at(2),
        "setex" | "psetex" | "torc.put" => bytes_at(3),
        "setrange" if bytes_at(3) > 0 => setrange_offset(args.at(2)).map_or(0, |at| at.saturating_add(bytes_at(3))),
        "mset" => longest_from(2),
        "hset" | "hmset" => longest_from(3),
        _ => 0,
    } as u64;
    let limit = u64::from(bucket.value_bytes_max);
    if actual > limit {
        return refused(Cause::ValueTooLarge { limit, actual });
    }
    Ok(())
}

/// Refuses a reset of a value that the transaction has read before a division. Two clients could both get that value.
fn note_keys(
    spec: &CommandSpec,
    args: Args<'_>,
    bucket: &Bucket,
    transaction: &mut Transaction,
) -> Result<(), Refused> {
    let role = Role::of(spec, args);
    let reads_alone = matches!(spec.name, "hscan" | "sscan" | "hrandfield" | "srandmember" | "torc.get");
    let effect = role.effect().or(reads_alone.then_some(Effect::Reads));
    let keys = transaction.keys.get_or_insert_default();
    keys.adds |= effect.is_some_and(Effect::adds) || spec.name == "torc.put";
    for key in keys_of(spec, args).map(|index| args.at(index)) {
        keys.first.get_or_insert_with(|| Bytes::copy_from_slice(key));
        let Some(effect) = effect else { break };
        let hash = || BuildHasherDefault::<DefaultHasher>::new().hash_one((bucket.id.0, key));
        if effect.resets() && keys.divisions > 0 && keys.reads.get(&hash()).is_some_and(|at| *at < keys.divisions) {
            return Err(Refused::of(format!(
                "WRONGMODE this '{}' would reset what the transaction has read, but a command such as a scan, a script \
                 or SELECT keeps an available bucket from running both as one update; move that command, or use a \
                 consistent bucket",
                spec.name
            )));
        }
        if effect.reads() {
            keys.reads.entry(hash()).or_insert_with(|| {
                transaction.bytes += QueuedKeys::READ_BYTES;
                keys.divisions
            });
        }
    }
    keys.divisions += usize::from(role == Role::Divides);
    Ok(())
}
