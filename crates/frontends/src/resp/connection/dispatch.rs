//! Decides where each command goes: into the open transaction, into the next *job* (a batch of commands for a
//! consistent bucket), into the backlog to wait for earlier replies, or to its handler.
//!
//! Connections share a thread, so each counts its work in *steps* of some nanoseconds, and ends its *turn* on the
//! thread after a bounded number of them.

use std::sync::Arc;

use torc_core::access::{Need, Permit};
use torc_core::base::limits::VALUE_BYTES_MAX;
use torc_core::model::bucket::{Conflict, Mode};

use super::Connection;
use super::backlog::Step;
use super::counting::{BeforeHandler, operation_of};
use crate::memcached::errors::write_error;
use crate::requests::{Operation, Verdict};
use crate::resp::access;
use crate::resp::commands::call::{Call, Handler};
use crate::resp::commands::handlers::{handler_of, merging_handler_of};
use crate::resp::commands::{databases, monitor, redirects, transactions};
use crate::resp::host::Host;
use crate::resp::session::Replying;
use crate::resp::table::needs::Needs;
use crate::resp::table::{ACROSS, AT_ONCE, CommandSpec, DATA, IN_TURN, NO_MULTI, SUBSCRIBED};
use crate::resp::wire::args::Args;
use crate::resp::wire::parser::{COMMAND_BYTES_MAX, TooLong};
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

/// After this many steps of work, a pipeline pauses until it is resumed, so that other clients get a turn.
const TURN_STEPS_MAX: usize = 1 << 20;
/// The steps that every command counts. The most GETs that one read of the socket brings still fit into one turn.
const COMMAND_STEPS: usize = 32;
/// The steps that each of its arguments counts.
const WORD_STEPS: usize = 16;
/// The steps that it takes to add a slice of a long transaction to its job.
const SLICE_STEPS: usize = TURN_STEPS_MAX / 4;

impl Connection {
    /// True if other clients should have their turn before [`Self::receive`] is called again.
    #[must_use]
    pub fn must_pause(&self) -> bool {
        self.session.steps > TURN_STEPS_MAX
    }

