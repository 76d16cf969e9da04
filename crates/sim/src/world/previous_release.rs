//! Imitates nodes of release 0.3.0 in a mixed cluster. They run the current code, which understands every message. So
//! this module checks that no message is sent that 0.3.0 could not read, and clears the fields that it would not send.

use torc_core::base::features;
use torc_core::cluster::Cluster;
use torc_core::model::read::ReadWant;
use torc_core::protocol::client_registry::RegistryMessage;
use torc_core::protocol::consistent::ConsistentMessage;
use torc_core::protocol::message::Message;
use torc_core::protocol::tombstone_gc::GcMessage;

use crate::world::World;

impl World {
    /// Panics if a message needs a feature that the cluster lacks, and removes what an older sender would not say.
    pub(super) fn fit_previous_release(&self, from: usize, message: &mut Message) {
        if let Some(feature) = needed_feature(message) {
            let has_it = |cluster: &Cluster| cluster.has_feature(feature);
            assert!(
                has_it(self.ring.cluster()) || self.cluster_at(from).is_some_and(has_it),
                "host {from} sends what release 0.3.0 can't read: {message:?}"
            );
        }
        match message {
            _ if !self.hosts[from].names_no_rates => {}
            Message::Pull(pull) => pull.bytes_per_second = None,
            Message::PullReply(reply) => reply.bytes_per_second = None,
            _ => {}
        }
    }
}

fn needed_feature(message: &Message) -> Option<u64> {
    match message {
        Message::Read(read) if matches!(read.want, ReadWant::Range { summary: Some(_), .. }) => Some(features::UPKEEP),
        Message::TombstoneGc(GcMessage::Ask { is_aged: true, .. })
        | Message::Presence(RegistryMessage::AskRoom)
        | Message::Consistent(ConsistentMessage::Quiescent(_)) => Some(features::UPKEEP),
        Message::Consistent(ConsistentMessage::Lagging) => Some(features::SPLIT_RECOVERY),
        _ => None,
    }
}
