//! The write-back of a strict read: what it shows must be at enough replicas before it answers.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::coordinator::read_round::ReadRound;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::quorum::{DcId, Need, Replica, Tally, Verdict};
use crate::model::storage::Space;
use crate::protocol::message::{Records, WriteResult};
use crate::site::Site;

/// The records that a strict read must bring to enough replicas before it answers, so that no later read misses them.
#[derive(Debug)]
pub(super) struct WriteBack {
    /// How many answers had come when the write-back began. Only those are shown to the client.
    pub answers: usize,
    pub records: Records,
    pub holders: Tally,
}

impl ReadRound {
    pub(super) fn on_written_back(&mut self, from: NodeId, result: &WriteResult) {
        if let Some(back) = &mut self.write_back {
            match result {
                WriteResult::Done { .. } => back.holders.count(from),
                WriteResult::DiskFull | WriteResult::Failed => back.holders.fail(from),
            }
        }
    }

    /// A tally of the replicas that hold a record: N−R+1 of them intersect every later read, among both the old and the
    /// new replicas while a partition moves.
    fn holders(&self, local: DcId) -> Tally {
        let r = |side: &[Replica]| self.r.need_or_all(side, local).count();
        let need = |side: &[Replica]| Need::Any((side.len() as u8 + 1).saturating_sub(r(side)).max(1));
        if active(Mutant::WriteBackOneSide) {
            return Tally::new(&self.replicas, need(&self.replicas));
        }
        Tally::of_sides(&self.replicas, need)
    }

    /// At least N−R+1 replicas must hold what a strict read returns, and the tombstones and clears (FLUSHDB) that hide
    /// the rest.
    pub(super) fn start_write_back(&mut self, site: &mut Site) {
        let merged = self.merged();
        let clears = self.clears();
        let nobody = self.holders(site.routing.own_dc());
        let is_short = |record: &(RecordKey, Arc<Record>)| {
            let mut holders = nobody.clone();
            let held = self.answers.iter().filter(|(_, answer)| self.holds(answer, record));
            held.for_each(|(node, _)| holders.count(*node));
            holders.verdict() != Verdict::Reached
        };
        let short: Records = merged
            .records
            .into_iter()
            .filter(|record| !record.0.is_partition_head())
            .chain(clears)
            .filter(is_short)
            .collect();
        let holders = if short.is_empty() {
            Tally::new(&self.replicas, Need::Any(0))
        } else {
            self.write_back(&short, nobody, site)
        };
        self.write_back = Some(Box::new(WriteBack {
            answers: self.answers.len(),
            records: short,
            holders,
        }));
    }

    /// Sends the records to the replicas that lack one of them, and counts the others as holders.
    fn write_back(&self, records: &Records, mut holders: Tally, site: &mut Site) -> Tally {
        let mut to: SmallVec<NodeId, 3> = SmallVec::new();
        for replica in self.replicas.writers() {
            let answer = self.answers.iter().find(|answer| answer.0 == replica.node);
            if answer.is_some_and(|answer| records.iter().all(|record| self.holds(&answer.1, record))) {
                holders.count(replica.node);
            } else if site.is_reachable(replica.node) {
                to.push(replica.node);
            } else {
                holders.fail(replica.node);
            }
        }
        site.stats.write_backs += 1;
        site.ask_merge(&to, Some(self.attempt), records.clone(), Space::NotNeeded);
        holders
    }
}
