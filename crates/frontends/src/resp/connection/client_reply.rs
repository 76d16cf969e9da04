//! `CLIENT REPLY OFF` and `SKIP`, by which a client asks for no replies. Commands run as always, and what they have
//! written is taken off the output before it can be sent.

use super::Connection;
use super::backlog::Step;
use crate::resp::session::Replying;

impl Connection {
    /// Applies CLIENT REPLY. The caller has waited for the replies to all earlier commands.
    pub(super) fn set_replying(&mut self, wanted: Replying) {
        if self.backlog.is_in_transaction() {
            return self.answer(|writer| writer.error("ERR CLIENT REPLY is not allowed inside a transaction"));
        }
        self.drop_muted();
        if (self.session.replying, wanted) != (Replying::Off, Replying::SkipsNext) {
            self.session.replying = wanted;
        }
        self.begin_muted();
        if wanted == Replying::On {
            self.answer(|writer| writer.ok());
        }
    }

    /// Marks the end of the output, if replies are off, so that what follows can be dropped.
    #[inline]
    pub(super) fn begin_muted(&mut self) {
        self.muted_from = (self.session.replying != Replying::On).then_some(self.output.len());
    }

    #[inline]
    pub(super) fn drop_muted(&mut self) {
        if let Some(length) = self.muted_from.take() {
            self.output.truncate(length);
        }
    }

    /// Makes the command that is being dispatched the one whose reply is skipped.
    #[cold]
    pub(super) fn skip_this(&mut self) {
        self.session.replying = Replying::Skips;
        self.backlog.push_front(Step::EndOfSkip);
    }

    pub(super) fn end_skip(&mut self) {
        if self.session.replying == Replying::Skips {
            self.drop_muted();
            self.session.replying = Replying::On;
        }
    }
}
