//! One record, or a few of one key, on their way to w replicas: the local commit and the other replicas in parallel, each
//! counted only when it is durable there. For a replica that can't be reached another node keeps them, unless only replicas may
//! count (`strict`). If the ring has changed since, replicas refuse them: then whoever spreads them plans anew.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::coordinator::Meta;
use crate::available::coordinator::busy_replicas::BusyReplicas;
use crate::available::coordinator::other_ring::OtherRing;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::causality::{Record, Timestamp};
use crate::model::key::RecordKey;
use crate::model::outcome::{Answered, Cause, Certainty, Failure};
use crate::model::quorum::{QuorumSize, Replica, Replicas, Tally, Verdict, take_fallbacks};
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Refusal, WriteResult};
use crate::site::Site;
use crate::site::event::Event;

/// How often one replica may say that our session token is too old.
const SESSION_RETRIES_MAX: u8 = 3;

/// Who stamped the records, and who else may count for them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StampedBy {
    /// A replica.
    Replica {
        /// Replicas alone count.
        strict: bool,
    },
    /// A node that keeps them for this replica.
    Fallback(NodeId),
}

/// Where a spread stands.
#[derive(Clone, PartialEq, Debug)]
pub enum SpreadState {
    /// More acknowledgements are needed.
    Pending,
    /// w replicas hold it.
    Reached,
    /// A replica holds a greater timestamp, and whoever stamped that may not have known of this write: stamp above it, or a write that was
    /// acknowledged before this one began would stand.
    Outbid(Timestamp),
    /// The ring has changed since this was planned: what was acknowledged does not count any more.
    Outdated,
    /// It can't be reached; some replica may hold it.
    Failed(Failure),
}

#[derive(Debug)]
pub struct Spread {
    meta: Meta,
    attempt: Attempt,
    size: QuorumSize,
    space: Space,
    stamped_by: StampedBy,
    records: Vec<(RecordKey, Arc<Record>)>,
    tally: Tally,
    retries: SmallVec<[(NodeId, u8); 3]>,
    /// Nodes that may yet stand in, best first.
    fallbacks: SmallVec<[Replica; 3]>,
    /// Who keeps the records, and for which replica.
    hired: SmallVec<[(NodeId, NodeId); 2]>,
    /// Who has taken the records as the greatest: what these nodes stamp from then on has seen them.
    taken_by: SmallVec<[NodeId; 3]>,
    outbid: Option<Timestamp>,
    yields: bool,
    full: u8,
    other_ring: OtherRing,
    busy: BusyReplicas,
}

impl Spread {
    /// What is spread.
    #[must_use]
    pub fn records(&self) -> &[(RecordKey, Arc<Record>)] {
        &self.records
    }

    /// Sends the records to the other replicas. This node's own commit is under way: of its copy, or of what it keeps.
    #[must_use]
    pub fn start(
        meta: Meta,
        attempt: u16,
        replicas: &Replicas,
        size: QuorumSize,
        stamped_by: StampedBy,
        space: Space,
        records: Vec<(RecordKey, Arc<Record>)>,
        site: &mut Site,
    ) -> Self {
        let (op, epoch) = (meta.id, replicas.epoch);
        let number = attempt;
        let attempt = Attempt { op, number, epoch };
        let mut to: SmallVec<[NodeId; 3]> = SmallVec::new();
        let mut away: SmallVec<[Replica; 3]> = SmallVec::new();
        for replica in replicas.writers() {
            if !site.is_reachable(replica.node) {
                away.push(replica);
            } else if replica.node != site.id {
                to.push(replica.node);
            }
        }
        let mut fallbacks = match records.first() {
            Some((key, _)) if stamped_by != (StampedBy::Replica { strict: true }) => site.fallbacks(key),
            Some(_) | None => SmallVec::new(),
        };
        let mut tally = Tally::of_write(replicas, size, site.routing.own_dc());
        let mut hired = SmallVec::new();
        if let StampedBy::Fallback(replica) = stamped_by {
            let own = fallbacks.iter().position(|fallback| fallback.node == site.id);
            if let Some(own) = own.map(|own| fallbacks.remove(own)) {
                let dc = site.routing.dc_of(replica);
                tally.hire(own, Replica { node: replica, dc });
                hired.push((own.node, replica));
            }
            if let Some(at) = away.iter().position(|other| other.node == replica) {
                away.remove(at);
                tally.fail(replica);
            }
        }
        // It stamped as a replica, and may have become a fallback since.
        fallbacks.retain(|fallback| fallback.node != site.id);
        if !to.is_empty() {
            site.ask_merge(&to, Some(attempt), records.clone(), space);
        }
        let mut spread = Self {
            meta,
            attempt,
            size,
            space,
            stamped_by,
            records,
            tally,
            retries: SmallVec::new(),
            fallbacks,
            hired,
            taken_by: SmallVec::from_slice(&[site.id]),
            outbid: None,
            yields: false,
            full: 0,
            other_ring: OtherRing::default(),
            busy: BusyReplicas::default(),
        };
        away.iter().for_each(|replica| spread.tally.fail(replica.node));
        spread.replace(&away, site);
        spread
    }

