//! Applies committed entries to the state machine: several entries go to the store as one batch.

use crate::base::mutants::{Mutant, active};
use crate::consistent::raft_log::RaftLog;
use crate::consistent::records;
use crate::model::storage::{Apply, StoreOp};
use crate::raft::Content;
use crate::site::Site;

/// A batch ends once its entries have this many bytes: one or two milliseconds of work.
const APPLY_BYTES: u64 = 256 << 10;

impl RaftLog {
    /// The last entry of the next batch.
    pub(super) fn next_to_apply(&self) -> u64 {
        let committed = self.raft.committed().min(self.last);
        let is_enough = |upto: &u64| self.raft.bytes_between(self.applied, *upto) >= APPLY_BYTES;
        (self.applied..committed).find(is_enough).unwrap_or(committed)
    }

    pub(super) fn apply(&mut self, upto: u64, site: &mut Site) {
        assert!(upto > self.applied, "entries are applied in order, and once");
        assert!(upto <= self.raft.committed(), "only committed entries are applied");
        assert!(
            upto <= self.hard_state.committed,
            "a batch is announced on disk before it is applied"
        );
        debug_assert!(
            self.raft.unloaded() <= self.applied || active(Mutant::TrimsUnstored),
            "an entry keeps its data until it is applied"
        );
        let mut entries = Vec::new();
        let mut records = 0;
        for index in self.applied + 1..=upto {
            if let Some(Content::Data(data)) = self.raft.entry(index).map(|entry| &entry.content) {
                records += records::changes_in(data).count() as u64;
                entries.push((index, data.clone()));
            }
        }
        self.applied_records += records;
        let token = site.ask_store(StoreOp::Apply(Apply {
            group: self.group,
            bucket: self.bucket(),
            entries,
            records,
        }));
        self.commits.push_back((Some(token), upto));
        self.applied = upto;
    }
}
