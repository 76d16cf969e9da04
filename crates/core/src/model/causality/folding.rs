//! Which shares of a counter can be folded. Those that follow timestamps only have to be closed. With
//! [observed removes](super::observed), a reset or an expiry must take either all of a fold or nothing. So those shares
//! must also be alike in all copies, and go together.

use std::sync::Arc;

use crate::base::limits::CLOCK_SKEW_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{
    FieldFilter, Fold, Lifetime, LwwRecord, Record, ShareLimits, Shares, Step, Timestamp, Writes,
};
use crate::model::key::RecordKey;

/// A counter at one replica, or the merge of all.
#[derive(Clone, Debug, Default)]
pub(crate) struct CounterCopy {
    pub counter: LwwRecord,
    /// The head of its hash, if it is a field.
    pub head: Option<LwwRecord>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Foldable {
    began: Timestamp,
    written: Step,
    /// What the share still counts, and an earlier fold with it; `None` if it is wholly taken.
    left: Option<(i128, i128)>,
}

/// For each kind of share, the clock below which those that are folded have begun.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoldedBelow {
    by_time: Hlc,
    observed: Hlc,
}

impl FoldedBelow {
    #[must_use]
    pub(crate) fn both(clock: Hlc) -> Self {
        Self {
            by_time: clock,
            observed: clock,
        }
    }

    /// Leaves out the shares that the holder of this record may still extend, whatever it merges later.
    #[must_use]
    pub(crate) fn closed_in(self, record: &LwwRecord, limits: ShareLimits) -> Self {
        let shares = record.observed_shares();
        let oldest_open = shares.len().checked_sub(limits.open);
        Self {
            by_time: self.by_time.min(record.shares.closed_below(limits)),
            observed: self.observed.min(oldest_open.map_or(Hlc::ZERO, |at| shares[at].0.hlc)),
        }
    }
}

impl LwwRecord {
    /// The number of shares of the kind that has more.
    #[must_use]
    pub(crate) fn foldable_shares(&self) -> usize {
        self.shares.as_slice().len().max(self.observed_shares().len())
    }

    #[must_use]
    pub(crate) fn has_two_shares_below(&self, below: FoldedBelow) -> bool {
        self.shares.fold_below(below.by_time).is_some()
            || (self.observed_shares().get(1)).is_some_and(|(began, _)| began.hlc < below.observed)
    }
}

/// The fold of the oldest shares that all lists have alike; `None` if it would drop none.
fn fold_of(mut lists: impl Iterator<Item = Vec<Foldable>>) -> Option<Fold> {
    let mut shares = lists.next()?;
    for other in lists {
        let alike = shares.iter().zip(&other).take_while(|(one, other)| one == other);
        shares.truncate(alike.count());
    }
    let last_live = shares.iter().rposition(|share| share.left.is_some());
    let [earlier @ .., last] = &shares[..last_live.map_or(shares.len(), |at| at + 1)] else {
        return None;
    };
    let parts = earlier.iter().filter_map(|share| share.left);
    let sum = parts.fold(0_i128, |sum, (own, folded)| {
        sum.saturating_add(own).saturating_add(folded)
    });
    (!earlier.is_empty()).then_some(Fold { into: last.began, sum })
}

impl CounterCopy {
    /// The counter with this name, from the records of an answer.
    #[must_use]
    pub(crate) fn of(name: &RecordKey, records: &[(RecordKey, Arc<Record>)]) -> Self {
        let find = |is_counter: bool| {
            let found = records.iter().find(|(key, _)| (key == name) == is_counter);
            found
                .and_then(|(_, record)| record.as_lww())
                .cloned()
                .unwrap_or_default()
        };
        Self {
            counter: find(true),
            head: name.is_field().then(|| find(false)),
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.counter.merge(&other.counter);
        if let Some(head) = &other.head {
            self.head.get_or_insert_default().merge(head);
        }
    }

    /// This merge of all `copies`, with the shares that began below a clock folded. `None` if no two of them can be.
    /// `cleared_at` is the clock of the partition's last `FLUSHDB`.
    #[must_use]
    pub(crate) fn folded(&self, copies: &[Self], below: FoldedBelow, cleared_at: Hlc, wall: Wall) -> Option<LwwRecord> {
        let by_time = self.folded_by_time(below.by_time, cleared_at);
        let all = copies.iter().chain([self]);
        let Some(fold) = fold_of(all.map(|copy| copy.foldable(below.observed, cleared_at, wall))) else {
            return by_time;
        };
        let mut record = by_time.unwrap_or_else(|| self.counter.clone());
        record.change_observed(|observed| observed.fold = Some(fold));
        Some(record)
    }

    fn folded_by_time(&self, below: Hlc, cleared_at: Hlc) -> Option<LwwRecord> {
        let cleared_at = (self.head.as_ref()).map_or(cleared_at, |head| head.cleared_at.max(cleared_at));
        let mut record = self.counter.without_hidden(cleared_at);
        let fold = record.shares.fold_below(below)?;
        record.shares.merge(&Shares::of(fold));
        Some(record)
    }

    /// The oldest shares, as far as each is wholly taken or wholly under the key's lifetime.
    fn foldable(&self, below: Hlc, cleared_at: Hlc, wall: Wall) -> Vec<Foldable> {
        let head = self.head.as_ref().unwrap_or(&self.counter);
        let filter = FieldFilter::of_taken(self.head.as_ref(), cleared_at);
        let fold = self.counter.observed.as_ref().and_then(|observed| observed.fold);
        let mut shares = Vec::new();
        for (began, writes) in self.counter.observed_shares() {
            let taken = filter.gone_of(*began, writes);
            let with_dues = match &self.head {
                Some(head) => head.writer(began.dot.actor.node),
                None => Some(writes),
            };
            let is_under = |dues| is_wholly_under(dues, writes.written.clock, head.lifetime(), wall);
            let is_live = taken < writes.written;
            if began.hlc >= below || (is_live && !with_dues.is_some_and(is_under) && !active(Mutant::FoldIgnoresExpiry))
            {
                break;
            }
            let folded = fold.filter(|fold| fold.into == *began).map_or(0, |fold| fold.sum);
            shares.push(Foldable {
                began: *began,
                written: writes.written,
                left: is_live.then(|| (writes.written.sum.saturating_sub(taken.sum), folded)),
            });
        }
        shares
    }
}

/// True if all writes up to a clock go when this lifetime ends, which it has by no healthy clock.
fn is_wholly_under(writes: &Writes, clock: Hlc, lifetime: Lifetime, wall: Wall) -> bool {
    !lifetime.has_ended(Wall(wall.0.saturating_add(CLOCK_SKEW_MS_MAX)))
        && writes.dues.iter().all(|due| due.lifetime.ends_at == lifetime.ends_at)
        && writes.dues.last().is_some_and(|due| due.up_to.clock >= clock)
}
