//! Collects a connection's commands for a consistent bucket into the next *job*, while an earlier one is in flight.
//! Clients such as ioredis send a whole process's commands on one connection, so as many as possible share the job and
//! its sync: also short transactions, and the commands on both sides of a `PING` or a `PUBLISH`.

use torc_core::access::Permit;
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_redis::{Caller, JobBuilder, JobLimits};

use super::Connection;
use crate::resp::access;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::handlers::handler_of;
use crate::resp::consistent::interleaved::{Interleaved, Own};
use crate::resp::consistent::job::{JobPurpose, JobRun, extra_ms_of};
use crate::resp::host::Host;
use crate::resp::table::{BLOCKING, CommandSpec, SCRIPT};
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::{Protocol, Writer};

/// The limits of one batch. Other clients of the bucket wait while its job runs.
const BATCH_BYTES_MAX: usize = 256 << 10;
const BATCH_COMMANDS_MAX: usize = 1_024;
/// The messages of a batch are delivered in one turn of the connection.
const BATCH_MESSAGES_MAX: usize = 64;
/// A transaction with more bytes of arguments gets a job of its own.
const NESTED_BYTES_MAX: usize = 16 << 10;

/// The commands collected for the next job. They come after all pending commands.
#[derive(Debug)]
pub(super) struct JobBatch {
    bucket: BucketId,
    builder: JobBuilder,
    interleaved: Interleaved,
    extra_ms: u32,
    came_at: Wall,
    since_us: u64,
    is_stale: bool,
    by_key: bool,
}

impl Connection {
    /// Adds a command of `bytes` bytes to the next job. A command that may block gets a job of its own.
    pub(super) fn add_to_batch(
        &mut self,
        _: Permit,
        bucket: BucketId,
        spec: &CommandSpec,
        args: Args<'_>,
        bytes: usize,
        host: &dyn Host,
    ) {
        let caller = spec
            .has(SCRIPT)
            .then(|| access::caller(self.session.bucket_name(host.catalog()), self.session.selected(), host))
            .flatten();
        let bytes = bytes + caller.as_ref().map_or(0, Caller::bytes);
        if bytes > JobLimits::SMALL.job_bytes && bytes > host.job_limits().job_bytes {
            return self.refuse(&Refused::job_too_large("command", host.job_limits()));
        }
        if self.session.reads_stale && spec.may_write() {
            // A write ends READONLY.
            self.session.reads_stale = false;
        }
        if spec.has(BLOCKING)
            && let Some(run) = JobRun::blocking(bucket, args)
        {
            self.close_batch();
            let is_no_touch = self.session.is_no_touch;
            return self.push_job(JobRun { is_no_touch, ..run });
        }
        let batch = self.batch_for(bucket, bytes, spec.has(SCRIPT), host);
        batch.builder.push_for(caller.as_ref(), args.words());
        batch.extra_ms = batch.extra_ms.max(extra_ms_of(spec, bucket, host.catalog()));
    }

    /// The batch that takes so many more bytes. What `may_publish` does not join messages that wait, since the leader
    /// would send its own before them.
    #[inline]
    fn batch_for(&mut self, bucket: BucketId, bytes: usize, may_publish: bool, host: &dyn Host) -> &mut JobBatch {
        let fits = |next: &JobBatch| {
            let has_room = next.bytes() + bytes <= BATCH_BYTES_MAX && next.builder.commands() < BATCH_COMMANDS_MAX;
            let is_alike = next.bucket == bucket && next.is_stale == self.session.reads_stale;
            has_room && is_alike && !(may_publish && next.interleaved.messages > 0)
        };
        if !self.batch.as_ref().is_none_or(fits) {
            self.close_batch();
        }
        self.batch.get_or_insert_with(|| JobBatch {
            bucket,
            builder: JobBuilder::pipeline(),
            interleaved: Interleaved::default(),
            extra_ms: 0,
            came_at: host.now(),
            since_us: host.time_us(),
            is_stale: self.session.reads_stale,
            by_key: self.session.pipelines_by_key(host.catalog()),
        })
    }

