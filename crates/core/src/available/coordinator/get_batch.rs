//! Quorum reads in a batch: each replica gets one message for many gets, and sends the *copies* (stored forms) that it
//! has in memory. A get is answered when its own quorum of copies is equal, since their merge is then any one of them.
//!
//! Whatever else happens to a get, it starts again as an ordinary one ([`super::get`]), which merges, asks fallbacks
//! and follows the ring. If its client was answered before, it does so for the sake of read repair.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::coordinator::visible_values::found;
use crate::base::id::{Epoch, NodeId, OpId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::command::{Command, Get, Options, Target};
use crate::model::key::RecordKey;
use crate::model::outcome::{Answered, Cause, Failure, Outcome};
use crate::model::quorum::{QuorumSize, Tally, Verdict};
use crate::protocol::message::Message;
use crate::protocol::read_batch::{Copies, CopiesBuilder, ReadBatch, RecordCopy};
use crate::site::Site;
use crate::site::backlog::{Account, Charge, JOB_BYTES};
use crate::site::event::Event;
use crate::site::local::{Origin, RunsAt};

/// After a refusal, or a reply that has sent most of its gets down the ordinary path, no batch begins for this long.
/// Such gets take two round trips, and would do so again and again while the records don't fit into memory.
const PAUSE_MS: u64 = 100;

/// A get that has not begun.
#[derive(Debug)]
pub(crate) struct WaitingGet {
    pub origin: Origin,
    pub command: Get,
    pub deadline: Time,
}

#[derive(Debug)]
pub(crate) struct GetBatch {
    op: OpId,
    /// `None` for a get that is over, as far as the batch is concerned.
    gets: Vec<Option<BatchedGet>>,
    /// The replicas that have not answered.
    asked: SmallVec<[Asked; 3]>,
    /// Accounts for the memory that the batch holds while it waits only in order to repair.
    charge: Option<Charge>,
}

#[derive(Debug)]
struct BatchedGet {
    /// `None` once the client is answered. Its command may pin a large buffer, so it is not kept longer.
    client: Option<(Origin, Get)>,
    key: RecordKey,
    deadline: Time,
    tally: Tally,
    /// The copy that all counted replicas have sent.
    copy: Option<RecordCopy>,
}

#[derive(Debug)]
struct Asked {
    node: NodeId,
    state: ReplicaState,
    /// The positions of its gets in the batch.
    positions: Vec<usize>,
    /// What it is to be asked; empty once that is sent.
    reads: Vec<(Epoch, RecordKey)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReplicaState {
    Ready,
    Slow,
    Unreachable,
}

impl GetBatch {
    pub(crate) fn new(op: OpId, gets: usize) -> Self {
        Self {
            op,
            gets: Vec::with_capacity(gets),
            asked: SmallVec::new(),
            charge: None,
        }
    }

    /// Adds a get, or hands it back if it needs the ordinary path. If this node is a replica, `copy_own` adds its copy
    /// to those that [`Self::start`] is given, or returns `None`.
    pub(crate) fn add(
        &mut self,
        get: WaitingGet,
        (key, r): (RecordKey, QuorumSize),
        site: &Site,
        copy_own: impl FnOnce(&RecordKey, Epoch) -> Option<()>,
    ) -> Option<WaitingGet> {
        let Some((epoch, tally, asked)) = self.plan(&key, r, site) else {
            return Some(get);
        };
        if tally.has_replica(site.id) && copy_own(&key, epoch).is_none() {
            return Some(get);
        }
        for at in asked {
            let replica = &mut self.asked[at];
            replica.positions.push(self.gets.len());
            if replica.node != site.id {
                replica.reads.push((epoch, key.clone()));
            }
        }
        self.gets.push(Some(BatchedGet {
            client: Some((get.origin, get.command)),
            key,
            deadline: get.deadline,
            tally,
            copy: None,
        }));
        None
    }

    /// Asks the peers, and counts this node's copies. Returns the batch with its deadline, unless it is over.
    pub(crate) fn start(mut self, own: CopiesBuilder, site: &mut Site) -> Option<(Self, Time)> {
        self.asked.retain(|asked| !asked.positions.is_empty());
        let op = self.op;
        let own_id = site.id;
        for peer in self.asked.iter_mut().filter(|asked| asked.node != own_id) {
            site.circuits.on_asked(peer.node, op, 0, site.now.time);
            let reads = std::mem::take(&mut peer.reads);
            site.send(&[peer.node], Message::ReadBatch(ReadBatch { op, reads }));
        }
        self.on_copies(own_id, &own.finish(), site);
        let deadline = self.next_deadline()?;
        if self.is_over(site) {
            return None;
        }
        Some((self, deadline))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match event {
            Event::Copies(from, copies) => self.on_copies(from, &copies, site),
            Event::Refused(from, ..) => {
                pause(site);
                self.on_failed(from, site);
            }
            Event::PeerDown(node) => self.on_failed(node, site),
            Event::Deadline => self.on_deadline(site),
            Event::Check
            | Event::Read(..)
            | Event::Wrote(..)
            | Event::Changed(_)
            | Event::Forwarded(..)
            | Event::LockGranted
            | Event::Coalesced(_)
            | Event::Child(..) => {}
        }
        if self.is_over(site) {
            OperationProgress::Done
        } else {
            OperationProgress::Continue
        }
    }

    /// The epoch and the quorum of a get, and the positions in `asked` of the replicas to ask. `None` if the ordinary
    /// path would do more than ask those: hedge, ask fallbacks, or fail.
    fn plan(&mut self, key: &RecordKey, r: QuorumSize, site: &Site) -> Option<(Epoch, Tally, SmallVec<[usize; 3]>)> {
        let replicas = site.routing.serving(site.routing.place_of(key))?;
        let own_dc = site.routing.own_dc();
        let mut tally = Tally::new(replicas, r.need(replicas, own_dc).ok()?);
        let mut asked = SmallVec::<[usize; 3]>::new();
        for replica in replicas.iter() {
            let at = self.position_of(replica.node, site);
            match self.asked[at].state {
                ReplicaState::Ready => asked.push(at),
                ReplicaState::Unreachable if site.fallbacks(key).is_empty() => tally.fail(replica.node),
                ReplicaState::Unreachable | ReplicaState::Slow => return None,
            }
        }
        // A second round trip to another data centre would cost more than batches save.
        let mut near = None;
        for far in replicas.iter().filter(|replica| replica.dc != own_dc) {
            near.get_or_insert_with(|| tally.clone()).fail(far.node);
        }
        let asks_peers = asked.iter().any(|at| self.asked[*at].node != site.id);
        let is_possible = near.as_ref().unwrap_or(&tally).verdict() == Verdict::Pending;
        (asks_peers && is_possible).then_some((replicas.epoch, tally, asked))
    }

    /// The position of a node in `asked`.
    fn position_of(&mut self, node: NodeId, site: &Site) -> usize {
        let known = self.asked.iter().position(|asked| asked.node == node);
        known.unwrap_or_else(|| {
            let state = if !site.is_reachable(node) {
                ReplicaState::Unreachable
            } else if site.circuits.is_behind(node, site.now.time) {
                ReplicaState::Slow
            } else {
                ReplicaState::Ready
            };
            self.asked.push(Asked {
                node,
                state,
                positions: Vec::new(),
                reads: Vec::new(),
            });
            self.asked.len() - 1
        })
    }

    /// The gets that a node was asked for. A second answer finds none.
    fn take_positions_of(&mut self, node: NodeId) -> Vec<usize> {
        let at = self.asked.iter().position(|asked| asked.node == node);
        at.map(|at| self.asked.remove(at).positions).unwrap_or_default()
    }

    fn on_copies(&mut self, from: NodeId, copies: &Copies, site: &mut Site) {
        let positions = self.take_positions_of(from);
        let mut sent = copies.iter();
        let mut outcomes = Vec::new();
        let mut restarted = 0;
        for &at in &positions {
            let copy = sent.next().flatten();
            let Some(get) = &mut self.gets[at] else { continue };
            if get.count(from, copy, copies, &mut outcomes, site).is_none() {
                restarted += 1;
                restart(self.gets[at].take(), site);
            }
        }
        site.stats.remote_reads += outcomes.len() as u64;
        site.finish_all(outcomes);
        if 2 * restarted > positions.len() {
            pause(site);
        }
    }

    fn on_failed(&mut self, node: NodeId, site: &mut Site) {
        for at in self.take_positions_of(node) {
            restart(self.gets[at].take_if(|get| get.client.is_some()), site);
        }
    }

    /// Ends the gets whose time is up. The others go on.
    fn on_deadline(&mut self, site: &mut Site) {
        for slot in &mut self.gets {
            if let Some(BatchedGet { client, tally, .. }) = slot.take_if(|get| get.deadline <= site.now.time)
                && let Some((origin, _)) = client
            {
                let needed = tally.needed();
                let answered = tally.answered();
                let n = tally.n();
                let failure = Failure::refused(Cause::Deadline { needed, answered, n });
                site.stats.remote_reads += 1;
                site.finish(origin, Outcome::Failed(failure));
            }
        }
        match self.next_deadline() {
            Some(deadline) => site.deadlines.insert(deadline, self.op),
            None => self.asked.clear(),
        }
    }

    fn next_deadline(&self) -> Option<Time> {
        self.gets.iter().flatten().map(|get| get.deadline).min()
    }

    /// As for an ordinary read, replicas are not waited for while too many reads do so only in order to repair them.
    fn is_over(&mut self, site: &Site) -> bool {
        if self.asked.is_empty() {
            return true;
        }
        if self.charge.is_some() || self.gets.iter().flatten().any(|get| get.client.is_some()) {
            return false;
        }
        if !site.backlog.is_full(Account::Repairs) {
            let bytes_of = |get: &BatchedGet| get.key.as_bytes().len() + get.copy.as_ref().map_or(0, RecordCopy::bytes);
            let bytes: usize = self.gets.iter().flatten().map(bytes_of).sum();
            self.charge = Some(
                site.backlog
                    .charge(Account::Repairs, bytes + self.gets.len() * JOB_BYTES),
            );
        }
        self.charge.is_none()
    }
}

impl BatchedGet {
    /// Counts a replica's copy, one of `copies`, and adds the outcome if that makes the quorum. `None` if the replica
    /// has given no copy, or another than those before it.
    fn count(
        &mut self,
        from: NodeId,
        copy: Option<&[u8]>,
        copies: &Copies,
        outcomes: &mut Vec<(Origin, Outcome)>,
        site: &Site,
    ) -> Option<()> {
        match (&self.copy, copy?) {
            (None, copy) => self.copy = Some(copies.keep(copy)),
            (Some(first), copy) if first.is(copy) || active(Mutant::CopiesUncompared) => {}
            (Some(_), _) => return None,
        }
        let Some((origin, _)) = self.client else {
            return Some(());
        };
        self.tally.count(from);
        if self.tally.verdict() == Verdict::Reached {
            let (cleared_at, record) = self.copy.as_ref()?.decode()?;
            let answered = Answered {
                answered: self.tally.answered(),
                n: self.tally.n(),
                sloppy: false,
            };
            let found = found(record.as_ref(), cleared_at, site.expiry_wall(), answered);
            outcomes.push((origin, Outcome::Found(Box::new(found))));
            self.client = None;
        }
        Some(())
    }
}

/// Begins a get again on the ordinary path.
fn restart(get: Option<BatchedGet>, site: &mut Site) {
    let Some(BatchedGet {
        client, key, deadline, ..
    }) = get
    else {
        return;
    };
    let to_repair = || {
        let target = Target {
            bucket: key.bucket(),
            key: Bytes::copy_from_slice(&key.partition_key()),
            sort: key.sort_key_bytes(),
        };
        let options = Options::default();
        (!site.backlog.is_full(Account::Repairs)).then_some((Origin::Nobody, Get { target, options }))
    };
    if let Some((origin, command)) = client.or_else(to_repair) {
        site.stats.batched_reads_restarted += 1;
        site.begin_at(RunsAt::Here, origin, Command::Get(command), deadline);
    }
}

fn pause(site: &mut Site) {
    site.read_batches_paused_until = site.now.time.plus_ms(PAUSE_MS);
}
