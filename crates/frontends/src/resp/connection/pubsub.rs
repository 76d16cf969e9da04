//! Message delivery to a subscribed connection: published messages go into its output, between whole replies.

use std::task::Waker;

use torc_core::access::Rights;

use super::Connection;
use crate::resp::pubsub::subscriber::Subscriber;
use crate::resp::wire::writer::Writer;

/// No message is copied into an output that already has this many bytes. Otherwise a message with many subscribers
/// would stall the node.
const COPIED_BYTES_MAX: usize = 512 << 10;

impl Connection {
    /// True if the connection has subscriptions, or has sent MONITOR.
    #[must_use]
    pub fn is_subscribed(&self) -> bool {
        self.session.subscriber.is_some()
    }

    /// Lets the subscriptions get the messages that these rights cover, after the client's user has gained grants.
    pub fn follow_grants(&self, rights: &Rights) {
        if let Some(subscriber) = &self.session.subscriber {
            subscriber.set_rights(rights.clone());
        }
    }

    /// The bytes of the messages that could be written now.
    #[must_use]
    pub fn message_bytes(&self) -> usize {
        let subscriber = if !self.is_closing && !self.backlog.is_in_transaction() {
            self.session.subscriber.as_ref()
        } else {
            None
        };
        subscriber.map_or(0, Subscriber::waiting_bytes)
    }

    /// The bytes that the client has published to subscribers that were behind with reading. The server resets this
    /// when it makes the publisher wait for them.
    pub fn lead_bytes(&mut self) -> &mut usize {
        &mut self.session.lead_bytes
    }

    /// True if [`Self::take_messages`] has left messages in the inbox. They come before the replies to further
    /// commands.
    #[must_use]
    pub fn has_more_messages(&self) -> bool {
        self.has_more_messages
    }

    /// Registers `waker` for the next message. Returns false if the client must be disconnected, because it reads too
    /// slowly or has missed a message.
    #[must_use]
    pub fn listen(&mut self, waker: &Waker) -> bool {
        // A closing connection drops its subscriptions: its last replies may take for ever, and no message will be
        // written.
        if self.is_closing {
            self.session.subscriber = None;
        }
        let subscriber = self.session.subscriber.as_ref();
        subscriber.is_none_or(|subscriber| subscriber.listen(waker, self.output.len()))
    }

    /// Does what [`Self::listen`] does, and writes the first messages that have come.
    #[must_use]
    pub fn take_messages(&mut self, waker: &Waker) -> bool {
        self.has_more_messages = false;
        let keeps_up = self.listen(waker);
        if !self.backlog.is_in_transaction() && !self.awaits_own_flush() {
            self.write_invalidations();
        }
        if let Some(subscriber) = &self.session.subscriber
            && keeps_up
            && !self.backlog.is_in_transaction()
        {
            let out = &mut self.output;
            let protocol = self.session.protocol;
            let bytes = COPIED_BYTES_MAX.saturating_sub(out.len());
            self.has_more_messages = subscriber.write_messages(&mut Writer { out, protocol }, bytes);
        }
        keeps_up
    }
}
