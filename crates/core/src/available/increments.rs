//! Adds increments to this node's own share of a counter. That is done on the local record, durable or not, because a
//! quorum read can miss the node's last step.
//!
//! Two different steps of a share must never get the same number, or a merge would drop one. So a node extends a share
//! only while its own record has never lost a step of it. A crash ends the node's actor epoch, and with it all its
//! shares. Any other loss shows when the share comes back from elsewhere: after a move, a repair or an import.

use crate::base::mutants::{Mutant, active};
use crate::model::causality::{Lifetime, LwwRecord, Record, Share, Step, Timestamp, Writes};
use crate::model::key::RecordKey;
use crate::site::Site;

/// Ends this node's shares in the record's partition if `incoming` has a step of them that the local record lacks.
/// Also notes that another coordinator has folded a counter, which this node may have failed to do in its place.
#[inline]
pub(crate) fn record_returned(key: &RecordKey, incoming: &Record, current: Option<&Record>, site: &mut Site) {
    let Record::Lww(incoming) = incoming else { return };
    let current = current.and_then(Record::as_lww);
    for share in incoming.shares.as_slice() {
        if share.is_fold() && incoming.shares.as_slice().len() <= site.share_limits.folded_from {
            site.failed_folds.forget(key);
        }
        let owner = share.began.dot.actor;
        let is_held = |current: &LwwRecord| share.began <= current.timestamp || current.shares.covers(share);
        if owner.node == site.id && !current.is_some_and(is_held) && !active(Mutant::ShareExtendedAfterMove) {
            site.stamper.record_share_returned(owner, site.routing.place_of(key));
        }
    }
    let Some(observed) = &incoming.observed else { return };
    if observed.fold.is_some() && observed.shares.len() <= site.share_limits.folded_from {
        site.failed_folds.forget(key);
    }
    for (began, writes) in &observed.shares {
        let owner = began.dot.actor;
        let is_held = |current: &LwwRecord| {
            began.hlc <= current.floor() || (current.observed.as_ref()).is_some_and(|own| own.has_steps(*began, writes))
        };
        if owner.node == site.id && !current.is_some_and(is_held) && !active(Mutant::ShareExtendedAfterMove) {
            site.stamper.record_share_returned(owner, site.routing.place_of(key));
        }
    }
}

/// Adds `steps` to this node's share, or begins one with them. A share that is wholly taken is replaced: if it went on,
/// a `SET` elsewhere that is earlier than the new steps would erase them.
pub(crate) fn add_observed(key: &RecordKey, record: &mut LwwRecord, steps: Share, lifetime: Lifetime, site: &mut Site) {
    let clock = steps.began.hlc;
    // A write by time that came after the increments were computed has erased them.
    if clock <= record.floor() {
        return;
    }
    let owner = site.stamper.share_owner(site.routing.place_of(key));
    let open = if active(Mutant::ClosedShareExtended) {
        usize::MAX
    } else {
        site.share_limits.open
    };
    let mut newest = record.observed_shares().iter().rev().take(open);
    let own = newest.find(|(began, _)| began.dot.actor == owner);
    let (began, before) = match own.filter(|(_, writes)| writes.written.clock < clock) {
        Some((began, writes)) if !writes.is_all_taken() || active(Mutant::TakenShareExtended) => {
            (*began, writes.written)
        }
        Some((began, _)) => (Timestamp { hlc: clock, ..*began }, Step::default()),
        None => {
            let mut began = site.stamper.timestamp_at(clock);
            began.dot.actor = owner;
            (began, Step::default())
        }
    };
    let step = Step {
        clock,
        count: before.count.saturating_add(steps.steps),
        sum: before.sum.saturating_add(steps.sum),
    };
    let mut writes = Writes::under(lifetime, step);
    if key.is_field() {
        // The writers of its head say when a field goes.
        writes.dues.clear();
    }
    record.change_observed(|observed| observed.merge_share(began, &writes));
}
