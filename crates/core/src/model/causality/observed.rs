//! The observed-remove state of a record in a merging bucket. A `DEL`, `GETSET` or expiry names the
//! [writes](super::writes) that it has seen, and takes no others. Only a write that reads nothing of a counter or a
//! hash, such as `SET`, goes by time: it raises the record's *floor*, and erases all that began up to there.
//!
//! A record without this state has its `cleared_at` as its floor. Its value, [shares](super::shares) and fields follow
//! the timestamps alone, also once the state is added.

use std::collections::BTreeSet;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::{Lifetime, LwwRecord, Payload, Step, Timestamp, Writes};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Observed {
    pub floor: Hlc,
    /// A counter's shares, by the timestamps of their first increments. The actor in such a timestamp owns the share.
    /// A share replaces an earlier one with the same dot, which its owner had found wholly taken.
    pub shares: Vec<(Timestamp, Writes)>,
    pub fold: Option<Fold>,
    /// In the head of a hash or a set: each node that has written fields. A field shows unless its write is gone here.
    pub writers: Vec<(NodeId, Writes)>,
    /// In an exported field: the lifetime of its key, since the head may be imported at another time.
    pub lifetime: Option<Lifetime>,
}

/// Stands for all shares that began before one. Their count goes with the last step of that share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Fold {
    pub into: Timestamp,
    pub sum: i128,
}

impl Observed {
    pub(crate) fn merge_share(&mut self, began: Timestamp, writes: &Writes) {
        merge_into(&mut self.shares, began, writes);
    }

    pub(crate) fn merge_writer(&mut self, node: NodeId, writes: &Writes) {
        merge_into(&mut self.writers, node, writes);
    }

    /// The writes of all shares and writers.
    pub(crate) fn all_writes(&self) -> impl Iterator<Item = &Writes> {
        let of_shares = self.shares.iter().map(|share| &share.1);
        of_shares.chain(self.writers.iter().map(|writer| &writer.1))
    }

    /// The same shares and writers, each with the writes that `change` gives for it, if any.
    #[must_use]
    pub(crate) fn map(&self, change: impl Fn(&Writes) -> Option<Writes>) -> Self {
        let shares = (self.shares.iter()).filter_map(|(began, writes)| Some((*began, change(writes)?)));
        let writers = (self.writers.iter()).filter_map(|(node, writes)| Some((*node, change(writes)?)));
        Self {
            shares: shares.collect(),
            writers: writers.collect(),
            ..Self::default()
        }
    }

    /// The number of shares, writers and dues, for limits and budgets.
    #[must_use]
    pub(crate) fn items(&self) -> usize {
        self.all_writes().map(|writes| writes.dues.len().max(1)).sum()
    }

    #[must_use]
    pub(crate) fn highest(&self) -> Hlc {
        let began = self.shares.iter().map(|share| share.0.hlc);
        let written = self.all_writes().map(|writes| writes.written.clock);
        let newest_dues = self.all_writes().filter_map(|writes| writes.dues.first());
        let lifetimes = newest_dues.map(|due| due.lifetime).chain(self.lifetime);
        let folded = self.fold.map(|fold| fold.into.hlc);
        let clocks = began.chain(written).chain(folded);
        clocks.chain(lifetimes.map(|it| it.set_at)).fold(self.floor, Hlc::max)
    }

    /// True if a merge of this state of a share would add no step.
    #[must_use]
    pub(crate) fn has_steps(&self, began: Timestamp, writes: &Writes) -> bool {
        let has_them = |(own_began, own): &(Timestamp, Writes)| {
            own_began.dot == began.dot && (*own_began, own.written) >= (began, writes.written)
        };
        began.hlc <= self.floor || self.fold.is_some_and(|fold| began < fold.into) || self.shares.iter().any(has_them)
    }

    fn merge(&mut self, other: &Self) {
        self.floor = self.floor.max(other.floor);
        self.fold = self.fold.max(other.fold);
        self.lifetime = self.lifetime.max(other.lifetime);
        (other.shares.iter()).for_each(|(began, writes)| self.merge_share(*began, writes));
        (other.writers.iter()).for_each(|(node, writes)| self.merge_writer(*node, writes));
    }

    /// Drops what the floor has erased, and the shares that were folded or replaced.
    fn settle(&mut self) {
        let floor = self.floor;
        self.fold = self.fold.filter(|fold| fold.into.hlc > floor);
        let first = self.fold.map_or(Timestamp::ZERO, |fold| fold.into);
        (self.shares).retain(|(began, _)| began.hlc > floor && *began >= first);
        if self.shares.len() > 1 {
            let mut later_dots = BTreeSet::new();
            self.shares.reverse();
            self.shares.retain(|(began, _)| later_dots.insert(began.dot));
            self.shares.reverse();
        }
        self.shares.iter_mut().for_each(|(_, writes)| writes.settle());
        self.writers.retain_mut(|(_, writes)| {
            writes.settle();
            writes.dues.retain(|due| due.up_to.clock > floor);
            for step in [&mut writes.taken, &mut writes.expired] {
                if step.clock <= floor {
                    *step = Step::default();
                }
            }
            writes.written.clock > floor
        });
    }

