//! Counts a connection's commands once they have their replies: for Redis's statistics and slow log, and for the node's
//! metrics, which count by operation and *verdict* (done, refused, failed or unknown). A *job* is a batch of commands
//! for a consistent bucket; its commands are counted when its replies come.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_redis::{NESTED_EXEC, Reply};

use super::Connection;
use crate::requests::{Operation, Verdict};
use crate::resp::commands::all;
use crate::resp::commands::call::CommandPlan;
use crate::resp::consistent::job::{JobPurpose, JobRun};
use crate::resp::host::Host;
use crate::resp::pipeline::{Begun, PendingState};
use crate::resp::session::Session;
use crate::resp::statistics::{ReplyKind, SlowCommand};
use crate::resp::table::{CommandSpec, DATA, READ};
use crate::resp::wire::args::Args;

/// The operation under which the metrics count a handled command. `None` if it is not about data, or if it is counted
/// through its job or its transaction.
#[inline]
pub(super) fn operation_of(spec: &CommandSpec, plan: Option<&CommandPlan>) -> Option<Operation> {
    match plan {
        Some(CommandPlan::Key(command, _) | CommandPlan::Barrier(command, _)) => Some(Operation::of(command)),
        Some(CommandPlan::Job(_) | CommandPlan::Transaction(_)) => None,
        Some(CommandPlan::Replied) if spec.has(DATA | READ) => Some(Operation::Get),
        Some(_) | None => spec.has(DATA).then_some(Operation::Other),
    }
}

/// The verdict on a reply that is written already.
#[inline]
fn verdict_on(reply: &[u8]) -> Verdict {
    reply.strip_prefix(b"-").map_or(Verdict::Done, Verdict::of_redis_error)
}

fn verdict_of(reply: &Reply) -> Verdict {
    match reply {
        Reply::Error(line) => Verdict::of_redis_error(line),
        _ => Verdict::Done,
    }
}

/// Where the connection stood before a handler ran. It tells where the handler's reply has gone.
#[derive(Clone, Copy)]
pub(super) struct BeforeHandler {
    pub next_ticket: u64,
    pub output_bytes: usize,
}

impl Session {
    #[inline]
    fn count(
        &mut self,
        spec: &CommandSpec,
        time_us: u64,
        kind: ReplyKind<'_>,
        host: &dyn Host,
        shown: impl FnOnce() -> (Option<BucketId>, Vec<Vec<u8>>),
    ) {
        let statistics = &self.shared.statistics;
        self.tally.record(statistics, spec, time_us, kind);
        if statistics.slow_log.wants(time_us) {
            let (bucket, words) = shown();
            let bucket = bucket.and_then(|bucket| host.catalog().bucket(bucket));
            statistics.slow_log.add(SlowCommand {
                at_seconds: host.now().0 / 1_000,
                time_us,
                words: if spec.may_hold_secret() {
                    vec![spec.name.into()]
                } else {
                    words
                },
                bucket: bucket.map(|bucket| bucket.name.to_string()).unwrap_or_default(),
                address: self.address.clone(),
                client_name: self.name.clone(),
            });
        }
    }

    /// Counts a command that was pending, now that it has its reply.
    pub(super) fn count_begun(&mut self, begun: Option<Begun>, reply: &[u8], host: &dyn Host) {
        let Some(Begun {
            spec,
            bucket,
            since_us,
            key,
            words,
            operation,
            joined,
        }) = begun
        else {
            return;
        };
        match operation {
            None => {}
            Some(operation) if joined == 0 && !reply.is_empty() => self.count_request(operation, verdict_on(reply)),
            // Pipelined commands that were merged into one update have one line of the reply each.
            Some(operation) => {
                for (at, line) in reply
                    .split_inclusive(|byte| *byte == b'\n')
                    .take(1 + joined)
                    .enumerate()
                {
                    self.count_request(operation, verdict_on(line));
                    if at > 0
                        && let Some(error) = line.strip_prefix(b"-")
                    {
                        self.shared.statistics.record_error(error);
                    }
                }
            }
        }
        let shown = || {
            (
                bucket,
                SlowCommand::shown([spec.name.as_bytes(), &key].into_iter().take(words), words),
            )
        };
        self.count(
            spec,
            host.time_us().saturating_sub(since_us),
            ReplyKind::of_bytes(spec, reply),
            host,
            shown,
        );
    }

    /// Counts a command that has run in a group of its transaction.
    pub(super) fn count_grouped(
        &mut self,
        spec: &CommandSpec,
        args: Args<'_>,
        reply: &Reply,
        since_us: u64,
        host: &dyn Host,
    ) {
        let operation = if spec.has(READ) {
            Operation::Get
        } else {
            Operation::Update
        };
        self.count_request(operation, verdict_of(reply));
        let bucket = self.last_bucket();
        let shown = || (bucket, SlowCommand::shown(args.words(), args.len()));
        let time_us = host.time_us().saturating_sub(since_us);
        self.count(spec, time_us, ReplyKind::of_reply(spec, reply), host, shown);
    }