    /// Handles a command of the connection's own without closing the batch, if it is one that allows that.
    pub(super) fn joins_batch(
        &mut self,
        spec: &'static CommandSpec,
        args: Args<'_>,
        bytes: usize,
        host: &mut dyn Host,
    ) -> bool {
        if self.backlog.is_in_transaction() {
            return false;
        } else if spec.name == "exec" {
            return self.nests_transaction(spec, args, host);
        }
        let Some(batch) = self.batch.as_mut().filter(|it| it.bytes() + bytes <= BATCH_BYTES_MAX) else {
            return false;
        };
        match spec.name {
            // Where groups work side by side, a command without keys is a barrier.
            name if batch.by_key && name != "multi" => return false,
            // The keyspace notifications of later commands would overtake the message.
            "publish" | "spublish" if host.catalog().events() != 0 => return false,
            "publish" | "spublish" if batch.interleaved.messages < BATCH_MESSAGES_MAX => {
                let after = batch.builder.commands();
                batch.interleaved.push_message(after, spec, args.to_owned());
                self.show_to_monitors(spec, args, host);
            }
            "multi" | "ping" | "echo" => {
                self.show_to_monitors(spec, args, host);
                self.run_into_scratch(spec, args, self.session.protocol, host);
                self.answer_from_scratch();
            }
            _ => return false,
        }
        true
    }

    /// Handles an EXEC as one more command of the batch, unless its transaction needs a job of its own.
    fn nests_transaction(&mut self, spec: &'static CommandSpec, args: Args<'_>, host: &mut dyn Host) -> bool {
        let Some(transaction) = &self.session.transaction else {
            return false;
        };
        let may_publish = transaction.may_publish;
        let is_short = !transaction.commands.is_empty() && transaction.words_bytes <= NESTED_BYTES_MAX;
        let may_nest = is_short
            && !transaction.needs_own_job
            && self.session.watches.is_empty()
            && self.session.readable_consistent_bucket(host).is_some();
        if !may_nest {
            return false;
        }
        self.show_to_monitors(spec, args, host);
        match self.run_into_scratch(spec, args, self.session.protocol, host) {
            Some(run) => {
                let batch = self.batch_for(run.bucket, run.job.as_bytes().len(), may_publish, host);
                batch.builder.push_transaction(&run.job);
                batch.extra_ms = batch.extra_ms.max(run.extra_ms);
            }
            None => self.answer_from_scratch(),
        }
        true
    }

    /// Runs a command that replies at once, and counts it. If it gives a job instead, that is counted with its reply.
    fn run_into_scratch(
        &mut self,
        spec: &'static CommandSpec,
        args: Args<'_>,
        protocol: Protocol,
        host: &mut dyn Host,
    ) -> Option<JobRun> {
        let handler = handler_of(spec).expect("a command of the connection has a handler");
        let out = &mut self.scratch;
        let mut call = Call {
            spec,
            args,
            session: &mut self.session,
            host: &mut *host,
            pending: &self.pending,
            reply: Writer { out, protocol },
        };
        match handler(&mut call) {
            Ok(CommandPlan::Job(run)) => return Some(run),
            Ok(_) => {}
            Err(refused) => call.reply.error(&refused.0),
        }
        self.session.steps += self.scratch.len();
        self.session.count_replied(spec, args, &self.scratch, host);
        None
    }

    fn answer_from_scratch(&mut self) {
        let reply = self.scratch.split();
        self.answer_within_batch(&reply);
    }

    /// Writes an encoded reply in its place: after those of the batch's commands so far, if there is a batch.
    pub(super) fn answer_within_batch(&mut self, reply: &[u8]) {
        match self.batch.as_mut().filter(|batch| batch.bytes() < BATCH_BYTES_MAX) {
            Some(batch) => batch.interleaved.push_reply(batch.builder.commands(), reply),
            None => self.answer(|writer| writer.out.extend_from_slice(reply)),
        }
    }

    /// Writes what stands between the replies of the job at the front.
    pub(super) fn write_interleaved(&mut self, own: Own, protocol: Protocol, host: &mut dyn Host) {
        match own {
            Own::Replies(replies) => self.output.extend_from_slice(&replies),
            Own::Publish(spec, command) => {
                self.run_into_scratch(spec, command.args(), protocol, host);
                self.output.extend_from_slice(&self.scratch.split());
            }
        }
    }

    pub(super) fn batch_bytes(&self) -> usize {
        self.batch.as_ref().map_or(0, JobBatch::bytes)
    }

    /// Turns the batch into a pending job. This must happen before any later command is answered or becomes pending.
    pub(super) fn close_batch(&mut self) {
        if let Some(next) = self.batch.take() {
            let purpose = JobPurpose::Pipeline(next.builder.commands());
            self.push_job(JobRun {
                came_at: Some(next.came_at),
                since_us: next.since_us,
                is_stale: next.is_stale,
                is_no_touch: self.session.is_no_touch,
                by_key: next.by_key,
                interleaved: next.interleaved,
                extra_ms: next.extra_ms,
                ..JobRun::new(next.bucket, next.builder.finish(), purpose)
            });
        }
    }
}

impl JobBatch {
    fn bytes(&self) -> usize {
        self.builder.bytes() + self.interleaved.bytes
    }
}
