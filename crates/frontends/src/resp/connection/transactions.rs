//! Runs the commands of a transaction in an available bucket. Those on one key
//! [run as one update](crate::resp::answer::Grouped).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use torc_core::base::features;
use torc_core::model::bucket::{Bucket, Conflict, Mode};
use torc_core::model::command::Command;
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::{Cause, Outcome};

use super::Connection;
use super::backlog::Step;
use crate::resp::answer::{Answer, Grouped, QueuedCommand, Role};
use crate::resp::commands::call::CommandPlan;
use crate::resp::commands::{all, transactions};
use crate::resp::host::scope::Scope;
use crate::resp::host::{Host, Ticket};
use crate::resp::program;
use crate::resp::session::transaction::Transaction;
use crate::resp::wire::refused::{Refused, of_failure};
use crate::resp::wire::writer::Writer;

/// A run ends after so many commands or keys, so that the thread is not held up for long.
const RUN_KEYS_MAX: usize = 16 << 10;

impl Connection {
    /// Begins a transaction, once its bucket's quotas have admitted it as a whole.
    pub(super) fn admit_transaction(&mut self, transaction: Transaction, host: &mut dyn Host) {
        let Some(probe) = self.quota_probe(&transaction, host) else {
            return self.begin_transaction(transaction);
        };
        let bytes = transaction.bytes;
        self.backlog.push_front(Step::Wait);
        let answer = Answer::Admitting(Box::new(transaction));
        self.carry_out(CommandPlan::Barrier(probe, answer), bytes, host);
    }

    /// An empty program that the quotas refuse if they would refuse a command of the transaction. `None` if the bucket
    /// has no quota, or the transaction leaves the bucket.
    fn quota_probe(&mut self, transaction: &Transaction, host: &dyn Host) -> Option<Command> {
        let keys = transaction.keys.as_ref()?;
        let (bucket, scope) = self.program_scope(host)?;
        let is_limited = bucket.requests_max > 0 || (keys.adds && bucket.size.bytes_max > 0);
        if !is_limited || transaction.commands.len() < 2 || transaction.choice.is_some() {
            return None;
        }
        let (mut program, _) = program::of_transaction(std::iter::empty());
        program.adds = keys.adds;
        Some(scope.update(keys.first.clone()?, Update::Program(Box::new(program))))
    }

    /// Handles the outcome of the probe at the front.
    pub(super) fn settle_admission(&mut self, transaction: Transaction, outcome: &Outcome, host: &mut dyn Host) {
        let begun = self.pending.at(0).begun.take();
        self.session.count_begun(begun, &[], host);
        self.pending.complete(0);
        self.pending.pop();
        match outcome {
            Outcome::Failed(failure) if matches!(failure.cause, Cause::Full { .. } | Cause::TooManyRequests { .. }) => {
                self.refuse(&transactions::aborted(&Refused(of_failure(failure))));
            }
            _ => {
                self.session.options.is_continued = true;
                self.begin_transaction(transaction);
            }
        }
        self.release(true, host);
    }

    fn begin_transaction(&mut self, transaction: Transaction) {
        self.answer(|writer| writer.array(transaction.commands.len()));
        self.backlog.begin_transaction(vec![Step::Queued(transaction)]);
    }

    /// Begins the next run of a transaction's commands, or the command that divides two runs.
    pub(super) fn unpack(&mut self, mut transaction: Transaction, host: &mut dyn Host) {
        let Some((bucket, scope)) = self.program_scope(host) else {
            return self.backlog.unpack_first(transaction);
        };
        let commands = self.take_run(&mut transaction, host);
        if commands.is_empty() {
            return self.backlog.unpack_first(transaction);
        }
        let bytes = commands.iter().map(|command| command.words.weight()).sum();
        self.session.steps += bytes;
        let mut grouped = match Grouped::new(commands, scope, bucket.r, host.time_us()) {
            Ok(grouped) => Box::new(grouped),
            Err(commands) => {
                (commands.into_iter().rev()).for_each(|command| transaction.put_back(command.words));
                transaction.keys.get_or_insert_default().has_large_group = true;
                return self.backlog.push_front(Step::Queued(transaction));
            }
        };
        self.backlog.push_front(Step::Queued(transaction));
        match grouped.next(true) {
            Some(command) => {
                self.backlog.push_front(Step::Wait);
                self.carry_out(CommandPlan::Barrier(command, Answer::Grouped(grouped)), bytes, host);
            }
            None => self.queue_replies(*grouped, host),
        }
    }

    /// Takes the first commands of a transaction, up to one that divides it.
    fn take_run(&self, transaction: &mut Transaction, host: &dyn Host) -> Vec<QueuedCommand> {
        let has_large_group = transaction.keys.as_ref().is_some_and(|keys| keys.has_large_group);
        let mut commands = Vec::new();
        let mut keys = 0;
        while let Some(args) = transaction.commands.front().map(|words| words.args())
            && let Some(spec) = all::find(args.at(0))
        {
            let role = Role::of(spec, args);
            keys += role.keys(args).len().max(1);
            let divides = role == Role::Divides || (has_large_group && matches!(role, Role::OnKeys { .. }));
            // The database may have got another bucket since EXEC. A command that is denied there is refused by itself.
            if divides || keys > RUN_KEYS_MAX || transactions::check(spec, args, None, &self.session, host).is_err() {
                break;
            }
            commands.extend(transaction.pop().map(|words| QueuedCommand {
                spec,
                role,
                words,
                replies: BTreeMap::new(),
            }));
        }
        commands
    }

    /// `None` unless the connection's bucket is available, and all nodes run programs in such a one.
    fn program_scope(&mut self, host: &dyn Host) -> Option<(Arc<Bucket>, Scope)> {
        let bucket = Arc::clone(self.session.bucket(host.catalog()).ok()?);
        let runs_programs = bucket.conflict == Conflict::Merge || host.has_feature(features::RELEASE_0_6);
        let scope = Scope {
            bucket: bucket.id,
            keeps_siblings: bucket.conflict == Conflict::Siblings,
            options: self.session.options,
            command: "exec",
            since: host.now(),
        };
        (bucket.mode == Mode::Available && runs_programs).then_some((bucket, scope))
    }

    /// Handles an outcome of the groups at the front.
    pub(super) fn settle_groups(&mut self, mut grouped: Box<Grouped>, outcome: Outcome, host: &mut dyn Host) {
        let before = grouped.reply_bytes;
        grouped.on(outcome, &mut self.session);
        self.pending.hold(0, before, grouped.reply_bytes);
        if let Some(command) = grouped.next(self.has_room_for(grouped.reply_bytes)) {
            self.pending.at(0).answer = Answer::Grouped(grouped);
            return host.submit(Ticket(self.pending.ticket_of(0)), command);
        }
        self.queue_replies(*grouped, host);
        self.pending.complete(0);
        self.pending.pop();
        self.release(true, host);
    }

    /// Puts a run into the backlog: the replies of its groups, and between them the commands that have yet to run.
    fn queue_replies(&mut self, grouped: Grouped, host: &dyn Host) {
        let protocol = self.session.protocol;
        let out = &mut BytesMut::new();
        for mut command in grouped.commands.into_iter().rev() {
            let Some(reply) = &command.take_reply() else {
                self.backlog.push_front(Step::Command(command.words));
                continue;
            };
            self.session
                .count_grouped(command.spec, command.words.args(), reply, grouped.since_us, host);
            Writer { out, protocol }.reply(reply);
            self.backlog.push_front(Step::Reply(out.split().freeze()));
        }
    }
}
