//! Checks that nothing is sent or stored that the previous release could not read, until the upgrade is final. Its
//! nodes run the current code here, which understands every message.

use torc_core::base::features;
use torc_core::cluster::Cluster;
use torc_core::consistent;
use torc_core::model::storage::StoreOp;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::message::Message;

use crate::world::World;

impl World {
    pub(super) fn check_previous_protocol(&self, from: usize, message: &Message) {
        assert!(
            !is_new(message) || self.is_final_at(from),
            "host {from} sends what the previous release can't read: {message:?}"
        );
    }

    pub(super) fn check_previous_format(&self, host: usize, op: &StoreOp) {
        let is_dated = matches!(op, StoreOp::ChangeLog(change) if consistent::is_dated(change));
        assert!(
            !is_dated || self.is_final_at(host),
            "host {host} saves a log's head that the previous release can't read"
        );
    }

    fn is_final_at(&self, host: usize) -> bool {
        let is_final = |cluster: &Cluster| cluster.has_feature(features::RELEASE_0_6);
        is_final(self.ring.cluster()) || self.cluster_at(host).is_some_and(is_final)
    }
}

fn is_new(message: &Message) -> bool {
    match message {
        Message::Consistent(ConsistentMessage::Group(_, message)) => {
            tells_of_outages(message)
                || matches!(
                    **message,
                    GroupMessage::PulledWithLoss(..) | GroupMessage::FollowerCalls(..)
                )
        }
        Message::Consistent(ConsistentMessage::Numbered(..) | ConsistentMessage::LastNumber(..)) => true,
        _ => false,
    }
}

fn tells_of_outages(message: &GroupMessage) -> bool {
    match message {
        GroupMessage::Raft(header, _) => header.time.has_outages(),
        GroupMessage::Status(status) => status.time.has_outages(),
        other => matches!(other, GroupMessage::TimeRequest | GroupMessage::TimeReport(_)),
    }
}
