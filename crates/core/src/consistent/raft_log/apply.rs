//! Applies committed entries to the state machine: the records of several entries go to the store as one batch.

use crate::consistent::raft_log::RaftLog;
use crate::consistent::records;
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
        let mut changes = Vec::new();
        for entry in (self.applied + 1..=upto).filter_map(|index| self.raft.entry(index)) {
            if let Content::Data(data) = &entry.content {
                // No leader writes a malformed entry. All members would read the same part of it.
                let _ = records::read_entry(data, |name, value| changes.push((records::front_of(name), name, value)));
            }
        }
        // Only the last value of each name (a record's key) is stored. A name's first bytes are a hash, and compare
        // faster as a number.
        changes.reverse();
        changes.sort_by_key(|&(front, name, _)| (front, name));
        changes.dedup_by_key(|&mut (front, name, _)| (front, name));
        self.applied_records += changes.len() as u64;
        let changes = changes
            .into_iter()
            .map(|(_, name, value)| (records::key_of(self.bucket(), name), value));
        self.commits
            .push_back((Some(records::commit(changes, !self.is_leading(), site)), upto));
        self.applied = upto;
    }
}
