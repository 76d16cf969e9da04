//! The running job's use of its group's slot locks and of blocked clients' claims. A *claim* reserves a key for a
//! blocked client, as of `BLPOP`, so that clients who blocked later can't take its elements.

use bytes::Bytes;

use crate::model::context::Blocking;
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::names;
use crate::model::redirect::Obstacle;
use crate::model::slots::{SlotSet, slot_of};
use crate::mutants::{Mutant, active};
use crate::protocol::blocking::Rank;
use crate::protocol::locks::{LockHandle, LockMode, TxnId};
use crate::state::group::claims::{Claim, ClaimedKey};
use crate::state::group::locks::Lock;
use crate::state::leader::State;

/// A claim expires after this many milliseconds, so that a group which is down does not hold up other groups' clients
/// for long. That is longer than the locks of a silent node last.
pub(crate) const CLAIM_MS: u64 = 3_000;
/// A group takes no more claims than this. A client without a claim only risks being overtaken.
const CLAIMS_MAX: usize = 4_096;
/// The limit for one key. Each waiter that runs scans the key's claims, and the first ones already hold up all later
/// clients.
const KEY_CLAIMS_MAX: usize = 256;

impl State {
    /// Claims a key for the running job's client. A claim that the client already has is not extended.
    pub(crate) fn claim(&mut self, rank: Rank, key: &[u8]) {
        let asker = self.context.asker;
        let until_ms = self.context.time_ms + CLAIM_MS;
        let claims = &mut self.group().locks.claims;
        if key.len() > KEY_BYTES_MAX || claims.count >= CLAIMS_MAX {
            return;
        }
        let claimed = ClaimedKey {
            slot: slot_of(key),
            key: Bytes::copy_from_slice(key),
        };
        let of_key = claims.by_key.entry(claimed).or_default();
        if of_key.len() < KEY_CLAIMS_MAX && of_key.iter().all(|claim| claim.rank != rank) {
            of_key.push(Claim { rank, asker, until_ms });
            claims.count += 1;
        }
    }

    pub(crate) fn end_claims(&mut self, rank: Rank) {
        let group = self.scope.group_mut().expect("the job runs in a group");
        (group.locks).end_claims(|claim| claim.rank == rank, &mut self.write_set.signals.plain);
    }

    /// Keeps a blocking job within the group from writing the head of a key that an earlier client has claimed.
    pub(crate) fn claim_against(&self, slot: u16, name: &[u8]) -> Option<Obstacle> {
        let asker = self.context.asker;
        if asker.blocking == Blocking::No || !names::is_head(name) {
            return None;
        }
        let claims = Some(&self.scope.group()?.locks.claims).filter(|claims| claims.count > 0)?;
        let rank = Rank {
            since_wall_ms: asker.since_wall_ms,
            id: 0,
        };
        let ahead = claims.ahead_of(&SlotSet::from_iter([slot]), asker.since_us, rank);
        (ahead.iter().any(|claimed| claimed.key[..] == name[8..])).then_some(Obstacle::Locked(slot))
    }

    /// The lock, if the group has held it without a break since it granted this ticket. The call also renews the lock.
    pub(crate) fn lock_of(&mut self, held: LockHandle) -> Option<&mut Lock> {
        let now_ms = self.context.time_ms;
        let lock = self.group().locks.held.get_mut(&held.txn)?;
        lock.heard_ms = now_ms;
        (lock.ticket == held.ticket || active(Mutant::TicketUnchecked)).then_some(lock)
    }

    pub(crate) fn unlock(&mut self, txn: TxnId) {
        let group = self.scope.group_mut().expect("the job runs in a group");
        group.locks.release(txn, &mut self.write_set.signals.plain);
    }

    /// Ends all passing locks (those of readers that block no writer), because the records that their jobs read are
    /// about to be deleted or moved. Those jobs begin again.
    pub(crate) fn end_passing_locks(&mut self) {
        let held = self.scope.group().into_iter().flat_map(|group| &group.locks.held);
        let passing = held.filter(|(_, lock)| lock.mode == LockMode::Passing);
        for txn in Vec::from_iter(passing.map(|(txn, _)| *txn)) {
            self.unlock(txn);
        }
    }

    pub(crate) fn may_read(&mut self, held: LockHandle) -> bool {
        self.write_set.is_provisional = true;
        self.lock_of(held).is_some()
    }
}
