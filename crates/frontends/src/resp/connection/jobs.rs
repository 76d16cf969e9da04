//! Submits a connection's *jobs*, the batches of commands that a consistent bucket's leader runs, and writes their
//! replies. At most one job is in flight. It starts after all earlier commands and before all later ones, so its
//! replies go straight to the output, even if several Raft groups of a split bucket share the work.
//!
//! The reply to a committed write is never dropped. So a job reserves memory for its replies before it starts, and the
//! leader rolls back a command whose reply needs more. That command is resubmitted with a larger reservation, or
//! refused if the memory budget has none.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::{Need, allows};
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Catalog, Mode};
use torc_core::model::command::Command;
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_redis::{JobLimits, RedisJob, Reply};

use super::Connection;
use super::backlog::{CommandBacklog, Step};
use super::memory::SHORT_REPLY_BYTES;
use crate::resp::answer::Answer;
use crate::resp::consistent::early_replies::MISFIT;
use crate::resp::consistent::job::{DIVIDED_BYTES_MAX, JobPurpose, JobRun};
use crate::resp::host::{Host, Ticket};
use crate::resp::mailbox::ClientOrder;
use crate::resp::pipeline::{OrderingKey, PendingCommands, PendingState, ReplyLength};
use crate::resp::wire::args::OwnedArgs;
use crate::resp::wire::refused::{Refused, of_failure};
use crate::resp::wire::writer::{Protocol, Writer};

/// No job starts while the client has more than this to read: the replies to a pipeline must not pile up.
const UNREAD_BYTES_MAX: usize = 256 << 10;
/// The reply budget that a job asks for after a smaller one was not enough. The last two hold any reply under
/// `JobLimits::SMALL` and `JobLimits::LARGE`.
const REPLY_LIMITS: [usize; 5] = [256 << 10, 2 << 20, 8 << 20, 32 << 20, JobLimits::LARGE.replies_bytes];
/// The groups that run a pipeline in parallel share this multiple of the usual reply budget, because their shares are
/// rounded down and their replies differ in length.
const DIVIDED_FACTOR: usize = 4;

impl Connection {
    /// True while a blocking command waits for its outcome.
    #[must_use]
    pub fn is_blocked(&self) -> bool {
        matches!(self.front_job(), Some((PendingState::Running, run)) if run.may_wait())
    }

    /// True if the caller is to abandon the blocking command, because its database has another bucket by now. The
    /// command then waits in that one.
    pub fn waits_in_old_bucket(&mut self, catalog: &Arc<Catalog>) -> bool {
        let current = self.session.bucket(catalog).map(|bucket| bucket.id).ok();
        let is_old = |run: &JobRun| run.may_wait() && current.is_some_and(|current| current != run.bucket);
        self.front_job().is_some_and(|(_, run)| is_old(run))
    }

    /// True while a command such as `DBSIZE` or `KEYS` walks over the keys, which has no deadline. If its client is
    /// gone, the caller ends the connection: else each retry would add a walk to those before it.
    pub fn is_walking(&self) -> bool {
        let answer = self.pending.front().map(|entry| &entry.answer);
        matches!(answer, Some(Answer::Walk(_) | Answer::Count(_)))
    }

    /// Records that the server abandons the blocking command, such as BLPOP. If that has popped nothing, the connection
    /// is closed without a reply: queue workers exit on an error that they don't know, but reconnect after a close.
    pub fn give_up_wait(&mut self) {
        self.has_given_up = true;
    }

    /// Records that the client is gone, so that nothing more is submitted. Returns true while the caller must still
    /// pass on an outcome: the job in flight has messages between its commands, which go out once it is answered.
    pub fn on_lost(&mut self) -> bool {
        self.is_lost = true;
        matches!(self.front_job(), Some((PendingState::Running, run)) if run.interleaved.messages > 0)
    }

    /// Registers the waker that is called when the connection's mailbox gets an order (CLIENT KILL or UNBLOCK) or an
    /// invalidation of cached keys.
    pub fn wake_with(&self, waker: &std::task::Waker) {
        self.session.mailbox.wake_with(waker);
    }

