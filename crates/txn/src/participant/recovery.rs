//! Finds a group's unfinished work: expires the locks of silent coordinators, and lists the recovery actions that are
//! due.

use crate::mutants::{Mutant, active};
use crate::protocol::locks::LOCK_EXPIRY_MS;
use crate::state::group::claims::Claim;
use crate::state::group::locks::Prepared;
use crate::state::group::prepared::RECOVERY_DELAY_MS;
use crate::state::group::record::RetainedCopy;
use crate::state::group::recovery_action::RecoveryAction;
use crate::state::leader::State;

impl State {
    pub(crate) fn take_recovery_actions(&mut self) -> Vec<RecoveryAction> {
        let repair = self.has_lost_split().then(|| match self.group().slots() {
            own if own.is_empty() => RecoveryAction::Claim(self.mapped_slots().first),
            own => RecoveryAction::Narrow(self.mapped_slots().end, own.end),
        });
        let mapped = self.mapped_slots();
        let is_ready = !mapped.is_empty() && !self.root.restored.is_loading();
        let repair = repair.or((is_ready && self.is_unaligned()).then_some(RecoveryAction::Reconcile));
        let Some(group) = self.scope.group_mut() else {
            return Vec::new();
        };
        let mut recovery_actions = std::mem::take(&mut group.recovery_actions);
        recovery_actions.extend(repair);
        for RetainedCopy { slots, .. } in &group.stored.recovery.retained {
            // Until the map shows the split, no other group can be asked.
            if !mapped.is_empty() && mapped.end <= slots.first {
                recovery_actions.push(RecoveryAction::Release(slots.first, slots.end));
            }
        }
        recovery_actions
    }

    /// Releases the locks of silent or disconnected coordinators, and adds recovery actions for the transactions that
    /// have been in doubt for a while.
    pub(crate) fn check_locks(&mut self) {
        let now_ms = self.context.time_ms;
        let Some(group) = self.scope.group_mut() else { return };
        group.locks.waiters.retain(|_, waiter| now_ms <= waiter.until_ms);
        let mut expired = Vec::from_iter(group.locks.abandoned(now_ms));
        let lost_nodes = std::mem::take(&mut group.locks.lost_nodes);
        let is_over = |claim: &Claim| claim.until_ms <= now_ms || lost_nodes.contains(&claim.asker.node);
        group.locks.end_claims(is_over, &mut self.write_set.signals.plain);
        for (&txn, lock) in &mut group.locks.held {
            let silent_ms = now_ms.saturating_sub(lock.heard_ms);
            match lock.prepared {
                Some(_) if active(Mutant::PreparedLapses) && silent_ms >= RECOVERY_DELAY_MS => expired.push(txn),
                Some(Prepared { primary, .. }) if silent_ms >= RECOVERY_DELAY_MS && !active(Mutant::NeverAsks) => {
                    lock.heard_ms = now_ms;
                    group
                        .recovery_actions
                        .push(RecoveryAction::QueryOutcome { txn, primary });
                }
                None if silent_ms >= LOCK_EXPIRY_MS || lost_nodes.contains(&lock.node) => expired.push(txn),
                Some(_) | None => {}
            }
        }
        for txn in expired {
            group.locks.release(txn, &mut self.write_set.signals.plain);
        }
        group
            .recovery_actions
            .extend(group.prepared_txns.overdue_decisions(now_ms));
    }
}
