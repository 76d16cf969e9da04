//! Write replication with a sloppy quorum: sends records of one partition to the other replicas in parallel with the
//! local commit, until w hold them durably. A *fallback*, the next node on the ring, takes a hint for each unreachable
//! replica, unless the write is `strict`. After a ring change replicas refuse the records, and the coordinator plans
//! anew.

use smallvec::SmallVec;

use crate::available::coordinator::busy_replicas::BusyReplicas;
use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::relay::Relayed;
use crate::available::coordinator::ring_mismatch::OtherRing;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::causality::Timestamp;
use crate::model::outcome::{Answered, Cause};
use crate::model::quorum::{QuorumSize, Replica, Replicas, Tally, Verdict};
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Records, Refusal, WriteResult};
use crate::site::Site;
use crate::site::event::Event;

/// How often a write is sent again to a node that refuses it for an old session token. Each node rotates its token, so
/// that it can refuse long-delayed writes.
const SESSION_RETRIES_MAX: usize = 3;

/// Who gave the records their dots or timestamps (*stamped* them), and whether fallbacks count towards w.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StampedBy {
    /// A replica.
    Replica {
        /// Only replicas count towards w; no fallback is asked.
        strict: bool,
    },
    /// A fallback for this replica.
    Fallback(NodeId),
}

/// What all attempts of a write have in common.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub meta: Meta,
    pub size: QuorumSize,
    pub space: Space,
    pub stamped_by: StampedBy,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum ReplicationState {
    /// More acknowledgements are needed.
    Pending,
    /// w replicas hold the write.
    Reached(Answered),
    /// A replica holds a greater timestamp whose coordinator may not have seen this write. Stamp again above it, or a
    /// write acknowledged before this one began would win.
    Superseded(Timestamp),
    /// The ring has changed since this was planned: what was acknowledged does not count any more.
    Outdated,
    /// The quorum can't be reached; some replica may hold the write.
    Failed(Cause),
}

#[derive(Debug)]
pub(crate) struct Replication {
    write: Write,
    attempt: Attempt,
    /// At least one.
    pub records: Records,
    tally: Tally,
    /// The nodes that have refused this node's session token as too old, once for each refusal.
    retries: SmallVec<NodeId, 4>,
    /// Unused fallbacks, best first.
    fallbacks: SmallVec<Replica, 3>,
    /// The fallbacks in use, each with the replica that it covers.
    hired: SmallVec<(NodeId, NodeId), 2>,
    /// Nodes at which these records won: whatever they stamp from then on has seen them.
    taken_by: SmallVec<NodeId, 3>,
    /// The greatest timestamp that has beaten these records without having seen them.
    superseded_by: Option<Timestamp>,
    /// The write accepts losing to a greater timestamp: a replica that holds one counts like any other.
    pub yields: bool,
    /// How many replicas have refused because their disk is full.
    full: u8,
    /// Nodes to retry, which have refused because their ring differs from this node's.
    other_ring: OtherRing,
    busy: BusyReplicas,
    relayed: Option<Box<Relayed>>,
}

impl Replication {
    /// Sends the records to the other replicas. The local commit, of the record or of a hint, is already under way.
    #[must_use]
    pub(crate) fn start(write: Write, number: u16, replicas: &Replicas, records: Records, site: &mut Site) -> Self {
        let op = write.meta.id;
        let epoch = replicas.epoch;
        let attempt = Attempt { op, number, epoch };
        let mut to: SmallVec<NodeId, 3> = SmallVec::new();
        let mut away: SmallVec<Replica, 3> = SmallVec::new();
        for replica in replicas.writers() {
            if !site.is_reachable(replica.node) {
                away.push(replica);
            } else if replica.node != site.id {
                to.push(replica.node);
            }
        }
        let mut fallbacks = match write.stamped_by {
            StampedBy::Replica { strict: true } => SmallVec::new(),
            _ => site.fallbacks(&records[0].0),
        };
        let mut tally = Tally::of_write(replicas, write.size, site.routing.own_dc());
        let mut hired = SmallVec::new();
        if let StampedBy::Fallback(replica) = write.stamped_by {
            let own = fallbacks.iter().position(|fallback| fallback.node == site.id);
            if let Some(own) = own.map(|own| fallbacks.remove(own)) {
                let dc = site.routing.dc_of(replica);
                tally.assign_fallback(own, Replica { node: replica, dc }, &site.routing.share_machine());
                hired.push((own.node, replica));
            }
            if let Some(at) = away.iter().position(|other| other.node == replica) {
                away.remove(at);
                tally.fail(replica);
            }
        }
        // This node stamped as a replica, and may have become a fallback since.
        fallbacks.retain(|fallback| fallback.node != site.id);
        // A fallback could not send the records again to a replica that the relay has not reached.
        let relayed = match write.stamped_by {
            StampedBy::Replica { .. } => Relayed::send(&mut to, attempt, &records, write.space, site),
            StampedBy::Fallback(_) => None,
        };
        if !to.is_empty() {
            site.watch_remote_writes(attempt, &to, &records);
            site.ask_merge(&to, Some(attempt), records.clone(), write.space);
        }
        let mut replication = Self {
            write,
            attempt,
            records,
            tally,
            retries: SmallVec::new(),
            fallbacks,
            hired,
            taken_by: SmallVec::inline([site.id]),
            superseded_by: None,
            yields: false,
            full: 0,
            other_ring: OtherRing::default(),
            busy: BusyReplicas::default(),
            relayed,
        };
        for node in to {
            if (site.missed).is_sent_in_vain(node, site.peers.heard_at(node), site.now.time) {
                replication.record_missed(node, site);
            }
        }
        if !away.is_empty() {
            away.iter().for_each(|replica| replication.tally.fail(replica.node));
            replication.replace(&away, site);
        }
        replication
    }

