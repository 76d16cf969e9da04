//! The reads and writes that an operation asks of replicas and fallbacks. The local replica is asked through the step's
//! queue and the others by message, and all answers come as the same events.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::id::{Epoch, NodeId};
use crate::base::limits::SHORT_ANSWER_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::routing::Routing;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Message, Read, WriteRecords};
use crate::site::change::{Change, PutToStamp};
use crate::site::local::Local;
use crate::site::{Site, WRITE_ATTEMPTS_MAX};

impl Site {
    /// A number for the next read of an operation: different from that of its last 65,000 reads, and from those of its
    /// own writes, which count from 1.
    pub(crate) fn next_attempt(&mut self) -> u16 {
        self.attempts = self.attempts.wrapping_add(1).max(WRITE_ATTEMPTS_MAX + 1);
        self.attempts
    }

    /// Sends the same read to several replicas; each answer comes as `Event::Read`.
    pub(crate) fn ask_reads(&mut self, to: &[NodeId], attempt: Attempt, want: &ReadWant) {
        let attempt = self.as_planned(attempt, |routing| routing.epoch_of(want));
        if to.contains(&self.id) {
            self.local.push_back(Local::Read(attempt, want.clone()));
        }
        let peers = self.peers_among(to);
        if peers.is_empty() {
            return;
        }
        let Attempt { op, number, epoch } = attempt;
        // How long a long range takes says more of its length than of the peer.
        let is_timed = match want {
            ReadWant::Records { .. } => true,
            ReadWant::Range { summary, .. } => summary.is_none() && want.bytes_max() <= SHORT_ANSWER_BYTES_MAX,
        };
        if is_timed {
            for &node in &peers {
                self.circuits.on_asked(node, op, number, self.now.time);
            }
        }
        let read = Read {
            op,
            attempt: number,
            epoch,
            want: want.clone(),
        };
        self.send(&peers, Message::Read(read));
    }

    fn peers_among(&self, nodes: &[NodeId]) -> SmallVec<NodeId, 3> {
        nodes.iter().copied().filter(|&node| node != self.id).collect()
    }

    /// Asks replicas to merge records; with an operation, each answer comes as `Event::Wrote`.
    pub(crate) fn ask_merge(
        &mut self,
        to: &[NodeId],
        write: Option<Attempt>,
        records: Vec<(RecordKey, Arc<Record>)>,
        space: Space,
    ) {
        let write = write.map(|attempt| self.of_write(attempt, &records));
        let others = self.peers_among(to);
        if to.contains(&self.id) {
            self.local.push_back(Local::Merge(write, records.clone(), space));
        }
        if !others.is_empty() {
            let sessions = self.sessions_of(&others);
            let (number, epoch) = write.map_or_else(Default::default, |attempt| (attempt.number, attempt.epoch));
            self.send(
                &others,
                Message::Write(WriteRecords {
                    op: write.map(|attempt| attempt.op),
                    attempt: number,
                    epoch,
                    sessions,
                    fallback_for: None,
                    space,
                    records,
                }),
            );
        }
    }

    /// Asks one of the `receivers` to merge records, and to pass them on to the others. Each answer comes as
    /// `Event::Wrote`.
    pub(crate) fn ask_to_relay(
        &mut self,
        relay: NodeId,
        receivers: &[NodeId],
        attempt: Attempt,
        records: Vec<(RecordKey, Arc<Record>)>,
        space: Space,
    ) {
        let attempt = self.of_write(attempt, &records);
        self.remote_writes.on_sent(attempt, receivers, &records, self.now.time);
        let write = WriteRecords {
            op: Some(attempt.op),
            attempt: attempt.number,
            epoch: attempt.epoch,
            sessions: self.sessions_of(receivers),
            fallback_for: None,
            space,
            records,
        };
        self.send(&[relay], Message::RelayWrite(write));
    }

    pub(crate) fn sessions_of(&self, nodes: &[NodeId]) -> SmallVec<(NodeId, u64), 3> {
        nodes.iter().map(|&node| (node, self.peers.session_of(node))).collect()
    }

    /// Asks a fallback to store hints for an unreachable replica; the answer comes as `Event::Wrote`.
    pub(crate) fn ask_to_keep(
        &mut self,
        fallback: NodeId,
        replica: NodeId,
        attempt: Attempt,
        records: Vec<(RecordKey, Arc<Record>)>,
        space: Space,
    ) {
        let attempt = self.of_write(attempt, &records);
        let write = WriteRecords {
            op: Some(attempt.op),
            attempt: attempt.number,
            epoch: attempt.epoch,
            sessions: SmallVec::inline([(fallback, self.peers.session_of(fallback))]),
            fallback_for: Some(replica),
            space,
            records,
        };
        self.send(&[fallback], Message::Write(write));
    }

    /// Asks the local replica to make changes; the answer comes as `Event::Changed` when they are stamped and as
    /// `Event::Wrote` when they are durable (or if the store took none of them).
    pub(crate) fn ask_change(
        &mut self,
        attempt: Attempt,
        changes: Vec<(RecordKey, Change)>,
        space: Space,
        deadline: Time,
    ) {
        let attempt = self.of_write(attempt, &changes);
        self.local.push_back(Local::Change(attempt, changes, space, deadline));
    }

    fn of_write<T>(&self, attempt: Attempt, records: &[(RecordKey, T)]) -> Attempt {
        self.as_planned(attempt, |routing| {
            let place = records.first().map(|record| routing.place_of(&record.0));
            place.map_or(attempt.epoch, |place| routing.epoch_at(place))
        })
    }

    /// Returns `attempt` unchanged: a request must name the partition's epoch (its version in the ring) that it was
    /// planned with. Only the simulator's planted bug puts in the newest epoch that the node knows.
    fn as_planned(&self, attempt: Attempt, newest: impl FnOnce(&Routing) -> Epoch) -> Attempt {
        if active(Mutant::EpochOfNode) {
            let epoch = newest(&self.routing);
            return Attempt { epoch, ..attempt };
        }
        attempt
    }

    /// Asks this node to stamp a put on its hint for `replica`; the answers come as for [`Self::ask_change`].
    pub(crate) fn ask_stamp_for(&mut self, replica: NodeId, attempt: Attempt, key: RecordKey, put: Box<PutToStamp>) {
        self.local.push_back(Local::StampFor(replica, attempt, key, put));
    }
}
