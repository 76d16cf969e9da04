//! `PUBLISH` across nodes, whatever the kind of the client's bucket. A message goes to every reachable peer, and each
//! node's driver (the server around this crate) passes it to its own subscribers. The core does not route by
//! subscription: `client_registry` replicates the lists of subscriptions, but delivery does not depend on them.

use bytes::Bytes;

use crate::base::id::NodeId;
use crate::protocol::consistent::ConsistentMessage;
use crate::protocol::effect::Effect;
use crate::protocol::message::Message;
use crate::site::Site;

/// Sends a published message to all reachable peers, for their subscribers. It is delivered at most once.
pub fn publish(channel: Bytes, message: Bytes, site: &mut Site) {
    let peers: Vec<NodeId> = site.peers.up().collect();
    if !peers.is_empty() {
        site.send(
            &peers,
            Message::Consistent(ConsistentMessage::Published(channel, message)),
        );
    }
}

/// Publishes a message that a job has produced, to the subscribers of the peers and of this node.
pub(super) fn publish_from_job(channel: Bytes, message: Bytes, site: &mut Site) {
    publish(channel.clone(), message.clone(), site);
    deliver_locally(channel, message, site);
}

/// Hands a published message to this node's subscribers.
pub(super) fn deliver_locally(channel: Bytes, message: Bytes, site: &mut Site) {
    site.out.push(Effect::Published { channel, message });
}
