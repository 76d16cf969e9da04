//! A connection that has subscriptions: published messages go into its output, between whole replies.

use std::task::Waker;

use super::Connection;
use crate::resp::writer::Writer;

impl Connection {
    /// True if it has subscriptions.
    #[must_use]
    pub fn is_subscribed(&self) -> bool {
        self.session.subscriber.is_some()
    }

    /// Writes the messages that have come; the next one calls `waker`. False if the client reads too slowly and must be closed.
    #[must_use]
    pub fn take_messages(&mut self, waker: &Waker) -> bool {
        let Some(subscriber) = self.session.subscriber.as_ref().filter(|_| !self.is_closing) else {
            return true;
        };
        let keeps_up = subscriber.listen(waker, self.output.len());
        if keeps_up && !self.backlog.is_in_transaction() {
            let (out, protocol) = (&mut self.output, self.session.protocol);
            subscriber.write_messages(&mut Writer { out, protocol });
        }
        keeps_up
    }
}
