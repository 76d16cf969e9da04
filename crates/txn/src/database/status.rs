//! What the driver can ask or tell a database between jobs, about its expiry sweep, its locks and its splits.

use std::cell::RefMut;

use bytes::Bytes;

use crate::database::Database;
use crate::model::names;
use crate::model::role::Role;
use crate::model::root::Guarantee;
use crate::model::size_limit::Stored;
use crate::model::slots::SlotRange;
use crate::model::sweep::SweepFailure;
use crate::state::background::backlog::{BEHIND_MS_MIN, CREDIT_MIN, SweepBacklog, TimeIndex};
use crate::state::background::workload::Workload;
use crate::state::group::Group;

/// See [`Database::contents`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contents {
    pub keys: u64,
    /// Changes when the records of keys do.
    pub version: u64,
    /// The first eight bytes of the lowest name of an element, and of a head. The names of each are spread evenly over
    /// the next [`PLACES`](names::PLACES) numbers.
    pub spaces: [u64; 2],
}

impl Database {
    /// The backlog as of the last step of the sweep. Work that keeps failing counts as at least one record.
    pub fn sweep_backlog(&self) -> SweepBacklog {
        let state = self.tx.state();
        let mut backlog = state.backlog.estimate(&state.root);
        for failure in state.sweep_failures.longest() {
            if failure.failing_ms >= BEHIND_MS_MIN {
                backlog.records = backlog.records.max(1);
                backlog.lag_ms = backlog.lag_ms.max(failure.failing_ms);
            }
        }
        backlog
    }

    /// Takes the keys that [sampled](crate::Tx::sample_key) jobs have used. An operation may use a key twice in a row.
    pub fn take_sampled_keys(&self) -> Vec<Bytes> {
        let mut keys = std::mem::take(&mut self.tx.state().sampled_keys);
        keys.dedup();
        keys
    }

    /// Where in the slots the work of recent jobs lies.
    pub fn workload(&self) -> RefMut<'_, Workload> {
        RefMut::map(self.tx.state(), |state| &mut state.workload)
    }

    /// A guarantee that clients have used, and that the group's first split would weaken.
    pub fn guarantee_in_use(&self) -> Option<Guarantee> {
        let state = self.tx.state();
        let is_used = |guarantee: &Guarantee| state.root.guarantees & *guarantee as u8 != 0;
        if !state.scope.has_all_slots() {
            return None;
        }
        Guarantee::ALL.into_iter().find(is_used)
    }

    /// The role is `Open` until the first job has run.
    pub fn role(&self) -> Role {
        self.tx.state().root.role
    }

    /// True while the bucket is a copy whose source may send it strays, or is not open for other reasons. It must not
    /// split then.
    pub fn must_stay_whole(&self) -> bool {
        let root = self.tx.state().root;
        root.role != Role::Open && (root.has_strays || !root.role.is_following())
    }

    /// True if this or an earlier leader has found that the group's first split would slow too much of its work.
    pub fn has_crossing_work(&self) -> bool {
        let state = self.tx.state();
        state.root.has_crossing_work && state.scope.has_all_slots()
    }

    /// What the group holds, if that is counted.
    pub fn stored(&self) -> Option<Stored> {
        let state = self.tx.state();
        let bytes = if state.counts_bytes() { state.root.bytes } else { None };
        let counted = bytes.map(|bytes| Stored {
            keys: state.root.keys,
            bytes: bytes.saturating_sub(state.retained_bytes()),
        });
        state.reported.or(counted)
    }

    /// What an estimate of an unsplit bucket's size needs; `None` before the first job.
    pub fn contents(&self) -> Option<Contents> {
        let root = self.tx.state().stored_root?;
        Some(Contents {
            keys: root.keys,
            version: root
                .revision
                .wrapping_add(root.cleanups_swept)
                .wrapping_sub(root.keys << 32),
            spaces: names::spaces_of_keys(root.generation()),
        })
    }

    /// The tasks of the sweep that fail.
    pub fn sweep_failures(&self) -> Vec<SweepFailure> {
        self.tx.state().sweep_failures.longest().collect()
    }

    /// True if a step of the sweep should go before the next job, even if the sweep has already run in this round.
    pub fn is_sweep_owed(&self) -> bool {
        let credit = self.tx.state().backlog.credit;
        credit >= CREDIT_MIN && self.sweep_backlog().records > 0
    }

    /// True if the last step of the sweep has left expired keys, fields or items to delete.
    pub fn has_expired_left(&self) -> bool {
        let indexes = self.tx.state().backlog.indexes;
        indexes[TimeIndex::Keys as usize].is_some() || indexes[TimeIndex::OfLanguage as usize].is_some()
    }

    /// By how many milliseconds the running job may take longer than usual.
    pub fn extra_ms(&self) -> u32 {
        self.tx.state().write_set.extra_ms
    }

    /// True if a change of the leader would abort a transaction that has locked a range of slots.
    pub fn holds_wide_lock(&self) -> bool {
        (self.tx.state().scope.group()).is_some_and(|group| group.locks.holds_wide())
    }

    /// Reports that the connection to a node has broken, so that it has probably died. The next sweep releases the
    /// unprepared locks of its coordinators; a coordinator that is alive begins again. False in an unsplit bucket.
    pub fn on_node_lost(&self, node: u32) -> bool {
        let state = &mut *self.tx.state();
        let Some(group) = state.scope.group_mut() else {
            return false;
        };
        group.locks.lost_nodes.insert(node);
        true
    }

    /// While the leader is about to transfer its leadership, makes requests for ranges of slots wait for its successor.
    pub fn drain_wide_locks(&self, is_draining: bool) {
        if let Some(group) = self.tx.state().scope.group_mut() {
            group.locks.is_draining = is_draining;
        }
    }

    /// About how many records the parent of a split has yet to copy.
    pub fn split_records_left(&self) -> u64 {
        let state = self.tx.state();
        let Some(copy) = state.scope.group().and_then(|group| group.copy.as_ref()) else {
            return 0;
        };
        let unread = (copy.next.as_ref()).map_or(0, |_| copy.progress.records_left().max(1));
        unread.saturating_add(copy.written.len() as u64)
    }

    /// In a split bucket: the slots that the group's own record gives it, once a job has run.
    pub fn group_slots(&self) -> Option<SlotRange> {
        let slots = self.tx.state().scope.group().map(Group::slots);
        slots.filter(|slots| !slots.is_empty())
    }

    /// True while the group serves no client because of a rescue (a refounding after the loss of its majority): it must
    /// first be reconciled with the bucket's other groups.
    pub fn awaits_reconciling(&self) -> bool {
        self.tx.state().is_unaligned()
    }

    /// Reports whether every replica has the log entry with which the group got its slots, and all records before it.
    pub fn set_replicated(&self, is_replicated: bool) {
        if let Some(group) = self.tx.state().scope.group_mut() {
            group.is_replicated = is_replicated;
        }
    }
}