    /// Hands over an event and says where the spread stands.
    pub fn on(&mut self, event: Event, site: &mut Site) -> SpreadState {
        match event {
            Event::Wrote(from, attempt, result) if attempt == self.attempt.number => self.on_wrote(from, &result, site),
            // Of the operation's read, or of a write before this one: it says nothing of this one.
            Event::Refused(_, attempt, _) if attempt != 0 && attempt != self.attempt.number => {}
            Event::Refused(from, _, Refusal::StaleSession) => self.on_stale_session(from, site),
            Event::Refused(from, _, Refusal::WrongEpoch) => self.other_ring.note(from, self.meta, site),
            Event::Refused(from, _, Refusal::Busy) if !active(Mutant::BusyReplicaLost) => self.on_busy(from, site),
            Event::Refused(from, ..) | Event::PeerDown(from) => self.lose(from, site),
            Event::Look => {
                let mut due = self.busy.take_due(site.now.time);
                due.retain(|node| self.is_awaited(*node));
                if !self.is_outdated(site) {
                    due.extend(self.other_ring.take_due(site));
                }
                due.iter().for_each(|&node| self.send_again(node, site));
            }
            Event::Deadline => return SpreadState::Failed(self.deadline()),
            Event::Wrote(..)
            | Event::Read(..)
            | Event::Changed(_)
            | Event::Forwarded(..)
            | Event::LockGranted
            | Event::Carried(_)
            | Event::Child(..) => {}
        }
        if !self.other_ring.is_empty() && self.is_outdated(site) && self.tally.verdict() != Verdict::Reached {
            return SpreadState::Outdated;
        }
        self.state()
    }

    /// Sends the same records to the replicas of now, this node among them: nobody's earlier acknowledgement counts, for who gave it
    /// may have left since and come back with nothing.
    #[must_use]
    pub fn again(&self, attempt: u16, site: &mut Site) -> Self {
        let replicas = self.records.first().map(|(key, _)| site.routing.replicas_of(key));
        let replicas = replicas.unwrap_or_default();
        let mut spread = Self::start(
            self.meta,
            attempt,
            &replicas,
            self.size,
            self.stamped_by,
            self.space,
            self.records.clone(),
            site,
        );
        spread.yields = self.yields;
        if active(Mutant::OldAckCounts) {
            self.taken_by.iter().for_each(|node| spread.tally.count(*node));
        }
        spread.ask_own(site);
        spread
    }

    /// This node has no commit of them under way: if it is a replica, it merges them like any other.
    pub fn ask_own(&self, site: &mut Site) {
        if self.tally.has_replica(site.id) {
            site.ask_merge(&[site.id], Some(self.attempt), self.records.clone(), self.space);
        }
    }

    fn is_outdated(&self, site: &Site) -> bool {
        let place = self.records.first().map(|record| site.routing.place_of(&record.0));
        place.is_some_and(|place| site.routing.epoch_at(place) != self.attempt.epoch)
    }

    /// Lets the greater timestamp stand: a replica that holds it is waited for and counts like any other, for it holds something
    /// that has replaced what was sent.
    pub fn yield_to_winner(&mut self) -> SpreadState {
        self.yields = true;
        self.state()
    }

    /// Where the spread stands.
    #[must_use]
    pub fn state(&self) -> SpreadState {
        if let Some(timestamp) = self.outbid
            && !self.yields
        {
            return SpreadState::Outbid(timestamp);
        }
        if active(Mutant::QuorumOfOne) && self.tally.answered() > 0 {
            return SpreadState::Reached;
        }
        match self.tally.verdict() {
            Verdict::Pending => SpreadState::Pending,
            Verdict::Reached => SpreadState::Reached,
            Verdict::Unreachable => SpreadState::Failed(self.not_enough()),
        }
    }

