//! Quorum reads by comparison. The coordinator answers from its own replica, and sends the digests of a burst's answers
//! to the fewest peers that complete the quorum. An answer stands once each of them has the same. Any other read goes
//! on as a [round](super::read_round), which merges the replicas' records.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::coordinator::replica_choice::{Breadth, take_spares};
use crate::base::features;
use crate::base::id::{NodeId, OpId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::command::Command;
use crate::model::outcome::{Answered, Outcome};
use crate::model::quorum::{QuorumSize, Replicas, Tally, Verdict};
use crate::protocol::comparison::{COMPARED_BYTES_MAX, COMPARED_READS_MAX, Compare, ComparedRead};
use crate::protocol::message::Message;
use crate::site::Site;
use crate::site::event::{Compared, Event};
use crate::site::local::{Local, Origin};
use crate::site::memory_budget::Reservation;

/// A comparison is its operation's only request.
pub(crate) const ATTEMPT: u16 = 0;

/// The peers that confirm the reads of a set of replicas at a quorum.
#[derive(Debug)]
pub(crate) struct Confirmers {
    pub replicas: Replicas,
    pub r: QuorumSize,
    /// `None` if the reads need a round: this node is no replica, or the quorum can't be met.
    peers: Option<SmallVec<[NodeId; 2]>>,
    /// How long the peers may take.
    wait_us: u64,
    /// A wide read would ask further peers.
    pub has_near_spares: bool,
    lacks_replica: bool,
    pub avoids_slow_peer: bool,
}

impl Confirmers {
    pub(crate) fn choose(replicas: Replicas, r: QuorumSize, site: &mut Site) -> Self {
        let own_dc = site.routing.own_dc();
        let mut tally = Tally::new(&replicas, r.need_or_all(&replicas, own_dc));
        let (mut asked, away): (SmallVec<[_; 3]>, SmallVec<[_; 3]>) = replicas
            .iter()
            .copied()
            .partition(|replica| site.is_reachable(replica.node));
        away.iter().for_each(|replica| tally.fail(replica.node));
        let spares = take_spares(&mut asked, &tally, Breadth::Quorum, site);
        let others = asked.iter().map(|replica| replica.node).filter(|node| *node != site.id);
        let mut peers = SmallVec::from_iter(others);
        peers.sort_unstable();
        let is_possible = peers.len() < asked.len()
            && r.need(&replicas, own_dc).is_ok()
            && tally.verdict() != Verdict::Unreachable
            && (peers.is_empty() || site.has_feature(features::RELEASE_0_5));
        let is_near = |node: &NodeId| site.routing.dc_of(*node) == own_dc && !spares.slow.contains(node);
        Self {
            peers: is_possible.then_some(peers),
            wait_us: spares.after_us,
            has_near_spares: spares.nodes.iter().any(is_near),
            lacks_replica: !away.is_empty(),
            avoids_slow_peer: !spares.slow.is_empty(),
            replicas,
            r,
        }
    }

    /// The peers for a read of this partition. `None` if it needs a round, as one does that asks fallbacks for hints.
    #[inline]
    pub(crate) fn peers_for(&self, place: Place, site: &Site) -> Option<&[NodeId]> {
        if self.lacks_replica && !site.routing.fallbacks(place).is_empty() {
            return None;
        }
        self.peers.as_deref()
    }

    #[must_use]
    pub(crate) fn are(&self, peers: &[NodeId]) -> bool {
        self.peers.as_deref() == Some(peers)
    }

    #[must_use]
    pub(crate) fn answered(&self) -> Answered {
        Answered {
            answered: 1 + self.peers.as_ref().map_or(0, |peers| peers.len() as u8),
            n: self.replicas.len() as u8,
            sloppy: false,
        }
    }
}

/// Who waits for a read, and what it gets if the peers agree.
#[derive(Debug)]
pub(crate) enum Reader {
    /// A get or a view, with its deadline.
    Command(Origin, Command, Time, Outcome),
    /// An operation that reads before it writes.
    Operation(OpId, Compared),
}

/// Reads that the same peers confirm.
#[derive(Debug)]
pub(crate) struct Comparison {
    pub id: OpId,
    /// The peers that have not answered.
    pub peers: SmallVec<[NodeId; 2]>,
    /// When the reads stop waiting for them.
    pub due: Time,
    /// The request, until it is sent.
    reads: Vec<ComparedRead>,
    bytes: usize,
    readers: Vec<Reader>,
    /// The memory of long answers.
    shares: Vec<Reservation>,
    /// One bit for each read: all peers so far have the same, and one has something else.
    same: u64,
    different: u64,
}

impl Comparison {
    pub(crate) fn new(id: OpId, confirmers: &Confirmers, site: &Site) -> Self {
        Self {
            id,
            peers: confirmers.peers.clone().unwrap_or_default(),
            due: Time(site.now.time.0 + confirmers.wait_us),
            reads: Vec::new(),
            bytes: 0,
            readers: Vec::new(),
            shares: Vec::new(),
            same: u64::MAX,
            different: 0,
        }
    }

    /// Adds a read that has passed so many bytes. Returns true if the comparison is full.
    #[inline]
    pub(crate) fn add(&mut self, read: ComparedRead, reader: Reader, bytes: usize, share: Option<Reservation>) -> bool {
        if let Reader::Command(_, _, deadline, _) = reader {
            self.due = self.due.min(deadline);
        }
        self.reads.push(read);
        self.readers.push(reader);
        self.shares.extend(share);
        self.bytes += bytes;
        self.reads.len() == COMPARED_READS_MAX || self.bytes > COMPARED_BYTES_MAX
    }

    pub(crate) fn send(&mut self, site: &mut Site) {
        for &peer in &self.peers {
            site.circuits.on_asked(peer, self.id, ATTEMPT, site.now.time);
        }
        let reads = std::mem::take(&mut self.reads);
        site.send(&self.peers, Message::Compare(Compare { op: self.id, reads }));
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match event {
            Event::CompareReply(from, reply) if self.peers.contains(&from) => {
                self.peers.retain(|peer| *peer != from);
                self.same &= reply.same;
                self.different |= reply.different;
                if !self.peers.is_empty() && !active(Mutant::ComparedWithOnePeer) {
                    return OperationProgress::Continue;
                }
            }
            Event::Refused(from, ..) | Event::PeerDown(from) if self.peers.contains(&from) => self.dispute_all(),
            Event::Deadline if !active(Mutant::ComparisonOutwaited) => self.dispute_all(),
            _ => return OperationProgress::Continue,
        }
        for (at, reader) in self.readers.drain(..).enumerate() {
            if (self.same >> at) & 1 == 1 {
                reader.confirm(site);
            } else {
                reader.give_up((self.different >> at) & 1 == 1, site);
            }
        }
        OperationProgress::Done
    }

    fn dispute_all(&mut self) {
        self.same = 0;
        self.different = u64::MAX;
    }
}

impl Reader {
    #[inline]
    pub(crate) fn confirm(self, site: &mut Site) {
        match self {
            Self::Command(origin, _, _, outcome) => site.finish(origin, outcome),
            Self::Operation(op, agreed) => site.notify(op, Event::Compared(agreed)),
        }
    }

    /// Sends the read on to a round.
    pub(crate) fn give_up(self, is_disputed: bool, site: &mut Site) {
        match self {
            Self::Command(origin, command, deadline, _) => {
                let read = Local::ReadRecords(origin, Box::new(command), deadline, is_disputed);
                site.local.push_back(read);
            }
            Self::Operation(op, _) if is_disputed => site.notify(op, Event::Compared(Compared::Disputed)),
            Self::Operation(op, _) => site.notify(op, Event::Compared(Compared::Unknown)),
        }
    }
}