    /// Takes the order in the mailbox, if there is one. Returns false after CLIENT KILL.
    #[must_use]
    pub fn may_live(&mut self) -> bool {
        let order = self.session.mailbox.take_order();
        self.unblocked = if self.is_blocked() {
            self.unblocked.or(order)
        } else {
            None
        };
        order != Some(ClientOrder::Kill)
    }

    /// True if the caller is to abandon the blocking command, because of CLIENT UNBLOCK.
    #[must_use]
    pub fn is_unblocked(&self) -> bool {
        self.unblocked.is_some()
    }

    /// True if a job has waited for the client to read, and may start now.
    pub(super) fn has_job_to_start(&self) -> bool {
        matches!(self.front_job(), Some((PendingState::Waiting(_), _))) && self.unread_bytes() <= UNREAD_BYTES_MAX
    }

    fn front_job(&self) -> Option<(&PendingState, &JobRun)> {
        let entry = self.pending.front()?;
        let Answer::Job(run) = &entry.answer else { return None };
        Some((&entry.state, run))
    }

    /// Submits the job at the front, if it may start.
    pub(super) fn start_job(&mut self, host: &mut dyn Host) {
        if !self.has_job_to_start() {
            return;
        }
        let ticket = Ticket(self.pending.ticket_of(0));
        let left = self.bytes_left();
        let entry = self.pending.at(0);
        let Answer::Job(run) = &mut entry.answer else { return };
        let usual = self.job_size.bytes().next_power_of_two();
        let wanted = if run.may_wait() {
            0
        } else if run.may_divide() {
            (DIVIDED_FACTOR * usual).clamp(run.reply_bytes_min, DIVIDED_BYTES_MAX)
        } else {
            usual.max(run.reply_bytes_min).min(reply_bytes_max(host.job_limits()))
        };
        run.job.limit_replies(wanted.min(left).max(SHORT_REPLY_BYTES));
        self.reserved_bytes = run.job.replies_bytes_max() - SHORT_REPLY_BYTES;
        entry.state = PendingState::Running;
        host.submit(ticket, Command::Call(run.call(host.now(), self.has_timed_out)));
    }

    fn bytes_left(&self) -> usize {
        self.held_bytes_max.saturating_sub(self.held_bytes())
    }

    pub(super) fn push_job(&mut self, run: JobRun) {
        if run.wait_ms > 0 || !matches!(run.purpose, JobPurpose::Pipeline(_)) {
            // The connection's own commands in a transaction come before those that follow EXEC, and EXEC needs the
            // revisions that WATCH brings. While a command blocks, its database may get another bucket.
            self.backlog.push_front(Step::Wait);
        }
        self.push(
            OrderingKey::BARRIER,
            PendingState::Waiting(None),
            Answer::Job(Box::new(run)),
            0,
            ReplyLength::Short,
        );
    }