    /// Handles an event and returns the new state.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> ReplicationState {
        self.bypass_relays(&event, site);
        match event {
            Event::Wrote(from, attempt, result) if attempt == self.attempt.number => self.on_wrote(from, &result, site),
            // It refers to the operation's read or to an earlier write, not to this one.
            Event::Refused(_, attempt, _) if attempt != 0 && attempt != self.attempt.number => {}
            Event::Refused(from, _, Refusal::StaleSession) => self.on_stale_session(from, site),
            Event::Refused(from, _, Refusal::WrongEpoch) => self.other_ring.record(from, self.write.meta, site),
            Event::Refused(from, _, Refusal::Busy) if !active(Mutant::BusyReplicaLost) => self.on_busy(from, site),
            Event::Refused(from, ..) | Event::PeerDown(from) => self.lose(from, site),
            Event::Check => {
                let mut due = self.busy.take_due(site.now.time);
                due.retain(|node| self.tally.awaits(*node));
                if !self.is_outdated(site) {
                    due.extend(self.other_ring.take_due(site));
                }
                due.iter().for_each(|&node| self.send_again(node, site));
            }
            Event::Deadline => return ReplicationState::Failed(Cause::deadline(&self.tally)),
            _ => {}
        }
        if !self.other_ring.is_empty() && self.is_outdated(site) && self.tally.verdict() != Verdict::Reached {
            return ReplicationState::Outdated;
        }
        self.state()
    }

    /// Sends the records directly to the replicas whose relay has failed, or takes long.
    fn bypass_relays(&mut self, event: &Event, site: &mut Site) {
        let Some(relayed) = &mut self.relayed else { return };
        let mut nodes = match event {
            Event::Refused(relay, ..) | Event::PeerDown(relay) => relayed.take_behind(*relay),
            Event::Check => relayed.take_due(site.now.time),
            _ => return,
        };
        nodes.retain(|node| self.tally.awaits(*node));
        nodes.iter().for_each(|&node| self.send_again(node, site));
    }

    /// Sends the same records to the current replicas, this node included. No earlier acknowledgement counts: its
    /// sender may have left since and come back empty.
    pub(crate) fn restart(&mut self, attempt: u16, site: &mut Site) -> ReplicationState {
        let replicas = site.routing.replicas_of(&self.records[0].0);
        let mut again = Self::start(self.write, attempt, &replicas, self.records.clone(), site);
        again.yields = self.yields;
        if active(Mutant::OldAckCounts) {
            self.taken_by.iter().for_each(|node| again.tally.count(*node));
        }
        again.ask_own(site);
        *self = again;
        self.state()
    }

    /// With no local commit under way, this node merges the records like any other replica, if it is one.
    pub(crate) fn ask_own(&self, site: &mut Site) {
        if self.tally.has_replica(site.id) {
            site.ask_merge(&[site.id], Some(self.attempt), self.records.clone(), self.write.space);
        }
    }

    fn is_outdated(&self, site: &Site) -> bool {
        site.routing.epoch_at(site.routing.place_of(&self.records[0].0)) != self.attempt.epoch
    }

    /// Has anti-entropy compare the partition with this replica first.
    fn mark_dirty(&self, replica: NodeId, site: &mut Site) {
        let (partition, bucket) = site.routing.place_of(&self.records[0].0);
        site.dirty.push((partition, bucket, replica));
    }

    #[must_use]
    pub(crate) fn state(&self) -> ReplicationState {
        if let Some(timestamp) = self.superseded_by
            && !self.yields
        {
            return ReplicationState::Superseded(timestamp);
        }
        let answered = Answered::of(&self.tally);
        match self.tally.verdict() {
            _ if active(Mutant::QuorumOfOne) && answered.answered > 0 => ReplicationState::Reached(answered),
            Verdict::Pending => ReplicationState::Pending,
            Verdict::Reached => ReplicationState::Reached(answered),
            Verdict::Unreachable if self.full == answered.n => ReplicationState::Failed(Cause::DiskFull),
            Verdict::Unreachable => ReplicationState::Failed(Cause::NotEnoughReplicas {
                needed: self.tally.needed(),
                answered: answered.answered,
                n: answered.n,
            }),
        }
    }

    /// A node is too backlogged to take the records. The quorum may be reached without it, so anti-entropy is told in
    /// any case.
    fn on_busy(&mut self, node: NodeId, site: &mut Site) {
        if !self.tally.awaits(node) {
            return;
        }
        if !self.tally.is_fallback(node) && node != site.id {
            self.mark_dirty(node, site);
            self.record_missed(node, site);
        }
        if self.busy.stays_busy(node) && !self.fallbacks.is_empty() {
            self.lose(node, site);
        } else {
            self.busy.record(node, self.write.meta, site);
        }
    }

    /// A replica or its fallback can't take the write: the next fallback does.
    fn lose(&mut self, node: NodeId, site: &mut Site) {
        if !self.tally.awaits(node) {
            return;
        }
        self.tally.fail(node);
        let covering = self.hired.iter().find(|hired| hired.0 == node);
        let replica = covering.map_or(node, |hired| hired.1);
        let replica = Replica {
            node: replica,
            dc: site.routing.dc_of(replica),
        };
        self.replace(&[replica], site);
    }

    /// Assigns the next fallbacks to replicas that, themselves or through a fallback, can't take the write.
    fn replace(&mut self, lost: &[Replica], site: &mut Site) {
        // The miss is noted even if a fallback is asked: its refusal may come after this write has reached its quorum
        // and ended.
        lost.iter().for_each(|replica| self.record_missed(replica.node, site));
        let is_kept = |replica: &&Replica| self.is_kept_for(replica.node);
        let without: SmallVec<Replica, 3> = lost.iter().filter(|replica| !is_kept(replica)).copied().collect();
        let pairs = (self.tally).take_fallbacks(&mut self.fallbacks, &without, &site.routing.share_machine());
        for &(next, replica) in &pairs {
            self.hired.push((next.node, replica.node));
            site.ask_to_keep(
                next.node,
                replica.node,
                self.attempt,
                self.records.clone(),
                self.write.space,
            );
        }
        for replica in without {
            if pairs.iter().all(|pair| pair.1.node != replica.node) {
                // No node holds a hint for that replica.
                self.mark_dirty(replica.node, site);
            }
        }
    }

    /// Records the records for anti-entropy to send from the local replica.
    fn record_missed(&self, replica: NodeId, site: &mut Site) {
        for (key, record) in &self.records {
            site.record_missed(replica, key, record.weight());
        }
    }

    /// True if a fallback that has not failed covers the replica.
    fn is_kept_for(&self, replica: NodeId) -> bool {
        let stands = |node: NodeId| self.tally.has_counted(node) || self.tally.awaits(node);
        self.hired.iter().any(|hired| hired.1 == replica && stands(hired.0))
    }

    fn on_wrote(&mut self, from: NodeId, result: &WriteResult, site: &mut Site) {
        match result {
            WriteResult::Done { winner: None } => {
                self.taken_by.push(from);
                self.tally.count(from);
            }
            WriteResult::Done {
                winner: Some(timestamp),
            } => {
                // A write that had seen this one has replaced it: stamping again would undo that.
                let had_seen = self.taken_by.contains(&timestamp.dot.actor.node);
                if !had_seen {
                    self.superseded_by = self.superseded_by.max(Some(*timestamp));
                }
                self.tally.count(from);
            }
            WriteResult::DiskFull => {
                self.full += u8::from(!self.tally.is_fallback(from));
                self.lose(from, site);
            }
            WriteResult::Failed => self.lose(from, site),
        }
    }

    /// The receiver has rotated its token since we last heard of it; this operation is live, so it may send again.
    fn on_stale_session(&mut self, from: NodeId, site: &mut Site) {
        self.retries.push(from);
        if self.retries.iter().filter(|node| **node == from).count() > SESSION_RETRIES_MAX {
            self.lose(from, site);
        } else {
            self.send_again(from, site);
        }
    }

    fn send_again(&mut self, to: NodeId, site: &mut Site) {
        let hired = self.hired.iter().find(|hired| hired.0 == to).copied();
        if let Some((fallback, replica)) = hired {
            site.ask_to_keep(fallback, replica, self.attempt, self.records.clone(), self.write.space);
        } else {
            site.ask_merge(&[to], Some(self.attempt), self.records.clone(), self.write.space);
        }
    }

    /// True if so many replicas have a full disk that the others make no quorum.
    pub(crate) fn lacks_space(&self) -> bool {
        self.full > self.tally.n().saturating_sub(self.tally.needed())
    }
}
