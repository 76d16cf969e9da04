//! Sends messages about one Raft group to other nodes.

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
