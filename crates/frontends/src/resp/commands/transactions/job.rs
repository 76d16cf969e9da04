//! Turns a transaction in a consistent bucket into a job. Commands that the connection runs itself, such as CLIENT, are
//! kept aside, and run once the job has committed.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_redis::JobBuilder;

use super::check;
use crate::resp::access;
use crate::resp::commands::all;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::consistent::job::{JobPurpose, JobRun, extra_ms_of};
use crate::resp::host::Host;
use crate::resp::session::Session;
use crate::resp::session::transaction::{PartialJob, Transaction};
use crate::resp::table::{DATA, IN_JOB, SCRIPT};
use crate::resp::wire::args::OwnedArgs;
use crate::resp::wire::refused::Refused;

/// The memory that each command of a transaction first reserves for its reply. With too little, the whole transaction
/// runs again.
const REPLY_BYTES_EXPECTED: usize = 8;
/// What a usual command takes in a job beside its words.
const FRAMING_BYTES_EXPECTED: usize = 8;
/// The words of a slice of commands have about so many bytes.
const SLICE_BYTES: usize = 64 << 10;

impl PartialJob {
    /// True if the commands that it has were meant for another bucket, or were checked against other rights.
    pub(super) fn is_outdated(&self, bucket: Option<BucketId>, host: &dyn Host) -> bool {
        Some(self.bucket) != bucket || self.rights != host.identity().rights
    }

    fn check_size(&self, host: &dyn Host) -> Result<(), Refused> {
        if self.builder.bytes() > host.job_limits().job_bytes {
            return Err(Refused::job_too_large("transaction", host.job_limits()));
        }
        Ok(())
    }
}

/// Adds a slice of the open transaction to its job. False if at most one slice is left, or if a command can't be added.
/// `EXEC` then runs, and gives the reason.
pub(crate) fn add_slice(session: &mut Session, host: &dyn Host) -> bool {
    let is_long = |transaction: &mut Transaction| {
        let added_bytes = transaction.job.as_ref().map_or(0, |job| job.words_bytes);
        transaction.words_bytes - added_bytes > SLICE_BYTES
    };
    let Some(mut transaction) = session.transaction.take_if(is_long) else {
        return false;
    };
    let is_added = try_slice(&mut transaction, session, host).is_some();
    session.transaction = Some(transaction);
    is_added
}

fn try_slice(transaction: &mut Transaction, session: &mut Session, host: &dyn Host) -> Option<()> {
    let bucket = session.readable_consistent_bucket(host)?;
    if transaction.job.is_none() {
        transaction.job = Some(Box::new(begin(transaction, bucket, &session.watches.keys()?, host)));
    }
    let job = transaction
        .job
        .as_mut()
        .filter(|job| !job.is_outdated(Some(bucket), host))?;
    let end = job.words_bytes + SLICE_BYTES;
    while job.words_bytes < end {
        let command = transaction.commands.front()?;
        if transaction.checked.is_some() {
            let args = command.args();
            let _permit = check(all::find(args.at(0))?, args, None, session, host).ok()?;
        }
        add(job, command, session, host).ok()?;
        transaction.commands.pop_front();
    }
    Some(())
}

/// Adds the commands that are left, whose grants the caller has checked.
pub(super) fn complete(
    call: &mut Call<'_>,
    bucket: BucketId,
    watched: &[(Bytes, u64)],
    mut transaction: Transaction,
) -> Result<CommandPlan, Refused> {
    let mut job = match transaction.job.take() {
        Some(job) => *job,
        None => begin(&transaction, bucket, watched, call.host),
    };
    for command in transaction.commands {
        add(&mut job, &command, call.session, call.host)?;
    }
    job.check_size(call.host)?;
    for args in job.audited.iter().map(OwnedArgs::args) {
        let catalog = Arc::clone(call.host.catalog());
        let spec = all::find(args.at(0)).expect("it was found before");
        access::audit(spec, args, call.session.bucket_name(&catalog), call.host);
    }
    let reply_bytes_min = (job.builder.commands() * REPLY_BYTES_EXPECTED).next_power_of_two();
    let purpose = if job.own.is_empty() {
        JobPurpose::Pipeline(1)
    } else {
        job.own.resize_with(job.commands, || None);
        JobPurpose::Mixed(job.own)
    };
    Ok(CommandPlan::Job(JobRun {
        reply_bytes_min,
        extra_ms: job.extra_ms,
        ..JobRun::new(bucket, job.builder.finish(), purpose)
    }))
}

fn begin(transaction: &Transaction, bucket: BucketId, watched: &[(Bytes, u64)], host: &dyn Host) -> PartialJob {
    let mut builder = JobBuilder::transaction(watched);
    let bytes = transaction.words_bytes + FRAMING_BYTES_EXPECTED * transaction.commands.len();
    builder.reserve(bytes.min(host.job_limits().job_bytes));
    PartialJob {
        bucket,
        rights: host.identity().rights.clone(),
        builder,
        commands: 0,
        words_bytes: 0,
        own: Vec::new(),
        audited: Vec::new(),
        extra_ms: 0,
    }
}

/// A failure leaves the job as it was.
fn add(job: &mut PartialJob, command: &OwnedArgs, session: &Session, host: &dyn Host) -> Result<(), Refused> {
    job.check_size(host)?;
    let args = command.args();
    if let Some(spec) = all::find(args.at(0)).filter(|spec| spec.has(DATA) || spec.has(IN_JOB)) {
        let caller = || access::caller(session.bucket_name(host.catalog()), session.selected(), host);
        let caller = spec.has(SCRIPT).then(caller).flatten();
        job.builder.push_for(caller.as_ref(), args.words());
        job.extra_ms = job.extra_ms.max(extra_ms_of(spec, job.bucket, host.catalog()));
        job.audited.extend(spec.is_audited.then(|| command.clone()));
    } else {
        job.own.resize_with(job.commands, || None);
        job.own.push(Some(command.clone()));
    }
    job.commands += 1;
    job.words_bytes += args.words().map(<[u8]>::len).sum::<usize>();
    Ok(())
}
