//! Imitates nodes of release 0.3.0 in a mixed cluster. They run the current code, which understands every message. So
//! this module checks that nothing is sent or stored that 0.3.0 could not read, and clears the fields that it would not
//! send.

use torc_core::base::features;
use torc_core::cluster::Cluster;
use torc_core::consistent;
use torc_core::model::command::Command;
use torc_core::model::keyspace::Update;
use torc_core::model::read::ReadWant;
use torc_core::model::storage::StoreOp;
use torc_core::model::summary::Detail;
use torc_core::protocol::client_registry::RegistryMessage;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::message::Message;
use torc_core::protocol::tombstone_gc::GcMessage;

use crate::world::World;

impl World {
    /// Panics if a message needs a feature that the cluster lacks, and removes what an older sender would not say.
    pub(super) fn fit_previous_release(&self, from: usize, message: &mut Message) {
        if let Some(feature) = needed_feature(message) {
            assert!(
                self.may_use(from, feature),
                "host {from} sends what an earlier release can't read: {message:?}"
            );
        }
        match message {
            _ if !self.hosts[from].names_no_rates => {}
            Message::Pull(pull) => pull.bytes_per_second = None,
            Message::PullReply(reply) => reply.bytes_per_second = None,
            _ => {}
        }
    }

    /// Panics if a store may raise its format while its node could still go back to 0.3.0.
    pub(super) fn check_previous_format(&self, host: usize, op: &StoreOp) {
        let may_refer = matches!(op, StoreOp::Apply(apply) if apply.may_refer);
        assert!(
            !may_refer || self.may_use(host, features::APPLY_MARKERS),
            "host {host} lets its store write what release 0.3.0 can't read"
        );
        let is_dated = matches!(op, StoreOp::ChangeLog(change) if consistent::is_dated(change));
        assert!(
            !is_dated || self.may_use(host, features::RELEASE_0_6),
            "host {host} saves a log's head that release 0.5.0 can't read"
        );
    }

    pub(crate) fn may_use(&self, host: usize, feature: u64) -> bool {
        let has_it = |cluster: &Cluster| cluster.has_feature(feature);
        has_it(self.ring.cluster()) || self.cluster_at(host).is_some_and(has_it)
    }
}

fn needed_feature(message: &Message) -> Option<u64> {
    match message {
        Message::Read(read)
            if let ReadWant::Range {
                summary: Some(detail), ..
            } = read.want =>
        {
            match detail {
                Detail::Nothing | Detail::Keys | Detail::Count(_) => Some(features::UPKEEP),
                Detail::Fields | Detail::FirstFields | Detail::FirstFieldsDigest => Some(features::RELEASE_0_5),
            }
        }
        Message::TombstoneGc(GcMessage::Ask { is_aged: true, .. })
        | Message::Presence(RegistryMessage::AskRoom)
        | Message::Consistent(ConsistentMessage::Quiescent(_)) => Some(features::UPKEEP),
        Message::Bundle(_)
        | Message::Compare(_)
        | Message::CompareReply(_)
        | Message::StepAside(_)
        | Message::Quotas(_)
        | Message::RelayWrite(_)
        | Message::RelayedWrite(..) => Some(features::RELEASE_0_5),
        Message::Forward(forward) if let Command::Update(key) = &forward.command => {
            matches!(key.update, Update::Chain(_) | Update::Program(_)).then_some(features::RELEASE_0_5)
        }
        Message::Consistent(ConsistentMessage::Group(_, message)) if tells_of_outages(message) => {
            Some(features::RELEASE_0_6)
        }
        Message::Consistent(ConsistentMessage::Numbered(..) | ConsistentMessage::LastNumber(..)) => {
            Some(features::RELEASE_0_6)
        }
        Message::ReadBatch(_) => Some(features::READ_BATCHES),
        Message::WriteBatch(_) => Some(features::WRITE_BATCHES),
        Message::Consistent(ConsistentMessage::Lagging) => Some(features::SPLIT_RECOVERY),
        _ => None,
    }
}

fn tells_of_outages(message: &GroupMessage) -> bool {
    match message {
        GroupMessage::Raft(header, _) => header.time.has_outages(),
        GroupMessage::Status(status) => status.time.has_outages(),
        other => matches!(other, GroupMessage::TimeRequest | GroupMessage::TimeReport(_)),
    }
}