    fn is_floor_alone(&self) -> bool {
        self.shares.is_empty() && self.writers.is_empty() && self.fold.is_none() && self.lifetime.is_none()
    }
}

fn merge_into<K: Ord + Copy>(list: &mut Vec<(K, Writes)>, key: K, writes: &Writes) {
    match list.binary_search_by_key(&key, |entry| entry.0) {
        Ok(at) => list[at].1.merge(writes),
        Err(at) => list.insert(at, (key, writes.clone())),
    }
}

impl LwwRecord {
    /// The registers that have nothing but this state.
    #[must_use]
    pub(crate) fn of_observed(observed: Observed) -> Self {
        let mut record = Self::default();
        record.change_observed(|own| *own = observed);
        record
    }

    /// The clock of the last write that went by time.
    #[must_use]
    #[inline]
    pub fn floor(&self) -> Hlc {
        self.observed
            .as_ref()
            .map_or(self.cleared_at, |observed| observed.floor)
    }

    /// The same registers, except that they erase no share or field which follows observed removes.
    #[must_use]
    pub(crate) fn without_floor(mut self) -> Self {
        self.change_observed(|observed| observed.floor = Hlc::ZERO);
        self
    }

    #[must_use]
    #[inline]
    pub fn observed_shares(&self) -> &[(Timestamp, Writes)] {
        self.observed.as_ref().map_or(&[], |observed| &observed.shares)
    }

    #[must_use]
    #[inline]
    pub fn writers(&self) -> &[(NodeId, Writes)] {
        self.observed.as_ref().map_or(&[], |observed| &observed.writers)
    }

    /// The writes of one node to the fields under this head.
    #[must_use]
    pub fn writer(&self, node: NodeId) -> Option<&Writes> {
        let writers = self.writers();
        let at = writers.binary_search_by_key(&node, |writer| writer.0).ok()?;
        Some(&writers[at].1)
    }

    /// True if this field's value follows the writers of its head, and not that head's timestamps. The write of such a
    /// value is also the field's floor.
    #[must_use]
    #[inline]
    pub fn has_observed_value(&self) -> bool {
        matches!(self.payload, Payload::Value(_) | Payload::Member)
            && self.floor() >= self.timestamp.hlc
            && self.timestamp.hlc > Hlc::ZERO
    }

    /// The writes in this field that follow the writers of its head: the node and the clock of each.
    pub(crate) fn observed_writes(&self) -> impl Iterator<Item = (NodeId, Hlc)> {
        let value = (self.timestamp.dot.actor.node, self.timestamp.hlc);
        let shares = self.observed_shares().iter();
        let steps = shares.map(|(began, writes)| (began.dot.actor.node, writes.written.clock));
        steps.chain(self.has_observed_value().then_some(value))
    }

    /// True if these registers take any write.
    #[must_use]
    pub(crate) fn takes_writes(&self) -> bool {
        let mut writes = self.observed.iter().flat_map(|observed| observed.all_writes());
        writes.any(|writes| writes.taken > Step::default())
    }

    /// True if this head knows of a node's write of a field.
    #[must_use]
    pub(crate) fn knows_of(&self, (node, clock): (NodeId, Hlc)) -> bool {
        clock <= self.floor() || self.writer(node).is_some_and(|writes| writes.written.clock >= clock)
    }

    /// Makes this head know of all writes in a field, so that a `DEL` which reads only the head takes them.
    pub(crate) fn note_writes_of(&mut self, field: &Self) {
        for (node, clock) in field.observed_writes() {
            if !self.knows_of((node, clock)) && !active(Mutant::FieldUnknownToHead) {
                let writes = Writes {
                    written: Step::at(clock),
                    ..Writes::default()
                };
                self.change_observed(|observed| observed.merge_writer(node, &writes));
            }
        }
    }

    /// Changes the state, and keeps it in its one stored form.
    pub(crate) fn change_observed(&mut self, change: impl FnOnce(&mut Observed)) {
        let floor = self.floor();
        let mut observed = self.observed.take().unwrap_or_default();
        observed.floor = floor;
        change(&mut observed);
        observed.settle();
        let says_nothing = observed.is_floor_alone() && observed.floor == self.cleared_at;
        self.observed = (!says_nothing).then_some(observed);
    }

    /// Merges the state and `cleared_at`, which stands for the floor of a record without the state.
    pub(super) fn merge_observed(&mut self, other: &Self) {
        let floor = self.floor().max(other.floor());
        self.cleared_at = self.cleared_at.max(other.cleared_at);
        self.change_observed(|observed| {
            observed.floor = floor;
            other.observed.iter().for_each(|other| observed.merge(other));
        });
    }
}
