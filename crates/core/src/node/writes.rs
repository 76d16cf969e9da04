//! The writes that peers send: checks each, and hands it to the local replica or to the hints. A request carries the
//! *epoch* of its partition, and is *in time* if that is still current here.

use smallvec::SmallVec;

use crate::available::replica::Asker;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::protocol::message::{Message, Refusal, WriteRecords, WriteReply, WriteResult};
use crate::site::event::Event;

impl Node {
    pub(super) fn on_write_reply(&mut self, from: NodeId, reply: WriteReply) {
        if matches!(reply.result, WriteResult::Done { .. }) {
            self.site.remote_writes.on_acknowledged(from, reply.op, reply.attempt);
        }
        if !self.hints.on_reply(from, &reply, &mut self.site) {
            self.site
                .notify(reply.op, Event::Wrote(from, reply.attempt, reply.result));
        }
    }

    /// True if this node's token among those of a write's receivers is recent.
    fn accepts_session(&self, sessions: &[(NodeId, u64)]) -> bool {
        let own = sessions.iter().find(|session| session.0 == self.site.id);
        self.site.peers.accepts(own.map_or(0, |session| session.1))
    }

    pub(super) fn on_write(&mut self, from: NodeId, write: WriteRecords, cache: &mut dyn CachedRecords) {
        if !self.accepts_session(&write.sessions) {
            self.site.refuse(from, write.op, write.attempt, Refusal::StaleSession);
            return;
        }
        // While a restored disk is being cleaned up, the write would be removed along with the obsolete records.
        if self.site.is_unsettled {
            self.site.refuse(from, write.op, write.attempt, Refusal::CannotStamp);
            return;
        }
        let places = &self.site.routing;
        let place = write.records.first().map(|record| places.place_of(&record.0));
        // Check this first: a node that is no longer a replica must not be taken for a failing one.
        if write.op.is_some() && place.is_some_and(|place| !places.is_in_time(write.epoch, place)) {
            self.site.refuse(from, write.op, write.attempt, Refusal::WrongEpoch);
            return;
        }
        if let Some(replica) = write.fallback_for {
            let mut records = write.records.iter();
            if records.all(|record| self.site.may_be_fallback(replica, &record.0)) {
                self.hints.keep(from, replica, write, &mut self.site);
            } else {
                self.site.refuse(from, write.op, write.attempt, Refusal::NotReplica);
            }
            return;
        }
        if !write.records.iter().all(|record| self.site.routing.is_own(&record.0)) {
            self.site.refuse(from, write.op, write.attempt, Refusal::NotReplica);
            return;
        }
        let asker = write.op.map(|op| Asker {
            node: from,
            op,
            attempt: write.attempt,
            epoch: write.epoch,
        });
        self.local_replica
            .merge(asker, write.records, write.space, &mut self.site, cache);
    }

    /// Passes a write on to the other receivers in this data centre, whatever becomes of it here.
    pub(super) fn on_relay_write(&mut self, coordinator: NodeId, write: WriteRecords, cache: &mut dyn CachedRecords) {
        let site = &mut self.site;
        let is_named = |node: &NodeId| write.sessions.iter().any(|session| session.0 == *node);
        let is_near = |node: &NodeId| site.routing.dc_of(*node) == site.routing.own_dc();
        let others = SmallVec::<_, 3>::from_iter(site.peers.up().filter(is_named).filter(is_near));
        let mut relayed = write.clone();
        if active(Mutant::RelayRenewsTokens) {
            relayed.sessions = site.sessions_of(&others);
        }
        if !others.is_empty() {
            site.send(&others, Message::RelayedWrite(coordinator, relayed));
        }
        self.on_write(coordinator, write, cache);
    }

    /// Takes a write as if its coordinator had sent it.
    pub(super) fn on_relayed_write(&mut self, coordinator: NodeId, write: WriteRecords, cache: &mut dyn CachedRecords) {
        if self.site.peers.is_introduced(coordinator) {
            self.on_write(coordinator, write, cache);
        } else if self.site.peers.is_known(coordinator) {
            self.site
                .refuse(coordinator, write.op, write.attempt, Refusal::NotIntroduced);
        }
    }
}