    /// Whose acknowledgements count so far.
    #[must_use]
    pub fn answered(&self) -> Answered {
        Answered {
            answered: self.tally.answered(),
            n: self.tally.n(),
            sloppy: self.tally.is_sloppy(),
        }
    }

    fn is_awaited(&self, node: NodeId) -> bool {
        self.tally.waiting().any(|waiting| waiting == node)
    }

    /// A node has no room for the records now. The others may be enough, so it is compared with first in any case.
    fn on_busy(&mut self, node: NodeId, site: &mut Site) {
        if !self.is_awaited(node) {
            return;
        }
        let is_fallback = self.tally.is_fallback(node);
        if let Some((key, _)) = self.records.first().filter(|_| !is_fallback && node != site.id) {
            let (partition, bucket) = site.routing.place_of(key);
            site.dirty.push((partition, bucket, node));
        }
        if self.busy.stays_busy(node) && !self.fallbacks.is_empty() {
            self.lose(node, site);
        } else {
            self.busy.note(node, self.meta, site);
        }
    }

    /// A replica, or who stands in for it, takes nothing: the next node in line does.
    fn lose(&mut self, node: NodeId, site: &mut Site) {
        if !self.is_awaited(node) {
            return;
        }
        self.tally.fail(node);
        let stood_in = self.hired.iter().find(|hired| hired.0 == node);
        let replica = stood_in.map_or(node, |hired| hired.1);
        let replica = Replica {
            node: replica,
            dc: site.routing.dc_of(replica),
        };
        self.replace(&[replica], site);
    }

    /// For replicas that take nothing, or whoever stood in for them, the next nodes in line do.
    fn replace(&mut self, lost: &[Replica], site: &mut Site) {
        let is_kept = |replica: &&Replica| self.is_kept_for(replica.node);
        let without: SmallVec<[Replica; 3]> = lost.iter().filter(|replica| !is_kept(replica)).copied().collect();
        let pairs = take_fallbacks(&mut self.fallbacks, &without);
        for &(next, replica) in &pairs {
            self.tally.hire(next, replica);
            self.hired.push((next.node, replica.node));
            site.ask_to_keep(next.node, replica.node, self.attempt, self.records.clone(), self.space);
        }
        let Some((key, _)) = self.records.first() else { return };
        for replica in without {
            if pairs.iter().all(|pair| pair.1.node != replica.node) {
                // Nobody keeps it for that replica: it is compared with first when it is back.
                let (partition, bucket) = site.routing.place_of(key);
                site.dirty.push((partition, bucket, replica.node));
            }
        }
    }

    /// True if a node that was not lost stands in for a replica.
    fn is_kept_for(&self, replica: NodeId) -> bool {
        let stands = |node: NodeId| self.tally.has_counted(node) || self.tally.waiting().any(|waiting| waiting == node);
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
                // One that had seen this write has replaced it: to stamp again would undo that.
                let had_seen = self.taken_by.contains(&timestamp.dot.actor.node);
                self.outbid = self.outbid.max(Some(*timestamp).filter(|_| !had_seen));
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
        let at = self
            .retries
            .iter()
            .position(|retry| retry.0 == from)
            .unwrap_or_else(|| {
                self.retries.push((from, 0));
                self.retries.len() - 1
            });
        self.retries[at].1 += 1;
        if self.retries[at].1 > SESSION_RETRIES_MAX {
            self.lose(from, site);
        } else {
            self.send_again(from, site);
        }
    }

    fn send_again(&mut self, to: NodeId, site: &mut Site) {
        let hired = self.hired.iter().find(|hired| hired.0 == to).copied();
        if let Some((fallback, replica)) = hired {
            site.ask_to_keep(fallback, replica, self.attempt, self.records.clone(), self.space);
        } else {
            site.ask_merge(&[to], Some(self.attempt), self.records.clone(), self.space);
        }
    }

    fn not_enough(&self) -> Failure {
        let (needed, answered, n) = (self.tally.needed(), self.tally.answered(), self.tally.n());
        let cause = if self.full == n {
            Cause::DiskFull
        } else {
            Cause::NotEnoughReplicas { needed, answered, n }
        };
        Failure {
            cause,
            certainty: Certainty::Unknown,
        }
    }

    fn deadline(&self) -> Failure {
        let (needed, answered, n) = (self.tally.needed(), self.tally.answered(), self.tally.n());
        Failure {
            cause: Cause::Deadline { needed, answered, n },
            certainty: Certainty::Unknown,
        }
    }
}
