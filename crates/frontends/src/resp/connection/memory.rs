//! A connection's memory accounting and backpressure: what it holds, and what it does at its limit.

use bytes::BytesMut;
use torc_core::model::outcome::{Cause, Failure};

use super::Connection;
use crate::resp::pubsub::subscriber::Subscriber;
use crate::resp::wire::refused::{Refused, of_failure};
use crate::resp::wire::writer::Writer;

/// Most commands of one connection that wait for their reply.
const PENDING_MAX: usize = 1_024;
/// Most pending commands whose reply may be as long as a stored value. Their length is guessed from earlier replies; if
/// the guess is wrong, this many of the longest values are in memory at once.
const AWAITED_MAX: usize = 64;
/// Most bytes that pending commands and unsent replies hold, or are expected to hold, before the connection takes no
/// more input. The limit is lower while all connections together hold much.
const HELD_BYTES_MAX: usize = 16 << 20;
/// A reply of this many bytes is sent whatever the other connections hold.
pub(super) const SHORT_REPLY_BYTES: usize = 16 << 10;

impl Connection {
    /// Sets the connection's memory limit. With a low limit it starts fewer commands at a time, and refuses long
    /// replies that don't fit.
    pub fn may_hold(&mut self, bytes: usize) {
        self.held_bytes_max = bytes;
    }

    /// True if one more command may be under way.
    pub(super) fn has_room(&self) -> bool {
        self.room() > 0
    }

    /// How many more commands may be under way.
    pub(super) fn room(&self) -> usize {
        let expected = self.pending.awaited() * self.reply_size.bytes();
        let under_way = self.pending.bytes() + self.batch_bytes() + self.unread_bytes() + expected;
        let bytes_left = self.held_bytes_max.min(HELD_BYTES_MAX).saturating_sub(under_way);
        let of_bytes = bytes_left.div_ceil(self.reply_size.bytes().max(1));
        let of_awaited = AWAITED_MAX.saturating_sub(self.pending.awaited());
        of_bytes
            .min(of_awaited)
            .min(PENDING_MAX.saturating_sub(self.pending.len()))
    }

    /// The connection's memory: pending commands, unsent replies and messages, and subscriptions. The caller counts the
    /// input.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let commands = self.pending.bytes() + self.batch_bytes() + self.queued_bytes() + self.parser.held_bytes();
        // Pub/sub messages in the inbox count only while the client has output left to read.
        let waiting = |subscriber: &Subscriber| {
            if self.output.is_empty() {
                0
            } else {
                subscriber.waiting_bytes()
            }
        };
        let subscribed = self
            .session
            .subscriber
            .as_ref()
            .map_or(0, |subscriber| subscriber.bytes() + waiting(subscriber));
        let tracked = self.session.tracking.as_ref().map_or(0, |tracking| tracking.bytes());
        commands + tracked + self.reserved_bytes + self.output.len() + subscribed
    }

    /// How many replies were refused for lack of memory since the last call.
    pub fn take_over_budget(&mut self) -> u64 {
        std::mem::take(&mut self.over_budget)
    }

    /// Replaces the reply just written from `start` on with an error, if it is long and exceeds the memory budget.
    /// `is_front` says that the reply is in the output, not in `scratch` behind earlier commands. `has_changed` says
    /// that the command may have written, which the error must admit.
    pub(super) fn reserve_reply(&mut self, is_front: bool, start: usize, has_changed: bool) {
        let out = if is_front { &self.output } else { &self.scratch };
        if !self.has_room_for(out.len() - start) {
            self.refuse_reply(is_front, start, has_changed);
        }
    }

    /// The longest reply that fits, given that it replaces the `gathered` bytes which were collected for it.
    pub(super) fn room_for_reply(&self, gathered: usize) -> usize {
        let others = self.held_bytes().saturating_sub(gathered);
        self.held_bytes_max.saturating_sub(others).max(SHORT_REPLY_BYTES)
    }

    /// True if a reply of this many bytes, which the connection already holds, may stay.
    pub(super) fn has_room_for(&self, bytes: usize) -> bool {
        bytes <= SHORT_REPLY_BYTES || self.held_bytes() + self.scratch.len() <= self.held_bytes_max
    }

    /// Replaces the reply from `start` on with an error that says that memory is short.
    pub(super) fn refuse_reply(&mut self, is_front: bool, start: usize, has_changed: bool) {
        self.over_budget += 1;
        let out = if is_front { &mut self.output } else { &mut self.scratch };
        // Copying also frees the capacity that the reply took.
        *out = BytesMut::from(&out[..start]);
        let protocol = self.session.protocol;
        let words = if has_changed {
            "UNKNOWN the command was run, but clients hold as many bytes as they may (limits.in_flight_bytes_max), and \
             the answer is long"
                .into()
        } else {
            of_failure(&Failure::refused(Cause::NoMemory))
        };
        Writer { out, protocol }.error(&words);
    }

    /// The memory of a transaction that is being queued or run, of the watched keys and of the backlog.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        let queued = self
            .session
            .transaction
            .as_ref()
            .map_or(0, |transaction| transaction.bytes);
        queued + self.session.watches.bytes() + self.backlog.bytes()
    }

    /// Refuses partial input whose rest exceeds the memory budget, when nothing in flight would free any. A command at
    /// the front of `input` is refused and its rest skipped; a transaction is dropped, and its EXEC will be refused.
    pub fn refuse_begun(&mut self, input: &[u8]) {
        let refused = Refused::of(
            "BUSY clients hold as many bytes as they may (limits.in_flight_bytes_max); send the command again in a \
             moment",
        );
        if let Some(transaction) = &mut self.session.transaction {
            transaction.give_up();
        }
        if self.framer.is_none() && self.parser.pass_over() {
            self.refuse(&refused);
        } else if !input.is_empty() {
            // A line without an end: nobody can tell where the next command begins.
            self.close(refused.0);
        }
    }

    /// Answers an error, and ends the connection once it is sent.
    pub fn close(&mut self, words: impl Into<std::borrow::Cow<'static, str>>) {
        self.refuse(&Refused::of(words));
        self.is_closing = true;
    }
}