    /// Counts a command of the connection's own that has its reply at once.
    #[inline]
    pub(super) fn count_replied(&mut self, spec: &CommandSpec, args: Args<'_>, reply: &[u8], host: &dyn Host) {
        let bucket = self.last_bucket();
        let shown = || (bucket, SlowCommand::shown(args.words(), args.len()));
        self.count(spec, 0, ReplyKind::of_bytes(spec, reply), host, shown);
    }

    fn count_calls(&mut self, replies: &[Reply]) {
        for reply in replies {
            self.count_request(Operation::Call, verdict_of(reply));
        }
    }

    /// Counts the commands of a job that have these replies.
    pub(super) fn count_job(&mut self, run: &JobRun, replies: &[Reply], host: &dyn Host) {
        let replies = match (&run.purpose, &replies[0]) {
            (JobPurpose::Watch(_), _) => return self.count_calls(replies),
            // The job that only resolves XREAD's `$` to ids is not counted: unless it has failed, the XREAD itself
            // comes next.
            (JobPurpose::Pin(_), Reply::Error(line)) => {
                self.count_calls(replies);
                return self.shared.statistics.record_error(line);
            }
            (JobPurpose::Pin(_), _) => return,
            (_, Reply::Array(inner)) if run.job.is_transaction() => inner,
            _ if run.job.is_transaction() => return self.count_calls(replies),
            _ => replies,
        };
        // A blocking command counts as taking no time, since its wait is no slowness.
        let time_us = if run.wait_ms > 0 {
            0
        } else {
            host.time_us().saturating_sub(run.since_us)
        };
        // All commands of a job take the same time, and the slow log would keep only the last ones.
        let logged_max = self.shared.statistics.slow_log.length_max.load(Relaxed).max(1);
        let first_logged = replies.len().saturating_sub(logged_max as usize);
        let mut commands = None;
        let mut passed = first_logged;
        for (at, name, reply) in torc_redis::answered(&run.job, replies) {
            let is_exec = name == NESTED_EXEC.as_bytes();
            if !(is_exec && matches!(reply, Reply::Array(_))) {
                self.count_request(Operation::Call, verdict_of(reply));
            }
            if is_exec && let Some(spec) = all::find(b"exec") {
                let shown = || (Some(run.bucket), vec![b"EXEC".to_vec()]);
                self.count(spec, time_us, ReplyKind::of_reply(spec, reply), host, shown);
            }
            let Some(spec) = all::find(name) else { continue };
            let kind = ReplyKind::of_reply(spec, reply);
            if at < first_logged {
                self.tally.record(&self.shared.statistics, spec, time_us, kind);
                continue;
            }
            self.count(spec, time_us, kind, host, || {
                let words = commands
                    .get_or_insert_with(|| torc_redis::commands_from(&run.job, first_logged))
                    .nth(at - std::mem::replace(&mut passed, at + 1))
                    .unwrap_or_default();
                let first = if name.eq_ignore_ascii_case(&words[0]) {
                    &words[0]
                } else {
                    name
                };
                let all = [first].into_iter().chain(words[1..].iter().map(|word| &word[..]));
                (Some(run.bucket), SlowCommand::shown(all, words.len()))
            });
        }
    }
}

impl Connection {
    /// Counts a command whose handler has just run: at once if it has its reply, and otherwise when it gets one.
    #[inline]
    pub(super) fn count_handled(
        &mut self,
        spec: &'static CommandSpec,
        args: Args<'_>,
        mut operation: Option<Operation>,
        before: BeforeHandler,
        host: &dyn Host,
    ) {
        let bucket = self.session.last_bucket();
        let is_pending = self.pending.next_ticket() > before.next_ticket;
        let reply = match self.pending.last() {
            None => self.output.get(before.output_bytes..).unwrap_or_default(),
            Some(entry) if is_pending => match &entry.state {
                PendingState::Done(reply) => &reply[..],
                PendingState::Waiting(_) | PendingState::Running => {
                    let key = if args.len() > 1 { args.bytes(1) } else { Bytes::new() };
                    entry.begun = Some(Begun {
                        spec,
                        bucket,
                        since_us: host.time_us(),
                        key,
                        words: args.len(),
                        operation,
                        joined: 0,
                    });
                    return;
                }
            },
            // The command was merged into the one before it, which gets both replies.
            Some(entry) => {
                entry.begun.iter_mut().for_each(|begun| begun.joined += 1);
                operation = None;
                &[]
            }
        };
        if let Some(operation) = operation {
            self.session.count_request(operation, verdict_on(reply));
        }
        self.session.count_replied(spec, args, reply, host);
    }

    /// Counts a command that is refused before it has begun.
    #[cold]
    pub(super) fn count_rejected(&self, args: Args<'_>) {
        if let Some(spec) = all::find(args.at(0)) {
            self.session.shared.statistics.of(spec).rejected.fetch_add(1, Relaxed);
        }
    }
}