    /// Handles the outcome of the job at the front.
    pub(super) fn settle_job(&mut self, mut run: JobRun, outcome: Outcome, host: &mut dyn Host) {
        self.reserved_bytes = 0;
        if std::mem::take(&mut self.has_given_up) && matches!(outcome, Outcome::Failed(_)) {
            return self.drop_all_commands();
        }
        let protocol = self.pending.at(0).protocol;
        self.pending.hold(0, run.held_bytes(), 0);
        self.has_timed_out = is_timeout(&outcome);
        // CLIENT UNBLOCK decides the reply only if the command has certainly taken nothing.
        let is_void = matches!(&outcome, Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied);
        let replies = match self.unblocked.take() {
            Some(ClientOrder::Error) if is_void => vec![Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK")],
            Some(_) if is_void => vec![Reply::NilArray],
            None if is_void && run.wait_ms > 0 => match self.new_bucket_of(&run, host) {
                Ok(Some(bucket)) => return self.resubmit(JobRun { bucket, ..run }, host),
                Ok(None) => self.replies_of(outcome, &mut run),
                Err(refused) => vec![Reply::error(refused.0)],
            },
            _ => self.replies_of(outcome, &mut run),
        };
        let before = self.output.len();
        let rest = if replies.is_empty() {
            self.on_reply_too_long(run, protocol, host)
        } else {
            self.on_replies(run, &replies, protocol, host)
        };
        if self.is_lost {
            return self.drop_all_commands();
        }
        if let Some(rest) = rest {
            return self.resubmit(rest, host);
        }
        self.session
            .count_begun(self.pending.at(0).begun.take(), &self.output[before..], host);
        self.pending.complete(0);
        self.pending.pop();
        self.release(true, host);
    }

    /// Lets a job take the place of the one at the front, which is over.
    fn resubmit(&mut self, run: JobRun, host: &mut dyn Host) {
        if self.is_lost {
            return self.drop_all_commands();
        }
        self.pending.hold(0, 0, run.held_bytes());
        let entry = self.pending.at(0);
        entry.state = PendingState::Waiting(None);
        entry.answer = Answer::Job(Box::new(run));
        self.start_job(host);
    }

    /// The bucket that the connection's database has now, unless it is still that of this blocking command.
    ///
    /// # Errors
    /// The command can't run in the new bucket: NOPERM, WRONGMODE.
    fn new_bucket_of(&mut self, run: &JobRun, host: &dyn Host) -> Result<Option<BucketId>, Refused> {
        let current = self.session.bucket(host.catalog()).ok();
        let Some(bucket) = current.filter(|bucket| bucket.id != run.bucket).cloned() else {
            return Ok(None);
        };
        let need = if run.job.may_write() {
            Need::Write(&bucket.name)
        } else {
            Need::Read(&bucket.name)
        };
        let _permit = allows(&host.identity().rights, need)
            .map_err(|denied| Refused::of(format!("NOPERM the database has another bucket now: {denied}")))?;
        if bucket.mode != Mode::Consistent {
            return Err(self.session.needs_agreement(self.session.last_command, host));
        }
        Ok(Some(bucket.id))
    }

    fn drop_all_commands(&mut self) {
        self.pending = PendingCommands::default();
        self.batch = None;
        self.backlog = CommandBacklog::default();
        self.is_closing = true;
    }

    /// Handles a job that did nothing because the reply to its first command did not fit. Returns the job to submit
    /// next.
    fn on_reply_too_long(&mut self, mut run: JobRun, protocol: Protocol, host: &mut dyn Host) -> Option<JobRun> {
        let limits = host.job_limits();
        let had = run.job.replies_bytes_max();
        let left = self.bytes_left().saturating_sub(run.held_bytes());
        if run.may_divide() {
            // The command had only a share of the budget.
            let by_key = run.reply_bytes_min < DIVIDED_BYTES_MAX;
            let reply_bytes_min = DIVIDED_BYTES_MAX;
            return Some(JobRun {
                by_key,
                reply_bytes_min,
                ..run
            });
        }
        let words = if had >= reply_bytes_max(limits) {
            let bytes = limits.replies_bytes;
            format!("TOOLARGE the reply may have {bytes} bytes, so nothing was written; ask for less at a time").into()
        } else if let Some(reply_bytes_min) = REPLY_LIMITS.into_iter().find(|limit| *limit > had && left / 2 >= had) {
            return Some(JobRun { reply_bytes_min, ..run });
        } else {
            self.over_budget += 1;
            of_failure(&Failure::refused(Cause::NoMemory))
        };
        let replies = run.early.take_with_first(Reply::error(words));
        self.on_replies(run, &replies, protocol, host)
    }

    /// The replies that the client may get now.
    fn replies_of(&mut self, outcome: Outcome, run: &mut JobRun) -> Vec<Reply> {
        if let Some(copies) = copies_in(&outcome) {
            if run.job.may_write() {
                self.session.last_written_at = copies;
            }
            self.job_size.record(outcome.found_bytes());
        }
        let due = run.replies_due();
        run.early.take(outcome, due)
    }

    /// Writes the client's replies. Returns the job that must follow at the same position in the pipeline.
    fn on_replies(
        &mut self,
        mut run: JobRun,
        replies: &[Reply],
        protocol: Protocol,
        host: &mut dyn Host,
    ) -> Option<JobRun> {
        // A blocking command such as BLPOP was resubmitted with memory for a long element, but another client has taken
        // that element. So the command gives up the reservation and blocks again.
        if matches!(replies[0], Reply::Nil | Reply::NilArray) && run.wait_ms > 0 && run.reply_bytes_min > 0 {
            return Some(JobRun {
                reply_bytes_min: 0,
                ..run
            });
        }
        self.session.count_job(&run, replies, host);
        let out = &mut self.output;
        match (run.purpose, &replies[0]) {
            (JobPurpose::Pipeline(due), _) => {
                for reply in replies {
                    match self.framer {
                        Some(_) => self.write_memcached(reply),
                        None => Writer {
                            out: &mut self.output,
                            protocol,
                        }
                        .reply(reply),
                    }
                    run.interleaved.on_reply();
                    while let Some(own) = run.interleaved.take_due() {
                        self.write_interleaved(own, protocol, host);
                    }
                }
                let left = due - replies.len();
                return (left > 0).then(|| JobRun {
                    job: run.job.after(replies.len()),
                    purpose: JobPurpose::Pipeline(left),
                    reply_bytes_min: REPLY_LIMITS[0],
                    ..run
                });
            }
            (JobPurpose::Watch(keys), Reply::Integer(revision)) => {
                let revisions = std::iter::repeat(revision.cast_unsigned());
                let database = self.session.selected();
                self.session.watches.add(database, run.bucket, keys.args(), revisions);
                Writer { out, protocol }.ok();
            }
            // The groups of a split bucket have revisions of their own.
            (JobPurpose::Watch(keys), Reply::Array(revisions)) if revisions.len() + 1 == keys.args().len() => {
                let revision = |reply: &Reply| {
                    if let Reply::Integer(it) = reply {
                        it.cast_unsigned()
                    } else {
                        0
                    }
                };
                let database = self.session.selected();
                (self.session.watches).add(database, run.bucket, keys.args(), revisions.iter().map(revision));
                Writer { out, protocol }.ok();
            }
            (JobPurpose::Watch(_), error) => {
                self.session.watches.fail();
                Writer { out, protocol }.reply(error);
            }
            (JobPurpose::Pin(words), newest @ Reply::Array(_)) => {
                let next = JobRun::waiting(run.bucket, &torc_redis::pinned(&words.args().to_vec(), newest));
                if next.is_none() {
                    Writer { out, protocol }.error(MISFIT);
                }
                let is_no_touch = run.is_no_touch;
                return next.map(|next| JobRun { is_no_touch, ..next });
            }
            (JobPurpose::Mixed(own), Reply::Array(replies)) => self.splice(own, replies, protocol),
            (_, reply) => Writer { out, protocol }.reply(reply),
        }
        None
    }

    /// Writes the reply to a committed transaction. The commands in it that the connection runs itself run now, between
    /// the replies of the others.
    fn splice(&mut self, own: Vec<Option<OwnedArgs>>, replies: &[Reply], protocol: Protocol) {
        let out = &mut self.output;
        Writer { out, protocol }.array(own.len());
        let mut replies = replies.iter();
        let out = &mut bytes::BytesMut::new();
        let mut next_reply = || -> Bytes {
            Writer { out, protocol }.reply(replies.next().unwrap_or(&Reply::Nil));
            out.split().freeze()
        };
        let step = |command: Option<OwnedArgs>| command.map_or_else(|| Step::Reply(next_reply()), Step::Command);
        self.backlog.begin_transaction(own.into_iter().map(step).collect());
    }
}

fn reply_bytes_max(limits: JobLimits) -> usize {
    let fitting = REPLY_LIMITS.into_iter().find(|limit| *limit >= limits.replies_bytes);
    fitting.unwrap_or(limits.replies_bytes)
}

/// How many nodes hold what a job has written; `None` if it has no replies.
fn copies_in(outcome: &Outcome) -> Option<u8> {
    match outcome {
        Outcome::Replies(_, answered) => Some(answered.answered),
        Outcome::Parts(parts) => parts.iter().filter_map(|(_, part)| copies_in(part)).min(),
        _ => None,
    }
}

fn is_timeout(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Failed(failure) => matches!(failure.cause, Cause::Deadline { .. } | Cause::NotEnoughReplicas { .. }),
        Outcome::Parts(parts) => parts.iter().any(|(_, part)| is_timeout(part)),
        _ => false,
    }
}
