//! Finds a group's unfinished work: expires the locks of silent coordinators, and lists the recovery actions that are
//! due.

use crate::mutants::{Mutant, active};
use crate::protocol::locks::LAPSE_MS;
use crate::state::group::claims::Claim;
use crate::state::group::prepared::ASK_MS;
use crate::state::group::record::Kept;
use crate::state::group::recovery_action::Errand;
use crate::state::leader::State;

impl State {
    pub(crate) fn take_errands(&mut self) -> Vec<Errand> {
        let mending = self.has_lost_split().then(|| match self.group().slots() {
            own if own.is_empty() => Errand::Claim(self.mapped_slots().first),
            own => Errand::Narrow(self.mapped_slots().end, own.end),
        });
        let mapped = self.mapped_slots();
        let is_ready = !mapped.is_empty() && !self.root.restored.is_loading();
        let mending = mending.or((is_ready && self.awaits_reconciling()).then_some(Errand::Reconcile));
        let Some(group) = self.scope.group_mut() else {
            return Vec::new();
        };
        let mut errands = std::mem::take(&mut group.errands);
        errands.extend(mending);
        for Kept { slots, .. } in &group.stored.recovery.kept {
            // Until the map shows the split, no other group can be asked.
            if !mapped.is_empty() && mapped.end <= slots.first {
                errands.push(Errand::Release(slots.first, slots.end));
            }
        }
        errands
    }

    /// Ends the locks of silent or lost coordinators, and lists the transactions that have been in doubt for a while.
    pub(crate) fn look_at_locks(&mut self) {
        let now_ms = self.moment.time_ms;
        let Some(group) = self.scope.group_mut() else { return };
        group.locks.waiters.retain(|_, waiter| now_ms <= waiter.until_ms);
        let mut lapsed = Vec::from_iter(group.locks.abandoned(now_ms));
        let lost_nodes = std::mem::take(&mut group.locks.lost_nodes);
        let is_over = |claim: &Claim| claim.until_ms <= now_ms || lost_nodes.contains(&claim.asker.node);
        group.locks.end_claims(is_over, &mut self.draft.plain_signals);
        for (&txn, lock) in &mut group.locks.held {
            let silent_ms = now_ms.saturating_sub(lock.heard_ms);
            match lock.prepared {
                Some(_) if active(Mutant::PreparedLapses) && silent_ms >= ASK_MS => lapsed.push(txn),
                Some((home, _)) if silent_ms >= ASK_MS && !active(Mutant::NeverAsks) => {
                    lock.heard_ms = now_ms;
                    group.errands.push(Errand::Ask { txn, home });
                }
                None if silent_ms >= LAPSE_MS || lost_nodes.contains(&lock.node) => lapsed.push(txn),
                Some(_) | None => {}
            }
        }
        for txn in lapsed {
            group.locks.release(txn, &mut self.draft.plain_signals);
        }
        group.errands.extend(group.ledger.untold(now_ms));
    }
}
