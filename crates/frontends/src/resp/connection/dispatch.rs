//! Dispatch: sends a command into a transaction, into a job, back to wait for its turn, or to its handler.

use torc_core::base::limits::VALUE_BYTES_MAX;
use torc_core::model::bucket::Mode;

use super::Connection;
use super::backlog::Step;
use crate::resp::absent;
use crate::resp::args::Args;
use crate::resp::call::Call;
use crate::resp::commands::transactions;
use crate::resp::host::Host;
use crate::resp::parser::{COMMAND_BYTES_MAX, TooLong};
use crate::resp::refused::Refused;
use crate::resp::table::{self, AT_ONCE, CommandSpec, DATA, IN_TURN, NO_MULTI, SUBSCRIBED};
use crate::resp::writer::Writer;

/// After this many steps of work, a pipeline pauses until it is resumed, so that other clients get a turn.
const TURN_STEPS_MAX: usize = 1 << 20;
/// The steps that every command counts. The most GETs that one read brings are less than a turn.
const COMMAND_STEPS: usize = 32;
/// The steps that each of its arguments counts.
const WORD_STEPS: usize = 16;
/// The most arguments of a command that the connection answers itself, which it does without a pause.
const OWN_WORDS_MAX: usize = 1 << 14;

impl Connection {
    /// True if other clients should have their turn before [`Self::receive`] is called again.
    #[must_use]
    pub fn must_pause(&self) -> bool {
        self.session.steps > TURN_STEPS_MAX
    }

    /// Tells the node which keys a pipeline will name. Most commands have their key first, and a wrong guess costs one
    /// look-up.
    pub(super) fn look_ahead<'a>(&mut self, commands: impl Iterator<Item = Args<'a>>, host: &dyn Host) {
        if let Ok(bucket) = self.session.bucket(host.catalog())
            && bucket.mode == Mode::Available
        {
            let mut keys = commands.filter(|args| args.len() > 1).map(|args| args.at(1));
            host.look_ahead(bucket.id, &mut keys);
        }
    }

    /// Dispatches a command, given its size on the wire.
    pub(super) fn dispatch(&mut self, args: Args<'_>, bytes: usize, host: &mut dyn Host) {
        if self.must_pause() {
            return self.backlog.push_front(Step::Command(args.to_owned()));
        }
        self.session.steps += COMMAND_STEPS + WORD_STEPS * args.len();
        let spec = match self.look_up(args) {
            Ok(spec) => spec,
            Err(refused) => return self.refuse_before_start(&refused),
        };
        if self.session.transaction.is_some() && !spec.has(AT_ONCE) {
            return match transactions::queue(spec, args, &mut self.session, host) {
                Ok(()) => self.answer(|writer| writer.simple("QUEUED")),
                Err(refused) => self.refuse_before_start(&refused),
            };
        }
        if spec.has(DATA)
            && let Some(bucket) = self.session.consistent_bucket(host.catalog())
        {
            return self.gather(bucket, spec, args, bytes, host);
        }
        self.seal();
        if spec.has(IN_TURN) && !self.slots.is_empty() {
            self.backlog.push_front(Step::Command(args.to_owned()));
            return self.backlog.push_front(Step::Wait);
        }
        self.handle(spec, args, bytes, host);
    }

    fn look_up(&self, args: Args<'_>) -> Result<&'static CommandSpec, Refused> {
        let Some(spec) = table::find(args.at(0)) else {
            return Err(absent::refusal(args.at(0)).unwrap_or_else(|| unknown_command(args)));
        };
        if !spec.takes(args.len()) {
            return Err(Refused::arity(spec.name));
        }
        if args.len() > OWN_WORDS_MAX && spec.is_own() {
            return Err(Refused::of(format!(
                "TOOLARGE '{}' may have {OWN_WORDS_MAX} words; split it into several commands",
                spec.name
            )));
        }
        if self.session.only_listens() && !spec.has(SUBSCRIBED) {
            return Err(Refused::of(format!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in \
                 this context",
                spec.name
            )));
        }
        Ok(spec)
    }

    fn handle(&mut self, spec: &'static CommandSpec, args: Args<'_>, bytes: usize, host: &mut dyn Host) {
        let Some(handler) = spec.handler else {
            let refused = self.session.needs_agreement(spec.name, host.catalog());
            return self.refuse(&refused);
        };
        let is_front = self.slots.is_empty();
        let out = if is_front { &mut self.output } else { &mut self.scratch };
        let length = out.len();
        let protocol = self.session.protocol;
        let mut call = Call {
            spec,
            args,
            session: &mut self.session,
            host: &mut *host,
            slots: &self.slots,
            reply: Writer { out, protocol },
        };
        let handled = handler(&mut call);
        if spec.is_own() {
            call.session.steps += bytes + call.reply.out.len() - length;
        }
        match handled {
            Ok(plan) => {
                // Subscriptions have changed, and the client must learn it.
                if !spec.has(NO_MULTI) {
                    self.reserve_reply(is_front, length, false);
                }
                self.place(plan, bytes, host);
            }
            Err(refused) => {
                let out = if is_front { &mut self.output } else { &mut self.scratch };
                out.truncate(length);
                self.refuse(&refused);
            }
        }
    }

    /// The command at the front of the input has a string that no bucket takes, or is too long as a whole. It is
    /// dropped as it comes, and the connection goes on.
    pub(super) fn refuse_too_long(&mut self, too_long: TooLong, host: &dyn Host) {
        let words = match too_long {
            TooLong::String(bytes) => {
                let bucket = self.session.bucket(host.catalog());
                let limit = bucket.map_or(VALUE_BYTES_MAX, |bucket| bucket.value_bytes_max);
                format!("TOOLARGE the value has {bytes} bytes; the bucket allows {limit} (value_bytes_max)")
            }
            TooLong::Command => format!("TOOLARGE a command may have {COMMAND_BYTES_MAX} bytes; split it"),
        };
        self.parser.pass_over();
        self.refuse_before_start(&Refused::of(words));
    }

    /// An error before a command has begun. In a transaction, EXEC will be refused.
    pub(super) fn refuse_before_start(&mut self, refused: &Refused) {
        if let Some(transaction) = &mut self.session.transaction {
            transaction.give_up();
        }
        self.refuse(refused);
    }
}

fn unknown_command(args: Args<'_>) -> Refused {
    let mut text = format!("ERR unknown command '{}', with args beginning with: ", args.shown(0));
    for index in 1..args.len() {
        if text.len() >= 128 {
            break;
        }
        text.push_str(&format!("'{}' ", args.shown(index)));
    }
    Refused::of(text)
}
