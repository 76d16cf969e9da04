//! Feeds the controller of background work with its signals, and with the backlog of transfers. The controller slows
//! that work down when clients wait. *Transfers* are the copying and cleanup of moves and rebuilds.

use super::Node;
use crate::base::id::BucketId;
use crate::base::mutants::{Mutant, active};
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::protocol::consistent::{ConsistentMessage, GroupMessage};
use crate::protocol::message::{Message, WriteRecords};
use crate::protocol::work::Work;
use crate::raft::{Content, Entry, Rpc};

/// The time estimate of a rebalancing plan assumes that moves go at most this fast, in bytes a second. An idle node's
/// budget grows far beyond what a move would reach.
const PLANNED_RATE_MAX: u64 = 32 << 20;

impl Node {
    /// The driver reports how long an input or a timer has waited for the node's thread, in microseconds.
    pub fn note_delay(&mut self, delay_us: u64) {
        self.site.background.controller.note_delay(delay_us);
        self.write_windows.note_delay(delay_us);
    }

    /// How fast a move would go at this node now.
    #[must_use]
    pub fn move_bytes_per_second(&self) -> u64 {
        self.site.background.transfers.rate().min(PLANNED_RATE_MAX)
    }

    /// Records a message for whose answer a client of another node may wait.
    pub(super) fn record_traffic(&mut self, message: &Message) {
        // Repairs and delivered hints have the attempt 0.
        self.site.stats.peer_requests += match message {
            Message::Read(_)
            | Message::Write(WriteRecords { attempt: 1.., .. })
            | Message::RelayWrite(_)
            | Message::RelayedWrite(..)
            | Message::Forward(_) => 1,
            Message::Compare(compare) => compare.reads.len() as u64,
            _ => 0,
        };
        if let Some(bucket) = used_bucket(message) {
            self.write_windows.on_use(bucket, self.site.now.time);
        }
    }

    pub(super) fn advance_pacing(&mut self) {
        let now = self.site.now.time;
        let requests = self.requests_so_far();
        self.site.background.advance(
            now,
            requests,
            self.admission.is_pressed(now) || self.write_windows.is_pressed(),
        );
    }

    /// Samples the backlog of transfers, and updates what their pace depends on. Runs with the housekeeping.
    pub(super) fn check_transfers(&mut self) {
        self.moves.record_requests(self.requests_so_far());
        self.cleanup.is_spread = self.moves.batches_proposals();
        let of_partitions = self.rebuild.records_left() + self.cleanup.records_left();
        let records = of_partitions.saturating_add(self.consistent.records_left(&self.site));
        self.site.background.set_backlog(Work::Transfers, records);
        self.site.background.restores_redundancy = self.rebuild.restores_redundancy(&self.site);
    }

    fn requests_so_far(&self) -> u64 {
        self.site.stats.requests + self.site.stats.peer_requests
    }
}

/// The bucket in which a message shows a client at work; of a message for several, the first.
#[inline]
fn used_bucket(message: &Message) -> Option<BucketId> {
    let of_want = |want: &ReadWant| match want {
        ReadWant::Records { keys, .. } => keys.first().map(RecordKey::bucket),
        ReadWant::Range { range, .. } => Some(range.bucket),
    };
    match message {
        Message::Read(read) => of_want(&read.want),
        Message::Compare(compare) => of_want(&compare.reads.first()?.1),
        Message::Write(write @ WriteRecords { attempt: 1.., .. })
        | Message::RelayWrite(write)
        | Message::RelayedWrite(_, write) => Some(write.records.first()?.0.bucket()),
        Message::Forward(forward) => forward.command.bucket(),
        Message::Consistent(ConsistentMessage::Group(group, message)) => group.bucket().filter(|_id| has_work(message)),
        _ => None,
    }
}

/// An idle group has entries too, but without data.
fn has_work(message: &GroupMessage) -> bool {
    let has_data = |entry: &Entry| {
        matches!(&entry.content, Content::Data(data) if !data.is_empty()) || active(Mutant::IdleGroupNarrowsWindow)
    };
    match message {
        GroupMessage::Raft(_, message) => matches!(&message.rpc, Rpc::Append(it) if it.entries.iter().any(has_data)),
        other => matches!(other, GroupMessage::Calls(_) | GroupMessage::FollowerCalls(..)),
    }
}
