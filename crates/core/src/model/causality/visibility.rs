//! What readers see of records with [observed removes](super::observed): plain records, in which a counter is the
//! string of its total. `cleared_at` is the clock of the partition's last `FLUSHDB`, which goes by time.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Expiry, Lifetime, LwwRecord, Payload, Step, Timestamp, Value, Writes, parse_integer};

/// Decides what shows of the fields under one head.
#[derive(Clone, Debug)]
pub(crate) struct FieldFilter {
    /// Values and shares that follow the head's timestamps are hidden up to this clock.
    pub cleared_at: Hlc,
    /// All others are hidden up to this one.
    pub floor: Hlc,
    /// The clock of each node's last write that is gone, if any is.
    gone: SmallVec<(NodeId, Hlc), 2>,
    wall: Wall,
}

impl FieldFilter {
    #[must_use]
    pub(crate) fn of(head: Option<&LwwRecord>, cleared_at: Hlc, wall: Wall) -> Self {
        let mut filter = Self {
            cleared_at,
            floor: cleared_at,
            gone: SmallVec::new(),
            wall,
        };
        let Some(head) = head else { return filter };
        let is_expired = head.is_expired(wall) && head.expiry.timestamp.hlc > cleared_at;
        let hidden_up_to = if is_expired { Hlc(u64::MAX) } else { head.cleared_at };
        filter.cleared_at = hidden_up_to.max(cleared_at);
        filter.floor = head.floor().max(cleared_at);
        let gone = head
            .writers()
            .iter()
            .map(|(node, writes)| (*node, writes.gone(wall).clock));
        filter.gone.extend(gone.filter(|(_, clock)| *clock > Hlc::ZERO));
        filter
    }

    /// The filter that hides only what no renewal can bring back.
    #[must_use]
    pub(crate) fn of_taken(head: Option<&LwwRecord>, cleared_at: Hlc) -> Self {
        Self::of(head, cleared_at, Wall(0))
    }

    /// True if both hide the same writes.
    #[must_use]
    pub(crate) fn hides_as(&self, other: &Self) -> bool {
        (self.cleared_at, self.floor, &self.gone) == (other.cleared_at, other.floor, &other.gone)
    }

    /// What a reader sees of a field, if anything.
    #[must_use]
    #[inline]
    pub(crate) fn shown<'a>(&self, field: &'a LwwRecord) -> Option<Cow<'a, LwwRecord>> {
        let hidden_up_to = self.value_hidden_up_to(field);
        if field.observed.is_none() {
            let total = field.totalled(hidden_up_to);
            return total.is_visible(self.wall, hidden_up_to).then_some(total);
        }
        let rest = field.without_observed(hidden_up_to);
        let is_shown = rest.is_visible(self.wall, hidden_up_to);
        match field.count(|began, writes| self.gone_of(began, writes)) {
            Some(count) => Some(Cow::Owned(count.added_to(rest, is_shown))),
            None => is_shown.then_some(Cow::Owned(rest)),
        }
    }

    /// True if nothing in a field matters any more, not even a removal.
    #[must_use]
    pub(crate) fn hides_all_of(&self, field: &LwwRecord) -> bool {
        let has_observed_writes = field.observed_writes().next().is_some();
        if has_observed_writes {
            return field.highest() <= self.cleared_at && self.shown(field).is_none();
        }
        field.highest() <= self.cleared_at
    }

    /// The clock up to which a field's value, and its shares that follow timestamps, are hidden.
    #[must_use]
    pub(crate) fn value_hidden_up_to(&self, field: &LwwRecord) -> Hlc {
        let first_share = field.shares.as_slice().first();
        if !field.has_observed_value() || first_share.is_some_and(|share| share.began.hlc <= self.cleared_at) {
            return self.cleared_at;
        }
        self.gone_up_to(field.timestamp.dot.actor.node).max(self.floor)
    }

    /// The last step of a field's share that is known to be gone. The head knows only its clock, so that is a step
    /// which the share still has, or which a replica has saved in it.
    #[must_use]
    pub(crate) fn gone_of(&self, began: Timestamp, writes: &Writes) -> Step {
        if began.hlc <= self.floor {
            return writes.written;
        }
        let gone_up_to = self.gone_up_to(began.dot.actor.node);
        let known = [writes.written, writes.expired].into_iter();
        known
            .filter(|step| step.clock <= gone_up_to)
            .fold(writes.taken, Step::max)
    }

    fn gone_up_to(&self, node: NodeId) -> Hlc {
        let found = self.gone.iter().find(|gone| gone.0 == node);
        found.map_or(Hlc::ZERO, |gone| gone.1)
    }
}

