//! Log compaction and backpressure: keeps a Raft log within its share of the node's memory budget. The log accepts
//! entries no faster than the disk stores them, and drops those that are stored. An entry is *stored* once it is
//! applied to the store's records, and *unloaded* if only its metadata is still in memory.

use crate::base::limits::GROUP_LOG_DISK_PARTS;
use crate::base::mutants::{Mutant, active};
use crate::consistent::budget::Held;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::raft_log::missing_range::MissingRange;
use crate::site::Site;

impl RaftLog {
    /// What the log holds in memory.
    pub(crate) fn held(&self) -> Held {
        let raft = &self.raft;
        let committed = self.raft.committed();
        let saved = raft.durable().max(committed);
        let undecided = raft.bytes_between(committed, saved);
        let unstored = raft.bytes_between(self.stored, raft.last().index);
        let discarded: u64 = self.discarded.iter().map(|(_, bytes)| bytes).sum();
        Held {
            log: raft.bytes() + discarded,
            unloaded: raft.unloaded_bytes(),
            unstored: unstored.saturating_sub(undecided) + discarded,
            undecided: if self.is_leading() { undecided } else { 0 },
            ..Held::default()
        }
    }

    /// True if a follower wants no further entries for now.
    pub(super) fn is_over_budget(&self) -> bool {
        let held = self.held();
        // Only the end of the snapshot transfer shortens the log. To finish it, the member needs the entries that its
        // pages reflect and the first entry of the current term, so those are accepted however long the log is.
        let last = self.raft.last();
        let has_enough = |missing: &MissingRange| last.index >= missing.upto && last.term == self.raft.term();
        let is_overlong = self.missing.as_ref().is_some_and(has_enough) && self.share.is_overlong(held.unloaded);
        (is_overlong || !self.share.for_entries().admits(held.unstored)) && !active(Mutant::IgnoresBackpressure)
    }

    /// True if this follower has refused entries because other groups use up the memory budget.
    pub(crate) fn is_starved(&self) -> bool {
        let budget = self.share.for_entries();
        let unstored = self.held().unstored;
        self.reported_over_budget && budget.is_little(unstored) && budget.is_full(unstored)
    }

    /// Frees memory beyond the log's share, and asks for entries again once the budget allows.
    pub(crate) fn keep_to_share(&mut self, site: &mut Site) {
        self.raft.set_window(self.share.window_bytes());
        if self.raft.bytes() > self.share.log_bytes_max() || self.share.is_long(self.raft.unloaded_bytes()) {
            self.trim();
        }
        if self.is_over_budget() {
            self.apply_now(site);
        } else if std::mem::take(&mut self.reported_over_budget) {
            self.act(site, |raft, _, out| raft.send_ack(out));
        }
    }

    /// Drops stored entries, except those that a member lacks. The disk keeps fewer of those than memory does, because
    /// the store rewrites them for each segment of its write-ahead log. Entries that a snapshot transfer needs stay
    /// however large they are, but only on disk.
    pub(super) fn trim(&mut self) {
        self.raft.on_held(self.raft.held());
        let mut shared = self.raft.shared().unwrap_or(self.shared).max(self.unreadable);
        if self.share.is_long(self.raft.unloaded_bytes()) {
            // Unloaded entries slow down writes, so they are not kept for a member that merely lags.
            shared = shared.max(self.raft.unloaded());
        }
        let stored = if active(Mutant::TrimsUnstored) {
            self.hard_state.committed
        } else {
            self.stored
        };
        let upto = |bytes_max: u64| shared.max(self.raft.index_keeping(bytes_max)).min(stored);
        let bytes_max = self.share.log_bytes_max();
        let in_memory = upto(bytes_max);
        let on_disk = upto(bytes_max / GROUP_LOG_DISK_PARTS);
        let on_disk = on_disk.min(self.raft.trimmable());
        if on_disk > self.hard_state.start.at.index
            && let Some(start) = self.raft.start_at(on_disk)
        {
            self.hard_state.start = start;
        }
        self.raft.trim(in_memory);
        // The entry that reaches beyond the limit is unloaded too: many groups could each keep a large one.
        let kept_after = self.raft.index_keeping(bytes_max);
        let is_over = self.raft.bytes_between(kept_after, self.raft.last().index) > bytes_max;
        let beyond = (kept_after + u64::from(is_over)).min(stored);
        self.raft.unload(beyond, self.hard_state.start.at.index);
    }
}