    /// Tells the node which keys a pipeline will name, so that it can prefetch them. Most commands have their key
    /// first, and a wrong guess costs one look-up. The node itself prefetches for the `SET`s that it batches. `TTL` and
    /// its like get no prefetch here, since that would read their values.
    pub(super) fn look_ahead<'a>(&mut self, commands: impl Iterator<Item = Args<'a>>, host: &dyn Host) {
        if let Ok(bucket) = self.session.bucket(host.catalog())
            && bucket.mode == Mode::Available
            && access::has(host, Need::Read(&bucket.name))
        {
            let batches_sets = bucket.conflict.is_lww();
            let mut keys = commands
                .filter(|args| args.len() > 1 && !(batches_sets && matches!(args.at(0), b"SET" | b"set")))
                .filter(|args| !torc_redis::reads_no_value(args.at(0)))
                .map(|args| args.at(1));
            host.look_ahead(bucket.id, &mut keys);
        }
    }

    /// Dispatches a command, given its size on the wire.
    pub(super) fn dispatch(&mut self, args: Args<'_>, bytes: usize, host: &mut dyn Host) {
        if self.must_pause() {
            return self.backlog.push_front(Step::Command(args.to_owned()));
        }
        if self.session.replying == Replying::SkipsNext {
            self.skip_this();
        }
        self.session.steps += COMMAND_STEPS + WORD_STEPS * args.len();
        let (spec, permit) = match self.admit(args, bytes, host) {
            Ok(admitted) => admitted,
            Err(refused) => {
                self.count_rejected(args);
                return self.refuse_before_start(&refused);
            }
        };
        self.session.last_command = spec.name;
        if self.session.shared.redirects.is_on()
            && !self.backlog.is_in_transaction()
            && let Some(moved) = redirects::redirection(spec, args, &mut self.session)
        {
            self.count_rejected(args);
            return self.refuse_before_start(&moved);
        }
        match self.session.tracking {
            Some(_) => self.route_tracked(permit, spec, args, bytes, host),
            None => self.route(permit, spec, args, bytes, host),
        }
    }

    #[inline]
    pub(super) fn route(
        &mut self,
        permit: Permit,
        spec: &'static CommandSpec,
        args: Args<'_>,
        bytes: usize,
        host: &mut dyn Host,
    ) {
        if self.session.transaction.is_some() && !spec.has(AT_ONCE) {
            return match transactions::queue(permit, spec, args, &mut self.session, host) {
                Ok(()) => {
                    self.show_to_monitors(spec, args, host);
                    self.answer_within_batch(b"+QUEUED\r\n");
                }
                Err(refused) => self.refuse_before_start(&refused),
            };
        }
        if spec.is_audited {
            let catalog = Arc::clone(host.catalog());
            access::audit(spec, args, self.session.bucket_name(&catalog), host);
        }
        if spec.has(DATA)
            && !(spec.has(ACROSS) && databases::reaches_beyond_bucket(spec, args))
            && let Some(bucket) = self.session.consistent_bucket(host.catalog())
        {
            self.show_to_monitors(spec, args, host);
            return self.add_to_batch(permit, bucket, spec, args, bytes, host);
        }
        if spec.is_own() && self.joins_batch(spec, args, bytes, host) {
            return;
        }
        self.close_batch();
        // Revoking a user's key closes the connections that use it now, so nothing of an earlier user may be left
        // running.
        let may_change_user = || spec.needs == Needs::Nothing && !spec.has(AT_ONCE) && !access::is_open(host);
        let may_mute = || spec.name == "client" && args.is(1, "reply");
        if !self.pending.is_empty() && (spec.has(IN_TURN) || may_change_user() || may_mute()) {
            self.backlog.push_front(Step::Command(args.to_owned()));
            return self.backlog.push_front(Step::Wait);
        }
        if self.session.transaction.is_some()
            && spec.name == "exec"
            && transactions::job::add_slice(&mut self.session, host)
        {
            self.session.steps += SLICE_STEPS;
            return self.backlog.push_front(Step::Command(args.to_owned()));
        }
        self.show_to_monitors(spec, args, host);
        // CLIENT REPLY does not mute these commands: confirmations of subscriptions are messages, and RESET ends the
        // muting.
        let is_heard = self.muted_from.is_some() && spec.has(SUBSCRIBED | IN_TURN);
        if is_heard {
            self.drop_muted();
        }
        self.handle(permit, spec, args, bytes, host);
        if is_heard {
            self.begin_muted();
        }
    }

    #[inline]
    pub(super) fn show_to_monitors(&mut self, spec: &CommandSpec, args: Args<'_>, host: &dyn Host) {
        if self.session.channels.is_monitored() {
            self.show_if_new(spec, args, host);
        }
    }

    /// Shows a command unless it is memcached's, or was shown when its transaction queued it.
    #[cold]
    fn show_if_new(&mut self, spec: &CommandSpec, args: Args<'_>, host: &dyn Host) {
        if self.framer.is_none() && !self.backlog.is_in_transaction() {
            monitor::show(spec, args, &mut self.session, host);
        }
    }

    fn handle(&mut self, _: Permit, spec: &'static CommandSpec, args: Args<'_>, bytes: usize, host: &mut dyn Host) {
        let handler = match handler_of(spec).map_or_else(|| self.merging_handler(spec, host), Ok) {
            Ok(handler) => handler,
            Err(refused) => {
                self.count_rejected(args);
                return self.refuse(&refused);
            }
        };
        let is_front = self.pending.is_empty();
        let out = if is_front { &mut self.output } else { &mut self.scratch };
        let length = out.len();
        let next_ticket = self.pending.next_ticket();
        let protocol = self.session.protocol;
        let mut call = Call {
            spec,
            args,
            session: &mut self.session,
            host: &mut *host,
            pending: &self.pending,
            reply: Writer { out, protocol },
        };
        let handled = handler(&mut call);
        if spec.is_own() {
            call.session.steps += bytes + call.reply.out.len() - length;
        }
        let operation = operation_of(spec, handled.as_ref().ok());
        match handled {
            Ok(plan) => {
                // The memory budget does not refuse the reply to a change of subscriptions, because the client must
                // learn of the change.
                if !spec.has(NO_MULTI) {
                    self.reserve_reply(is_front, length, false);
                }
                self.carry_out(plan, bytes, host);
            }
            Err(refused) => {
                let out = if is_front { &mut self.output } else { &mut self.scratch };
                out.truncate(length);
                self.answer(|writer| writer.error(&refused.0));
            }
        }
        let before = BeforeHandler {
            next_ticket,
            output_bytes: length,
        };
        self.count_handled(spec, args, operation, before, host);
    }

    /// The handler of a command that not every available bucket supports.
    ///
    /// # Errors
    /// WRONGMODE, NOBUCKET.
    fn merging_handler(&mut self, spec: &CommandSpec, host: &dyn Host) -> Result<Handler, Refused> {
        let Some(handler) = merging_handler_of(spec) else {
            return Err(self.session.needs_agreement(spec.name, host));
        };
        if self.session.bucket(host.catalog())?.conflict == Conflict::Merge {
            return Ok(handler);
        }
        let Refused(line) = self.session.needs_agreement(spec.name, host);
        Err(Refused::of(format!(
            "{line}. For counters and sets that stay available, create a bucket with `--conflict merge`"
        )))
    }

    /// Refuses the command at the front of the input, which has a string too long for any bucket or is too long as a
    /// whole. Its bytes are dropped as they arrive, and the connection stays open.
    pub(super) fn refuse_too_long(&mut self, too_long: TooLong, host: &mut dyn Host) {
        if self.close_if_unauthenticated_beyond_limit(usize::MAX, host) {
            return;
        }
        let words = match too_long {
            TooLong::String(bytes) => {
                let bucket = self.session.visible_bucket(host);
                let limit = bucket.map_or(VALUE_BYTES_MAX, |bucket| bucket.value_bytes_max);
                format!("TOOLARGE the value has {bytes} bytes; the bucket allows {limit} (value_bytes_max)")
            }
            TooLong::Command => format!("TOOLARGE a command may have {COMMAND_BYTES_MAX} bytes; split it"),
        };
        self.parser.pass_over();
        self.refuse_before_start(&Refused::of(words));
    }

    /// Refuses a command before it has begun. In a transaction, this makes EXEC fail.
    pub(super) fn refuse_before_start(&mut self, refused: &Refused) {
        if let Some(transaction) = &mut self.session.transaction {
            transaction.give_up();
        }
        self.refuse(refused);
    }

    /// Answers a command that no handler has seen with an error.
    pub(super) fn refuse(&mut self, refused: &Refused) {
        let line = refused.0.as_bytes();
        self.session.shared.statistics.record_error(line);
        self.session
            .count_request(Operation::Other, Verdict::of_redis_error(line));
        match self.framer {
            Some(_) => self.answer(|writer| write_error(writer.out, &refused.0)),
            None => self.answer(|writer| writer.error(&refused.0)),
        }
    }
}
