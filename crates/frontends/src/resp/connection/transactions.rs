//! Runs the commands of a transaction in an available bucket. In a merging bucket, those on one key
//! [run as one update](crate::resp::answer::Grouped).

use bytes::BytesMut;
use torc_core::base::features;
use torc_core::model::bucket::{Conflict, Mode};
use torc_core::model::outcome::Outcome;

use super::Connection;
use super::backlog::Step;
use crate::resp::answer::{Answer, Grouped, QueuedCommand};
use crate::resp::commands::call::CommandPlan;
use crate::resp::commands::{all, transactions};
use crate::resp::host::scope::Scope;
use crate::resp::host::{Host, Ticket};
use crate::resp::program::effect_of;
use crate::resp::session::transaction::Transaction;
use crate::resp::wire::writer::Writer;

/// A run ends after so many commands, so that the thread is not held up for long.
const RUN_COMMANDS_MAX: usize = 16 << 10;

impl Connection {
    /// Begins the next command of a transaction, or its next run of commands on one key each.
    pub(super) fn unpack(&mut self, mut transaction: Transaction, host: &mut dyn Host) {
        let Some(scope) = self.merging_scope(host) else {
            return self.backlog.unpack_first(transaction);
        };
        let mut commands = Vec::new();
        while commands.len() < RUN_COMMANDS_MAX
            && let Some(args) = transaction.commands.front().map(|words| words.args())
            && let Some(spec) = all::find(args.at(0)).filter(|spec| effect_of(spec.name, args).is_some())
            // The database may have got another bucket since EXEC. A command that is denied there is refused by itself.
            && transactions::check(spec, args, None, &self.session, host).is_ok()
            && let Some(words) = transaction.pop()
        {
            commands.push(QueuedCommand {
                spec,
                words,
                reply: None,
            });
        }
        if commands.is_empty() {
            return self.backlog.unpack_first(transaction);
        }
        let bytes = commands.iter().map(|command| command.words.weight()).sum();
        self.session.steps += bytes;
        self.backlog.push_front(Step::Queued(transaction));
        let mut grouped = Box::new(Grouped::new(commands, scope, host.time_us()));
        match grouped.next(true) {
            Some(command) => {
                self.backlog.push_front(Step::Wait);
                self.carry_out(CommandPlan::Barrier(command, Answer::Grouped(grouped)), bytes, host);
            }
            None => self.queue_replies(*grouped, host),
        }
    }

    /// `None` unless the connection's bucket merges, and all nodes run programs.
    fn merging_scope(&mut self, host: &dyn Host) -> Option<Scope> {
        let options = self.session.options;
        let bucket = self.session.bucket(host.catalog()).ok()?;
        let merges = bucket.mode == Mode::Available && bucket.conflict == Conflict::Merge;
        (merges && host.has_feature(features::RELEASE_0_5)).then(|| Scope {
            bucket: bucket.id,
            keeps_siblings: false,
            options,
            command: "exec",
            since: host.now(),
        })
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
        for command in grouped.commands.into_iter().rev() {
            let Some(reply) = &command.reply else {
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
