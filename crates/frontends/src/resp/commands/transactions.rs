//! MULTI, EXEC, DISCARD, WATCH. In a consistent bucket the queued commands go to the leader as one *job*, which is
//! atomic and isolated. In an available bucket those on one key run as one update.

mod available;
pub(crate) mod job;

use std::sync::Arc;

use torc_core::access::{Denied, Need, Permit, allows};
use torc_core::model::bucket::Mode;
use torc_redis::{Job, RedisJob};

use crate::resp::access;
use crate::resp::commands::all;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::databases::other_databases;
use crate::resp::consistent::job::{JobPurpose, JobRun};
use crate::resp::host::Host;
use crate::resp::session::Session;
use crate::resp::session::choice::BucketChoice;
use crate::resp::session::transaction::{TRANSACTION_BYTES_MAX, Transaction};
use crate::resp::session::watches::{WATCHED_BYTES_MAX, Watches};
use crate::resp::table::{CommandSpec, DATA, IN_JOB, NO_MULTI, SCRIPT};
use crate::resp::wire::args::{Args, OwnedArgs};
use crate::resp::wire::refused::Refused;

/// `MULTI`
pub(crate) fn multi(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.session.transaction.is_some() {
        return Err(Refused::of("ERR MULTI calls can not be nested"));
    }
    let checked = (!access::is_open(call.host)).then(|| Arc::clone(call.host.catalog()));
    call.session.transaction = Some(Transaction {
        checked,
        ..Transaction::default()
    });
    call.session.reads_stale = false;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// The bucket that a command chooses.
fn choice_of(spec: &CommandSpec, args: Args<'_>) -> Option<BucketChoice> {
    match spec.name {
        "select" => BucketChoice::database(args).ok(),
        "torc.use" => Some(BucketChoice::named(args)),
        _ => None,
    }
}

/// Checks the grants for a command of a transaction. An earlier SELECT or TORC.USE in it may have chosen the bucket
/// `moved_to`.
///
/// # Errors
/// What the client lacks.
pub(crate) fn check(
    spec: &CommandSpec,
    args: Args<'_>,
    moved_to: Option<&BucketChoice>,
    session: &Session,
    host: &dyn Host,
) -> Result<Permit, Denied> {
    let catalog = host.catalog();
    let rights = &host.identity().rights;
    // Choosing a bucket needs its read grant here, because whether a transaction may enter it reveals its mode.
    if let Some(next) = choice_of(spec, args)
        && let Some(name) = next.name(catalog)
    {
        return allows(rights, Need::Read(name));
    }
    let bucket = moved_to.map_or(session.bucket_name(catalog), |choice| {
        choice.name(catalog).unwrap_or_default()
    });
    access::check(spec, args, rights, bucket, &session.channels.roster)
}

/// True for AUTH, and for HELLO with that option.
fn may_change_user(spec: &CommandSpec, args: Args<'_>) -> bool {
    spec.name == "auth" || (spec.name == "hello" && (2..args.len()).any(|index| args.is(index, "auth")))
}

/// Keeps a command for EXEC.
///
/// # Errors
/// The transaction can't have this command.
pub(crate) fn queue(
    _: Permit,
    spec: &CommandSpec,
    args: Args<'_>,
    session: &mut Session,
    host: &dyn Host,
) -> Result<(), Refused> {
    let catalog = host.catalog();
    let bucket = session.readable_consistent_bucket(host);
    // CLIENT TRACKING and CACHING would take effect only after the transaction's reads.
    let is_about_tracking = spec.name == "client" && (args.is(1, "tracking") || args.is(1, "caching"));
    if spec.has(NO_MULTI) || is_about_tracking || (may_change_user(spec, args) && !access::is_open(host)) {
        return Err(Refused::of("ERR Command not allowed inside a transaction"));
    }
    if spec.name == "flushall" && flushall_reaches_further(session, host) {
        return Err(Refused::of(
            "ERR a transaction stays in its database, so it can't contain FLUSHALL here; use FLUSHDB, or send FLUSHALL \
             by itself",
        ));
    }
    let choice = choice_of(spec, args);
    if let Some(next) = choice.as_ref().and_then(|choice| choice.bucket(catalog).ok())
        && (next.mode == Mode::Consistent).then_some(next.id) != bucket
    {
        return Err(Refused::of(
            "ERR a transaction can't enter or leave a consistent bucket; choose the bucket before MULTI",
        ));
    }
    if bucket.is_none() {
        available::check(spec, args, session, host)?;
    }
    // If EXEC will be refused whatever follows, nothing is kept.
    if let Some(transaction) = session
        .transaction
        .as_mut()
        .filter(|transaction| !transaction.is_refused)
    {
        let owned = args.to_owned();
        transaction.bytes += owned.weight();
        transaction.words_bytes += args.words().map(<[u8]>::len).sum::<usize>();
        if bucket.is_some() && transaction.words_bytes > host.job_limits().job_bytes {
            return Err(Refused::job_too_large("transaction", host.job_limits()));
        }
        if transaction.bytes > TRANSACTION_BYTES_MAX {
            return Err(Refused::of(format!(
                "ERR a transaction may have {TRANSACTION_BYTES_MAX} bytes"
            )));
        }
        transaction.commands.push_back(owned);
        let has_keys = spec.has(DATA) && (spec.keys.0 > 0 || torc_redis::are_movable(spec.name));
        transaction.needs_own_job |= !has_keys && !spec.has(IN_JOB);
        transaction.may_publish |= spec.has(SCRIPT) || spec.has(IN_JOB);
        if let Some(choice) = choice.filter(|choice| choice.check(catalog).is_ok()) {
            transaction.choice = Some(Box::new(choice));
        }
    }
    Ok(())
}

/// `EXEC`
pub(crate) fn exec(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let Some(transaction) = call.session.transaction.take() else {
        return Err(Refused::of("ERR EXEC without MULTI"));
    };
    let mut watches = std::mem::take(&mut call.session.watches);
    if transaction.is_refused {
        return Err(Refused::of(
            "EXECABORT Transaction discarded because of previous errors.",
        ));
    }
    if watches.is_unsupported {
        return Err(Refused::of(
            "EXECABORT Transaction discarded because its WATCH was refused.",
        ));
    }
    let bucket = call.consistent_bucket();
    watches.follow(call.session.selected(), bucket, call.host.catalog());
    if watches.are_outside(bucket) {
        return Err(Refused::of(
            "EXECABORT Transaction discarded because it watches keys of another bucket.",
        ));
    }
    if (transaction.job.as_ref()).is_some_and(|job| job.is_outdated(bucket, call.host)) {
        return Err(Refused::of(
            "EXECABORT Transaction discarded because its bucket or the user's grants changed during EXEC.",
        ));
    }
    // Check the grants again. In an available bucket each command is also checked when it runs, so that is needed here
    // only if the buckets or databases have changed since MULTI.
    if let Some(checked) = &transaction.checked
        && (bucket.is_some() || !Arc::ptr_eq(checked, call.host.catalog()))
    {
        check_again(call, &transaction, bucket.is_some())?;
    }
    match (watches.keys(), bucket) {
        (None, _) => {
            call.reply.nil_array();
            Ok(CommandPlan::Replied)
        }
        (Some(watched), Some(bucket)) => job::complete(call, bucket, &watched, transaction),
        (Some(_), None) => Ok(CommandPlan::Transaction(transaction)),
    }
}

/// Checks all queued commands against the buckets that they reach now. The commands of a job reach the connection's
/// bucket, whatever the transaction selects.
fn check_again(call: &mut Call<'_>, transaction: &Transaction, is_job: bool) -> Result<(), Refused> {
    let mut moved_to = None;
    for args in transaction.commands.iter().map(OwnedArgs::args) {
        let Some(spec) = all::find(args.at(0)) else { continue };
        if let Err(denied) = check(spec, args, moved_to.as_ref(), call.session, call.host) {
            return Err(aborted(&access::refusal(spec, &denied, call.host)));
        }
        let is_followed = |choice: &BucketChoice| !is_job && choice.check(call.host.catalog()).is_ok();
        moved_to = choice_of(spec, args).filter(is_followed).or(moved_to);
    }
    Ok(())
}

pub(crate) fn aborted(why: &Refused) -> Refused {
    Refused::of(format!("EXECABORT Transaction discarded because of: {}", why.0))
}

/// `DISCARD`
pub(crate) fn discard(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if call.session.transaction.take().is_none() {
        return Err(Refused::of("ERR DISCARD without MULTI"));
    }
    unwatch(call)
}

/// `WATCH key …`
pub(crate) fn watch(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let bucket = call.consistent_bucket();
    if bucket.is_none() {
        call.session.watches.fail();
        call.session.watches.is_unsupported = true;
    }
    if call.session.transaction.is_some() {
        return Err(Refused::of("ERR WATCH inside MULTI is not allowed"));
    }
    let Some(bucket) = bucket else {
        return Err(call.needs_agreement(call.spec.name));
    };
    let database = call.session.selected();
    let watches = &mut call.session.watches;
    watches.follow(database, Some(bucket), call.host.catalog());
    if watches.are_outside(Some(bucket)) || !watches.has_room_for(call.args) {
        watches.fail();
        return Err(Refused::of(format!(
            "ERR a connection may watch {WATCHED_BYTES_MAX} bytes of keys, all in one bucket; send UNWATCH"
        )));
    }
    // WATCH ends READONLY. Otherwise EXEC could succeed although a stale read had missed a write from before the WATCH.
    call.session.reads_stale = false;
    let mut words: Vec<&[u8]> = call.args.words().collect();
    words[0] = b"torc.watch";
    Ok(CommandPlan::Job(JobRun::new(
        bucket,
        Job::of(&words),
        JobPurpose::Watch(call.args.to_owned()),
    )))
}

/// `UNWATCH`
pub(crate) fn unwatch(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.session.watches = Watches::default();
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// True unless FLUSHALL is the same as FLUSHDB, because no other database was ever used.
fn flushall_reaches_further(session: &Session, host: &dyn Host) -> bool {
    let own = session.bucket_name(host.catalog());
    host.flushall_empties_all() || !other_databases(host.catalog(), Some(own), |id| host.is_founded(id)).is_empty()
}
