//! Detects and repairs diverged cluster states. Raft trusts a voter's disk. If a disk has gone back to an older state
//! unnoticed, two leaders can commit different entries at one index, and the nodes then apply all later entries to
//! different states. So nodes compare digests when they poll one another for new entries, and the leader writes its own
//! state into the log.

use twox_hash::XxHash3_64;

use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::Command;
use crate::metadata::log::MetadataLog;
use crate::protocol::effect::Notice;
use crate::site::Site;

/// The leader reconciles (writes its own state into the log) at most this often, in milliseconds.
const RECONCILE_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub(super) struct Divergence {
    /// An applied entry, and the digest of the state that it has led to.
    digest: Option<(u64, u64)>,
    /// A peer's state has differed from this node's, and nothing was done about it yet.
    is_found: bool,
    next_reconcile_at: Time,
}

impl Divergence {
    /// The digest of this node's state.
    pub(super) fn digest(&mut self, log: &MetadataLog) -> u64 {
        self.digest.take_if(|(index, _)| *index != log.applied());
        let computed = || (log.applied(), XxHash3_64::oneshot(&log.cluster().to_bytes()));
        self.digest.get_or_insert_with(computed).1
    }

    /// A peer names the digest of its state as of an entry.
    pub(super) fn compare(&mut self, index: u64, digest: u64, log: &MetadataLog) {
        self.is_found |= index == log.applied() && digest != self.digest(log) && !active(Mutant::StatesUncompared);
    }

    /// Returns true once for each time that a difference was found. The caller must then send its digest to the voters,
    /// so that the leader finds the difference too.
    pub(super) fn take_found(&mut self) -> bool {
        std::mem::take(&mut self.is_found)
    }

    /// The command with which the leader imposes its state after it has found a difference. If there is none now,
    /// nothing happens until the difference is found again.
    pub(super) fn reconcile(&mut self, log: &MetadataLog, site: &mut Site) -> Option<Command> {
        let after = log.applied();
        let now = site.now.time;
        if now < self.next_reconcile_at || log.raft().last().index != after {
            return None;
        }
        self.next_reconcile_at = now.plus_ms(RECONCILE_MS);
        site.notice(Notice::Diverged { bucket: None });
        let state = log.cluster().to_bytes();
        Some(Command::Reconcile { after, state })
    }
}
