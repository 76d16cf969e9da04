//! A connection that has subscriptions: published messages go into its output, between whole replies.

use std::task::Waker;

use super::Connection;
use crate::resp::channels::Subscriber;
use crate::resp::writer::Writer;

/// No message is copied into an output that has so many bytes. Many subscribers of one message would hold up the node.
const COPIED_BYTES_MAX: usize = 512 << 10;

impl Connection {
    /// True if it has subscriptions.
    #[must_use]
    pub fn is_subscribed(&self) -> bool {
        self.session.subscriber.is_some()
    }

    /// What the messages weigh that have come and are not written yet.
    #[must_use]
    pub fn message_bytes(&self) -> usize {
        self.session.subscriber.as_ref().map_or(0, Subscriber::waiting_bytes)
    }

    /// What it has left for all subscribers of this node together since this was asked last.
    pub fn take_published_bytes(&mut self) -> usize {
        std::mem::take(&mut self.session.published_bytes)
    }

    /// True if [`Self::take_messages`] has left some. They come before the replies to further commands.
    #[must_use]
    pub fn has_more_messages(&self) -> bool {
        self.has_more_messages
    }

    /// Writes the first messages that have come; the next one calls `waker`. False if the client reads too slowly and must be closed.
    #[must_use]
    pub fn take_messages(&mut self, waker: &Waker) -> bool {
        self.has_more_messages = false;
        let Some(subscriber) = self.session.subscriber.as_ref().filter(|_| !self.is_closing) else {
            return true;
        };
        let keeps_up = subscriber.listen(waker, self.output.len());
        if keeps_up && !self.backlog.is_in_transaction() {
            let (out, protocol) = (&mut self.output, self.session.protocol);
            let bytes = COPIED_BYTES_MAX.saturating_sub(out.len());
            self.has_more_messages = subscriber.write_messages(&mut Writer { out, protocol }, bytes);
        }
        keeps_up
    }
}
