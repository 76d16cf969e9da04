//! Quorum reads by comparison. One replica supplies the answers to a burst's reads, this node if it is one, and the
//! fewest others that complete the quorum send only their digests. An answer stands once all digests are equal. Any
//! other read goes on as a [round](super::read_round), which merges the replicas' records.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::coordinator::replica_choice::Confirmers;
use crate::available::coordinator::view::outcome_of;
use crate::base::id::{Epoch, NodeId, OpId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::command::Command;
use crate::model::read::ReadWant;
use crate::protocol::comparison::{COMPARED_BYTES_MAX, COMPARED_READS_MAX, Compare, CompareReply};
use crate::protocol::message::Message;
use crate::site::Site;
use crate::site::event::{Agreed, Compared, Event};
use crate::site::local::{Local, Origin};
use crate::site::memory_budget::Reservation;

/// A comparison is its operation's only request.
pub(crate) const ATTEMPT: u16 = 0;
/// A comparison with more reads makes room for all that it may have.
const FEW_READS: usize = 8;

/// Who waits for a read.
#[derive(Debug)]
pub(crate) enum Reader {
    /// A get or a view.
    Command(Origin, Command),
    /// An operation that reads before it writes.
    Operation(OpId),
}

/// One read of a comparison.
#[derive(Debug)]
pub(crate) struct ComparedRead {
    pub reader: Reader,
    pub deadline: Time,
    /// Its answer is empty until the supplier has given it.
    pub agreed: Agreed,
    /// The first digest that a replica has given.
    pub digest: Option<u128>,
    /// The memory of a long answer.
    pub _share: Option<Reservation>,
}

/// Reads that the same peers confirm.
#[derive(Debug)]
pub(crate) struct Comparison {
    pub id: OpId,
    /// The peers that have not answered, and the one among them that supplies the answers.
    pub peers: SmallVec<NodeId, 2>,
    pub supplier: Option<NodeId>,
    wait_us: u64,
    /// The request, until it is sent.
    wants: Vec<(Epoch, ReadWant)>,
    bytes: usize,
    reads: Vec<ComparedRead>,
    /// One bit for each read: a peer could not answer it from memory, and a peer has another digest or is silent.
    unknown: u64,
    disputed: u64,
}

impl Comparison {
    pub(crate) fn new(id: OpId, confirmers: &Confirmers) -> Self {
        Self {
            id,
            peers: confirmers.peers.clone(),
            supplier: confirmers.supplier,
            wait_us: confirmers.wait_us,
            wants: Vec::new(),
            bytes: 0,
            reads: Vec::new(),
            unknown: 0,
            disputed: 0,
        }
    }

    /// Adds a read whose work is that of so many bytes. Returns true if the comparison is full.
    #[inline]
    pub(crate) fn add(&mut self, read: ComparedRead, want: (Epoch, ReadWant), bytes: usize) -> bool {
        // A read is large, so the reads of a pipeline are not copied at each doubling.
        if self.reads.len() == FEW_READS {
            self.reads.reserve_exact(COMPARED_READS_MAX - FEW_READS);
            self.wants.reserve_exact(COMPARED_READS_MAX - FEW_READS);
        }
        self.reads.push(read);
        self.wants.push(want);
        self.bytes += bytes;
        self.reads.len() == COMPARED_READS_MAX || self.bytes > COMPARED_BYTES_MAX
    }

    /// Asks the peers, and returns when to stop waiting for them.
    pub(crate) fn send(&mut self, site: &mut Site) -> Time {
        let requests = std::iter::repeat_n(std::mem::take(&mut self.wants), self.peers.len());
        for (&peer, reads) in self.peers.iter().zip(requests) {
            site.circuits.on_asked(peer, self.id, ATTEMPT, site.now.time);
            let compare = Compare {
                op: self.id,
                wants_answers: self.supplier == Some(peer),
                reads,
            };
            site.send(&[peer], Message::Compare(compare));
        }
        let hedge_at = Time(site.now.time.0.saturating_add(self.wait_us));
        self.reads.iter().map(|read| read.deadline).fold(hedge_at, Time::min)
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match event {
            Event::CompareReply(from, reply) if self.peers.contains(&from) => {
                self.on_reply(from, reply);
                if !self.peers.is_empty() && !active(Mutant::ComparedWithOnePeer) {
                    return OperationProgress::Continue;
                }
            }
            Event::Refused(from, ..) | Event::PeerDown(from) if self.peers.contains(&from) => self.disputed = u64::MAX,
            Event::Deadline if !active(Mutant::ComparisonOutwaited) => self.disputed = u64::MAX,
            _ => return OperationProgress::Continue,
        }
        for (at, read) in self.reads.drain(..).enumerate() {
            let is_unknown = (self.unknown >> at) & 1 == 1;
            let is_disputed = (self.disputed >> at) & 1 == 1;
            if self.supplier.is_some() {
                site.cache_misses.record(is_unknown);
            }
            if is_unknown || is_disputed {
                read.give_up(is_disputed, site);
            } else {
                read.confirm(site);
            }
        }
        OperationProgress::Done
    }

    fn on_reply(&mut self, from: NodeId, reply: CompareReply) {
        self.peers.retain(|peer| *peer != from);
        let is_supplier = self.supplier == Some(from);
        let count = reply.known.count_ones() as usize;
        // Only a peer with a bug sends too little.
        if reply.digests.len() < count || (is_supplier && reply.answers.len() < count) {
            self.disputed = u64::MAX;
        }
        self.unknown |= !reply.known;
        let mut answers = reply.answers.into_iter();
        let known = (self.reads.iter_mut().enumerate()).filter(|(at, _)| (reply.known >> at) & 1 == 1);
        for ((at, read), digest) in known.zip(reply.digests) {
            let differs = *read.digest.get_or_insert(digest) != digest && !active(Mutant::CopiesUncompared);
            self.disputed |= u64::from(differs) << at;
            if is_supplier && let Some(answer) = answers.next() {
                read.agreed.answer = answer;
            }
        }
    }
}

impl ComparedRead {
    #[inline]
    pub(crate) fn confirm(self, site: &mut Site) {
        match &self.reader {
            Reader::Command(origin, command) => match outcome_of(command, &self.agreed, site.expiry_wall()) {
                Some(outcome) => site.finish(*origin, outcome),
                None => self.give_up(false, site),
            },
            Reader::Operation(op) => site.notify(*op, Event::Compared(Compared::Agreed(self.agreed))),
        }
    }

    /// Sends the read on to a round.
    pub(crate) fn give_up(self, is_disputed: bool, site: &mut Site) {
        match self.reader {
            Reader::Command(origin, command) => {
                let read = Local::ReadRecords(origin, Box::new(command), self.deadline, is_disputed);
                site.local.push_back(read);
            }
            Reader::Operation(op) if is_disputed => site.notify(op, Event::Compared(Compared::Disputed)),
            Reader::Operation(op) => site.notify(op, Event::Compared(Compared::Unknown)),
        }
    }
}
