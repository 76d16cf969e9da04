//! MULTI, EXEC, DISCARD, WATCH. In a consistent bucket the queued commands are one job: atomic and isolated. In an
//! available bucket they run as a pipeline does, and other clients may read and write in between.

use std::collections::LinkedList;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Mode;
use torc_redis::{Job, JobBuilder, JobLimits, RedisJob};

use crate::resp::answer::{Purpose, Run};
use crate::resp::args::{Args, OwnedArgs};
use crate::resp::call::{Call, Plan};
use crate::resp::host::Host;
use crate::resp::refused::Refused;
use crate::resp::session::{Choice, Session, TRANSACTION_BYTES_MAX, Transaction};
use crate::resp::table::{self, CommandSpec, DATA, IN_JOB, NO_MULTI};
use crate::resp::watches::{WATCHED_BYTES_MAX, Watches};

/// The memory that each command of a transaction first reserves for its reply. With too little, the whole transaction
/// runs again.
const REPLY_BYTES_EXPECTED: usize = 8;

/// `MULTI`
pub(crate) fn multi(call: &mut Call<'_>) -> Result<Plan, Refused> {
    if call.session.transaction.is_some() {
        return Err(Refused::of("ERR MULTI calls can not be nested"));
    }
    call.session.transaction = Some(Transaction::default());
    call.session.reads_stale = false;
    call.reply.ok();
    Ok(Plan::Replied)
}

/// Keeps a command for EXEC.
///
/// # Errors
/// The transaction can't have this command.
pub(crate) fn queue(spec: &CommandSpec, args: Args<'_>, session: &mut Session, host: &dyn Host) -> Result<(), Refused> {
    let catalog = host.catalog();
    let bucket = session.consistent_bucket(catalog);
    if spec.has(NO_MULTI) {
        return Err(Refused::of("ERR Command not allowed inside a transaction"));
    }
    let choice = match spec.name {
        "select" => Choice::database(args).ok(),
        "torc.use" => Some(Choice::named(args)),
        _ => None,
    };
    if let Some(next) = choice.and_then(|choice| choice.bucket(catalog).ok())
        && (next.mode == Mode::Consistent).then_some(next.id) != bucket
    {
        return Err(Refused::of(
            "ERR a transaction can't enter or leave a consistent bucket; choose the bucket before MULTI",
        ));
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
    }
    Ok(())
}

/// `EXEC`
pub(crate) fn exec(call: &mut Call<'_>) -> Result<Plan, Refused> {
    let Some(transaction) = call.session.transaction.take() else {
        return Err(Refused::of("ERR EXEC without MULTI"));
    };
    let watches = std::mem::take(&mut call.session.watches);
    if transaction.is_refused {
        return Err(Refused::of(
            "EXECABORT Transaction discarded because of previous errors.",
        ));
    }
    let bucket = call.consistent_bucket();
    if watches.are_outside(bucket) {
        return Err(Refused::of(
            "EXECABORT Transaction discarded because it watches keys of another bucket.",
        ));
    }
    match (watches.into_keys(), bucket) {
        (None, _) => {
            call.reply.nil_array();
            Ok(Plan::Replied)
        }
        (Some(watched), Some(bucket)) => as_job(bucket, &watched, transaction.commands, call.host.job_limits()),
        (Some(_), None) => Ok(Plan::Transaction(transaction)),
    }
}

fn as_job(
    bucket: BucketId,
    watched: &[(Bytes, u64)],
    commands: LinkedList<OwnedArgs>,
    limits: JobLimits,
) -> Result<Plan, Refused> {
    let mut builder = JobBuilder::transaction(watched);
    let mut own = Vec::with_capacity(commands.len());
    for command in commands {
        let is_in_job = table::find(command.args().at(0)).is_some_and(|spec| spec.has(DATA) || spec.has(IN_JOB));
        if is_in_job {
            builder.push(command.args().words());
        }
        own.push((!is_in_job).then_some(command));
    }
    if builder.bytes() > limits.job_bytes {
        return Err(Refused::job_too_large("transaction", limits));
    }
    let reply_bytes_min = (builder.commands() * REPLY_BYTES_EXPECTED).next_power_of_two();
    let purpose = if own.iter().any(Option::is_some) {
        Purpose::Mixed(own)
    } else {
        Purpose::Pipeline(1)
    };
    Ok(Plan::Job(Run {
        reply_bytes_min,
        ..Run::new(bucket, builder.finish(), purpose)
    }))
}

/// `DISCARD`
pub(crate) fn discard(call: &mut Call<'_>) -> Result<Plan, Refused> {
    if call.session.transaction.take().is_none() {
        return Err(Refused::of("ERR DISCARD without MULTI"));
    }
    unwatch(call)
}

/// `WATCH key …`
pub(crate) fn watch(call: &mut Call<'_>) -> Result<Plan, Refused> {
    if call.session.transaction.is_some() {
        return Err(Refused::of("ERR WATCH inside MULTI is not allowed"));
    }
    let Some(bucket) = call.consistent_bucket() else {
        return Err(call.needs_agreement(call.spec.name));
    };
    let watches = &mut call.session.watches;
    if watches.are_outside(Some(bucket)) || !watches.has_room_for(call.args) {
        watches.fail();
        return Err(Refused::of(format!(
            "ERR a connection may watch {WATCHED_BYTES_MAX} bytes of keys, all in one bucket; send UNWATCH"
        )));
    }
    // EXEC would pass although a stale read had missed a write from before the WATCH.
    call.session.reads_stale = false;
    let mut words: Vec<&[u8]> = call.args.words().collect();
    words[0] = b"torc.watch";
    Ok(Plan::Job(Run::new(
        bucket,
        Job::of(&words),
        Purpose::Watch(call.args.to_owned()),
    )))
}

/// `UNWATCH`
pub(crate) fn unwatch(call: &mut Call<'_>) -> Result<Plan, Refused> {
    call.session.watches = Watches::default();
    call.reply.ok();
    Ok(Plan::Replied)
}
