//! Sends messages to other nodes: those about one Raft group, and those that clients publish with `PUBLISH`.

use bytes::Bytes;

use crate::base::id::{GroupId, NodeId};
use crate::protocol::consistent::{ConsistentMessage, GroupMessage};
use crate::protocol::message::Message;
use crate::site::Site;

pub(super) fn send_about_group(to: &[NodeId], group: GroupId, message: GroupMessage, site: &mut Site) {
    if !to.is_empty() {
        site.send(
            to,
            Message::Consistent(ConsistentMessage::Group(group, Box::new(message))),
        );
    }
}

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