/// What the shares of a counter add to its value.
struct Count {
    sum: i128,
    /// When the newest of them began.
    began: Timestamp,
    ends_at: Wall,
}

impl Count {
    /// If a concurrent write has left text under the shares, the text shows.
    fn added_to(self, mut record: LwwRecord, is_shown: bool) -> LwwRecord {
        let mut ends_at = self.ends_at;
        let lasts_until = record.lifetime().ends_at;
        match &mut record.payload {
            Payload::Value(value) if is_shown => {
                if let Some(start) = parse_integer(&value.data) {
                    value.data = self.sum.saturating_add(start.into()).to_string().into();
                }
                ends_at = ends_at.max(lasts_until);
            }
            other => *other = Payload::Value(Value::plain(self.sum.to_string().into())),
        }
        record.timestamp = record.timestamp.max(self.began);
        record.expiry = Expiry {
            timestamp: record.expiry.timestamp.max(record.timestamp),
            at: Some(ends_at).filter(|at| *at != Lifetime::NEVER),
        };
        record
    }
}

impl LwwRecord {
    /// As [`Self::totalled`], without the increments that have expired by now. Not for a field.
    #[must_use]
    #[inline]
    pub fn shown_at(&self, cleared_at: Hlc, wall: Wall) -> Cow<'_, Self> {
        if self.observed.is_none() {
            return self.totalled(cleared_at);
        }
        let rest = self.without_observed(cleared_at);
        let gone = |began: Timestamp, writes: &Writes| match began.hlc <= cleared_at {
            true => writes.written,
            false => writes.gone(wall),
        };
        Cow::Owned(match self.spread(wall).count(gone) {
            Some(count) => {
                let is_shown = rest.is_visible(wall, cleared_at);
                count.added_to(rest, is_shown)
            }
            None => rest,
        })
    }

    /// True if this head shows a string or a counter, which hides all fields.
    #[must_use]
    pub(crate) fn shows_string(&self, cleared_at: Hlc, wall: Wall) -> bool {
        if !self.has_content() {
            return false;
        }
        let shown = self.shown_at(cleared_at, wall);
        shown.has_content() && shown.is_visible(wall, cleared_at)
    }

    /// The clock up to which no field under this head matters, so that replicas need not send those.
    #[must_use]
    pub(crate) fn fields_dead_up_to(&self) -> Hlc {
        let live = self.writers().iter().filter(|(_, writes)| !writes.is_all_taken());
        let taken = live.map(|(_, writes)| writes.taken.clock.max(self.floor()));
        taken.fold(self.cleared_at, Hlc::min)
    }

    /// The registers that save in a field's shares what its head hides of them. Once a later step has replaced those,
    /// nothing else would tell their sum. `None` if there is nothing to save.
    #[must_use]
    pub(crate) fn saving_hidden(&self, taken: &FieldFilter, gone: &FieldFilter) -> Option<Self> {
        let mut registers = Self::default();
        for (began, writes) in self.observed_shares() {
            let saved = Writes {
                taken: taken.gone_of(*began, writes),
                expired: gone.gone_of(*began, writes),
                ..Writes::default()
            };
            let is_new = saved.taken > writes.taken || saved.expired > writes.expired.max(writes.taken);
            if is_new && !active(Mutant::HiddenCountOverwritten) {
                registers.change_observed(|observed| observed.merge_share(*began, &saved));
            }
        }
        registers.observed.is_some().then_some(registers)
    }

    /// What follows timestamps in this record, as [`Self::totalled`] shows it.
    fn without_observed(&self, cleared_at: Hlc) -> Self {
        let rest = Self {
            payload: self.payload.clone(),
            marks: self.marks.clone(),
            shares: self.shares.clone(),
            observed: None,
            ..*self
        };
        match rest.totalled(cleared_at) {
            Cow::Owned(total) => total,
            Cow::Borrowed(_) => rest,
        }
    }

    /// `None` if all steps are gone.
    fn count(&self, gone: impl Fn(Timestamp, &Writes) -> Step) -> Option<Count> {
        let observed = self.observed.as_deref()?;
        let mut total: Option<Count> = None;
        for (began, writes) in &observed.shares {
            let gone = gone(*began, writes);
            if gone >= writes.written {
                continue;
            }
            let folded = observed.fold.filter(|fold| fold.into == *began);
            let sum = writes.written.sum.saturating_sub(gone.sum);
            let sum = sum.saturating_add(folded.map_or(0, |fold| fold.sum));
            total = Some(Count {
                sum: total.as_ref().map_or(sum, |total| total.sum.saturating_add(sum)),
                began: *began,
                ends_at: total.map_or(Wall(0), |total| total.ends_at).max(writes.ends_at()),
            });
        }
        total
    }
}
