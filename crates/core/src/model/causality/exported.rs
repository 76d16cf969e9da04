//! Records with [observed removes](super::observed) outside their bucket, in exports and backups. An exported record
//! stands alone: it has nothing that its head or a `FLUSHDB` hides, a head names no writers, and a field has the
//! lifetime of its key. `cleared_at` is the clock of the partition's last `FLUSHDB`.

use crate::base::id::NodeId;
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{FieldFilter, Lifetime, LwwRecord, Observed, Step, Writes};

impl LwwRecord {
    /// The exported form of a record that is no field; `None` if that is the record itself.
    #[must_use]
    pub(crate) fn exported(&self, cleared_at: Hlc, wall: Wall) -> Option<Self> {
        if self.observed.is_none() {
            return (!self.shares.is_empty()).then(|| self.without_hidden(cleared_at));
        }
        let mut record = self.spread(wall).without_hidden(cleared_at);
        record.merge(&Self::erasure(record.last_cleared(cleared_at)));
        record.merge(&record.taking_expired(wall));
        if record.is_expired(wall) {
            record.merge(&record.ending_expiry(Hlc::ZERO));
        }
        record.change_observed(|observed| observed.writers.clear());
        Some(record)
    }

    /// The clock of the last write in this record that a `FLUSHDB` hides. An erasure up to the `FLUSHDB` itself would
    /// take the older fields of the bucket that imports the record.
    fn last_cleared(&self, cleared_at: Hlc) -> Hlc {
        let expiry = self.expires_at().map(|_| self.expiry.timestamp.hlc);
        let shares = self.observed_shares().iter().map(|(began, _)| began.hlc);
        let clocks = shares.chain(expiry).chain([self.timestamp.hlc]);
        clocks.filter(|clock| *clock <= cleared_at).max().unwrap_or_default()
    }

    /// The writes in this field that nothing has taken.
    fn live_writes(&self) -> impl Iterator<Item = (NodeId, Hlc)> {
        let value = (self.timestamp.dot.actor.node, self.timestamp.hlc);
        let shares = self
            .observed_shares()
            .iter()
            .filter(|(_, writes)| !writes.is_all_taken());
        let steps = shares.map(|(began, writes)| (began.dot.actor.node, writes.written.clock));
        steps.chain(self.has_observed_value().then_some(value))
    }

    /// As [`Self::exported`], for a field that shows.
    #[must_use]
    pub(crate) fn exported_field(&self, head: Option<&Self>, cleared_at: Hlc, wall: Wall) -> Option<Self> {
        let filter = FieldFilter::of(head, cleared_at, wall);
        let hidden_up_to = filter.value_hidden_up_to(self);
        if self.observed_writes().next().is_none() {
            return (!self.shares.is_empty()).then(|| self.without_hidden(hidden_up_to));
        }
        let mut record = self.clone();
        if let Some(takes) = self.saving_hidden(&filter, &filter) {
            record.merge(&takes);
        }
        let hidden_up_to = hidden_up_to.min(self.shares.newest().unwrap_or(self.timestamp).hlc);
        if hidden_up_to >= self.timestamp.hlc {
            record.merge(&Self::erasure(hidden_up_to).without_floor());
        }
        let lifetime = head.map(|head| {
            let head = head.spread(wall);
            let ends_at = |(node, _)| head.writer(node).map_or(Lifetime::NEVER, Writes::ends_at);
            let lifetime = head.lifetime();
            Lifetime {
                ends_at: record.live_writes().map(ends_at).max().unwrap_or(lifetime.ends_at),
                ..lifetime
            }
        });
        let lifetime = lifetime.filter(|lifetime| lifetime.ends_at != Lifetime::NEVER);
        record.change_observed(|observed| observed.lifetime = lifetime);
        Some(record)
    }

    /// When an exported field goes with its key, whose head expires at `head_ends_at`.
    #[must_use]
    pub fn key_ends_at(&self, head_ends_at: Wall) -> Wall {
        if self.observed_writes().next().is_none() {
            return head_ends_at;
        }
        let lifetime = self.observed.as_deref().and_then(|observed| observed.lifetime);
        lifetime.unwrap_or(Lifetime::UNSET).ends_at
    }

    /// Takes the lifetime out of an exported field.
    pub(crate) fn take_lifetime(&mut self) -> Lifetime {
        let mut lifetime = None;
        if self.observed.is_some() {
            self.change_observed(|observed| lifetime = observed.lifetime.take());
        }
        lifetime.unwrap_or(Lifetime::UNSET)
    }

    /// The registers of a head that put this field's writes under a lifetime.
    #[must_use]
    pub(crate) fn writers_under(&self, lifetime: Lifetime) -> Self {
        let mut observed = Observed::default();
        for (node, clock) in self.live_writes() {
            observed.merge_writer(node, &Writes::under(lifetime, Step::at(clock)));
        }
        Self::of_observed(observed)
    }

    /// An exported record in the form that follows timestamps alone, with the total in place of a counter's shares.
    #[must_use]
    pub(crate) fn by_timestamps(&self) -> Self {
        Self {
            cleared_at: self.floor().min(self.cleared_at),
            observed: None,
            ..self.totalled(Hlc::ZERO).into_owned()
        }
    }
}
