//! Eviction: a bucket above its size deletes keys before each job that may write, by one of Redis's policies.
//!
//! Each group of a split bucket keeps to its share of the size by itself. It evicts no key whose slot is locked.

mod victims;

use bytes::Bytes;

use crate::expiry::orphans::{has_cleanups, run_cleanups_now, run_latest_cleanup};
use crate::model::events::KeyChange;
use crate::model::head::Head;
use crate::model::limits::{PIPELINE_BYTES, PIPELINE_WORK};
use crate::model::role::Role;
use crate::model::size_limit::Eviction;
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::state::job::write_set::Traces;
use crate::tx::Tx;
use victims::victims;

/// What a writer may spend on sweeping trimmed elements (cut off a collection, but still stored), before it evicts a
/// collection instead.
const SWEEP_BUDGET: Budget = Budget {
    work: 5 * PIPELINE_WORK,
    written_bytes: 2 * PIPELINE_BYTES,
};
/// What a writer may spend on that sweep and that eviction together. Its own command may need the rest of a job's limit
/// on writes.
const CATCH_UP_BUDGET: Budget = Budget {
    work: 7 * PIPELINE_WORK,
    written_bytes: 3 * PIPELINE_BYTES,
};

struct Budget {
    work: usize,
    written_bytes: usize,
}

/// How an attempt to make room has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EvictionOutcome {
    /// The bucket is within its size, or nothing more can be evicted.
    Done,
    /// The job has used up its budget of work, and the bucket is still too large.
    Unfinished,
    /// Sweeping trimmed elements has used up its share of the work, and no key without elements can be evicted.
    BehindTrims,
}

/// Evicts for a writer until the bucket or group is within its size. False if the job's budget of work ran out first.
pub(crate) async fn make_room(tx: &Tx) -> bool {
    unchecked(tx, async {
        match evict_to_fit(tx).await {
            EvictionOutcome::BehindTrims => catch_up(tx).await,
            outcome => outcome == EvictionOutcome::Done,
        }
    })
    .await
}

/// Like [`make_room`], but for the sweep, which can wait until trimmed elements are deleted.
pub(crate) async fn make_room_in_background(tx: &Tx) -> SweepResult {
    let is_done = unchecked(tx, async { evict_to_fit(tx).await == EvictionOutcome::Done }).await;
    Ok(SweepProgress::more_if(!is_done))
}

/// Runs an eviction without the usual checks of slots and locks. Does nothing if this job may not evict.
async fn unchecked(tx: &Tx, eviction: impl Future<Output = bool>) -> bool {
    let was_unchecked = {
        let state = &mut *tx.state();
        // A transaction's groups have made room when they granted its locks.
        let is_coordinated = state.scope.held_locks().is_some();
        let is_held = state.root.restored.is_loading() || state.root.role != Role::Open;
        if is_coordinated || is_held || state.awaits_slots() || state.has_lost_split() {
            return true;
        }
        std::mem::replace(&mut state.write_set.access.is_unchecked, true)
    };
    let is_done = tx.without_touch(eviction).await;
    tx.state().write_set.access.is_unchecked = was_unchecked;
    is_done
}

/// The size, if it is above the limit.
fn size_above_limit(tx: &Tx) -> Option<u64> {
    tx.size_bytes().filter(|bytes| *bytes > tx.state().bytes_max())
}

async fn evict_to_fit(tx: &Tx) -> EvictionOutcome {
    let eviction = tx.context().size.eviction;
    let bytes_max = tx.state().bytes_max();
    let trims_work_max = tx.state().write_set.work.on_trims + PIPELINE_WORK / 2;
    while let Some(bytes) = size_above_limit(tx) {
        tx.settle();
        if tx.should_yield() {
            tx.state().write_set.room.is_exhausted = eviction == Eviction::Never;
            return EvictionOutcome::Unfinished;
        }
        // The sweep of a sorted set frees so little at a time that large writes would outrun it.
        let is_sweep_slow = tx.state().write_set.work.on_trims >= trims_work_max;
        // The elements of deleted keys and trimmed ones count until they are swept. A *cleanup task* is a stored
        // reminder for the sweep to delete such elements.
        if has_cleanups(tx) && !is_sweep_slow {
            if run_cleanups_now(tx).await {
                continue;
            }
            // A transaction has locked the next cleanup task's slot, perhaps for a whole outage. Tolerate a tenth too
            // much.
            if bytes - bytes_max <= bytes_max / 10 {
                tx.state().write_set.room.is_exhausted = eviction == Eviction::Never;
                break;
            }
        }
        let keys = tx.state().own_keys();
        let mut victims = victims(tx, eviction, bytes).await;
        if has_cleanups(tx) {
            // A collection's elements would be swept only after the waiting cleanup tasks, so evicting it would free
            // nothing.
            victims.keys.retain(|(_, head)| head.id.is_none());
        }
        evict(tx, victims.keys, bytes - bytes_max);
        if tx.state().own_keys() == keys {
            if is_sweep_slow {
                return EvictionOutcome::BehindTrims;
            }
            tx.state().write_set.room.is_exhausted = !victims.are_more_to_come;
            break;
        }
    }
    EvictionOutcome::Done
}

/// Keeps a writer from outrunning the sweep of trims. It sweeps for longer than a job usually may. If that frees too
/// little, it evicts collections, and deletes their elements ahead of what was trimmed.
async fn catch_up(tx: &Tx) -> bool {
    let has_spent = |budget: Budget| {
        let write_set = &tx.state().write_set;
        write_set.work.done >= budget.work || write_set.written_bytes() >= budget.written_bytes
    };
    while size_above_limit(tx).is_some() && has_cleanups(tx) && !has_spent(SWEEP_BUDGET) && run_cleanups_now(tx).await {
        tx.settle();
    }
    let eviction = tx.context().size.eviction;
    let bytes_max = tx.state().bytes_max();
    while let Some(bytes) = size_above_limit(tx) {
        tx.settle();
        if has_spent(CATCH_UP_BUDGET) {
            tx.state().write_set.room.is_exhausted = eviction == Eviction::Never;
            return false;
        } else if run_latest_cleanup(tx).await {
            continue;
        }
        let keys = tx.state().own_keys();
        let victims = victims(tx, eviction, bytes).await;
        evict(tx, victims.keys, bytes - bytes_max);
        if tx.state().own_keys() == keys {
            tx.state().write_set.room.is_exhausted = !victims.are_more_to_come;
            break;
        }
    }
    true
}

fn evict(tx: &Tx, victims: Vec<(Bytes, Head)>, mut bytes_over: u64) {
    for (key, head) in victims {
        let mut state = tx.state();
        state.remove(&key, Traces::of(&head), KeyChange::Evicted);
        bytes_over = bytes_over.saturating_sub((key.len() + head.body.len()) as u64);
        // The head does not tell how much its elements free.
        if bytes_over == 0 || head.id.is_some() {
            return;
        }
    }
}
