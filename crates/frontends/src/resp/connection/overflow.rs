//! Pipeline overflow: a pipeline too long for the node's memory, from a client that reads nothing before it has sent
//! all of it.
//!
//! Each further command is counted and dropped, so that the client gets to read. Then each gets an error reply, and the
//! connection is closed. A mere close would tell the client nothing, and some would send the whole pipeline again.

use bytes::{Buf, BytesMut};

use super::Connection;
use crate::requests::{Operation, Verdict};
use crate::resp::wire::parser::Parsed;
use crate::resp::wire::writer::Writer;

/// Errors are written while the output has fewer bytes.
const OUTPUT_BYTES_MAX: usize = 64 << 10;

/// The commands that were dropped.
#[derive(Debug)]
pub(super) struct Overflow {
    words: String,
    unanswered: u64,
}

impl Connection {
    /// Lets this many bytes of output stay unread without blocking further commands.
    pub fn may_leave_unread(&mut self, bytes: usize) {
        self.unread_bytes_allowed = bytes;
    }

    /// The unread bytes of output beyond that allowance. They count against the connection's limits.
    pub(super) fn unread_bytes(&self) -> usize {
        self.output.len().saturating_sub(self.unread_bytes_allowed)
    }

    /// Refuses all commands that are still in the input or arrive later. `bytes_max` is the limit that the error names.
    pub fn refuse_rest(&mut self, bytes_max: usize) {
        let words = format!(
            "TOOLARGE this command was not run: its pipeline and the unread replies exceed the {bytes_max} bytes that \
             are free for it (memory_max, limits.in_flight_bytes_max); send shorter pipelines"
        );
        if self.framer.is_some() {
            return self.close(words);
        }
        // The rest of a transaction may be in the backlog, and must not run by itself.
        if let Some(transaction) = &mut self.session.transaction {
            transaction.give_up();
        }
        self.overflow = Some(Overflow { words, unanswered: 0 });
    }

    /// True after [`Self::refuse_rest`].
    #[must_use]
    pub fn is_refusing(&self) -> bool {
        self.overflow.is_some()
    }

    /// True if it is refusing, and every command so far has its reply in the output.
    #[must_use]
    pub fn has_refused_all(&self) -> bool {
        let has_answered = self.overflow.as_ref().is_some_and(|overflow| overflow.unanswered == 0);
        has_answered && !self.parser.is_passing_over() && self.has_nothing_under_way()
    }

    fn has_nothing_under_way(&self) -> bool {
        self.pending.is_empty() && self.backlog.is_empty() && self.batch.is_none()
    }

    /// True if [`Self::write_refusals`] would write some.
    pub(super) fn has_refusals_to_write(&self) -> bool {
        self.overflow.as_ref().is_some_and(|overflow| overflow.unanswered > 0)
            && self.has_nothing_under_way()
            && self.output.len() < OUTPUT_BYTES_MAX
    }

    pub(super) fn drop_commands(&mut self, input: &mut BytesMut, bulk_bytes_max: usize) {
        let Some(overflow) = &mut self.overflow else { return };
        loop {
            match self.parser.next(input, bulk_bytes_max) {
                Parsed::Command { bytes, arguments } => {
                    let spans = self.parser.lend();
                    self.parser.give_back(spans, arguments);
                    input.advance(bytes);
                }
                Parsed::Inline { bytes, .. } => input.advance(bytes),
                Parsed::TooLong(_) => drop(self.parser.pass_over()),
                Parsed::Nothing { bytes } => {
                    input.advance(bytes);
                    continue;
                }
                // A long command is not kept until it is whole.
                Parsed::Incomplete if !self.parser.is_passing_over() && self.parser.pass_over() => {}
                Parsed::Incomplete => return,
                Parsed::Broken(_) => {
                    self.is_closing = true;
                    return input.clear();
                }
            }
            overflow.unanswered += 1;
        }
    }

    pub(super) fn write_refusals(&mut self) {
        while self.has_refusals_to_write()
            && let Some(overflow) = &mut self.overflow
        {
            let out = &mut self.output;
            let protocol = self.session.protocol;
            Writer { out, protocol }.error(&overflow.words);
            overflow.unanswered -= 1;
            self.session.count_request(Operation::Other, Verdict::Refused);
        }
    }
}
