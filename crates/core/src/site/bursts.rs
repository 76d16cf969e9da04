//! Sending: the bundles that a node fills during a burst, and sends at its end. Acknowledgements and refusals have
//! bundles of their own, since they leave a send queue before anything else.

use crate::base::id::NodeId;
use crate::protocol::bundle::{BUNDLE_BYTES_MAX, BUNDLE_ITEMS_MAX};
use crate::protocol::effect::Effect;
use crate::protocol::message::{Message, Urgency};
use crate::site::Site;

/// A bundle begins with room for the commands of one usual pipeline.
const ITEMS_EXPECTED: usize = 16;

/// The items that wait for one peer.
#[derive(Debug)]
pub(super) struct OpenBundle {
    to: NodeId,
    urgency: Urgency,
    items: Vec<Message>,
    bytes: usize,
}

impl Site {
    /// Sends a message to other nodes. A short one of a client's command waits for the end of the burst. Any other
    /// leaves now, after what has waited for its receivers.
    pub fn send(&mut self, to: &[NodeId], message: Message) {
        if let Some(bytes) = message.bundled_bytes() {
            return self.bundle(to, message, bytes);
        }
        while let Some(at) = self.bundles.iter().position(|open| to.contains(&open.to)) {
            let earlier = self.bundles.remove(at);
            self.send_bundle(earlier);
        }
        self.send_now(to, message);
    }

    pub(crate) fn send_now(&mut self, to: &[NodeId], message: Message) {
        debug_assert!(!to.contains(&self.id), "a node does not send to itself");
        let envelope = Box::new(self.envelope(message));
        self.out.push(Effect::Send {
            to: to.iter().copied().collect(),
            envelope,
        });
    }

    /// Decides which of several equally good peers a read asks. All reads of a burst get the same number, so that they
    /// share a bundle, and those of the next burst get the next.
    pub(crate) fn read_rotation(&mut self) -> usize {
        self.is_rotation_used = true;
        self.rotation
    }

    /// True if messages or writes wait for [`Self::flush`].
    #[must_use]
    pub(crate) fn has_unflushed(&self) -> bool {
        self.open_commit.is_some() || !self.bundles.is_empty()
    }

    /// Hands the open commit and the open bundles to the driver.
    pub(crate) fn flush(&mut self) {
        self.rotation += usize::from(std::mem::take(&mut self.is_rotation_used));
        self.close_commit();
        let mut bundles = std::mem::take(&mut self.bundles);
        for bundle in bundles.drain(..) {
            self.send_bundle(bundle);
        }
        self.bundles = bundles;
    }

    /// Adds a message of this [weight](Message::bundled_bytes) to the bundles of these nodes.
    fn bundle(&mut self, to: &[NodeId], message: Message, bytes: usize) {
        let Some((&last, others)) = to.split_last() else { return };
        for &node in others {
            self.bundle_for(node, message.clone(), bytes);
        }
        self.bundle_for(last, message, bytes);
    }

    fn bundle_for(&mut self, to: NodeId, mut item: Message, bytes: usize) {
        if let Message::Write(write) = &mut item {
            write.sessions.retain(|session| session.0 == to);
        }
        let urgency = item.urgency();
        let known = self
            .bundles
            .iter()
            .position(|open| open.to == to && open.urgency == urgency);
        let at = known.unwrap_or_else(|| {
            self.bundles.push(OpenBundle {
                to,
                urgency,
                items: Vec::with_capacity(ITEMS_EXPECTED),
                bytes: 0,
            });
            self.bundles.len() - 1
        });
        let open = &mut self.bundles[at];
        open.items.push(item);
        open.bytes += bytes;
        if open.items.len() == BUNDLE_ITEMS_MAX || open.bytes >= BUNDLE_BYTES_MAX {
            let full = self.bundles.remove(at);
            self.send_bundle(full);
        }
    }

    fn send_bundle(&mut self, OpenBundle { to, mut items, .. }: OpenBundle) {
        if items.len() == 1 {
            self.send_now(&[to], items.remove(0));
        } else {
            self.send_now(&[to], Message::Bundle(items));
        }
    }
}
