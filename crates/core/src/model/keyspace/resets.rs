//! The parts of an update that follow [observed removes](crate::model::causality::Observed), as all updates of a
//! merging bucket do. Such an update first takes what has expired, its resets take only the writes that it has read,
//! and each write of a field is noted in the head.

use std::borrow::Cow;

use bytes::Bytes;

use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Lifetime, LwwRecord, Observed, Payload, Step, Timestamp, Writes};
use crate::model::keyspace::Gathered;
use crate::model::keyspace::gathered::field_sort_key;
use crate::model::keyspace::head::Kind;
use crate::model::keyspace::update::{Key, head_write, registers_of};

/// What `DEL`, `GETSET` and an expiry remove.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resets {
    /// All that has a lower timestamp. A delete writes its tombstone even if it finds nothing, since a hint or a
    /// replica outside its quorum may hold an earlier write.
    Blind,
    /// As `Blind`, while a member may run release 0.5.0. That one hides the fields of an expired hash up to its newest
    /// tombstone, which would take fields that were written elsewhere since. So such a hash gets no tombstone.
    BlindDuringUpgrade,
    /// The writes that they have seen. In a hash, that is each node's writes up to the last one that the head has.
    Observed,
    /// As `Observed`, in a transaction that has read what it resets. Its `SET` is observed too, and its `DEL` of a
    /// hash that it has read whole takes no field that it has not read.
    Draining,
}

impl Resets {
    /// True if they take only the writes that they have seen.
    #[must_use]
    pub(crate) fn are_observed(self) -> bool {
        matches!(self, Self::Observed | Self::Draining)
    }
}

/// The registers that take all of a key that has expired. `None` if there is nothing.
pub(super) fn taking_expired(gathered: &Gathered, wall: Wall) -> Option<LwwRecord> {
    let head = gathered.head.as_deref()?;
    let has_expired = |writes: &Writes| writes.gone(wall) > writes.taken && !active(Mutant::ExpiredLeftUntaken);
    let is_expired = head.is_expired(wall);
    if !is_expired
        && !head
            .observed
            .iter()
            .any(|observed| observed.all_writes().any(has_expired))
    {
        return None;
    }
    let mut registers = if active(Mutant::ExpiredLeftUntaken) {
        LwwRecord::default()
    } else {
        head.taking_expired(wall)
    };
    if is_expired {
        registers.merge(&head.ending_expiry(gathered.highest()));
    }
    Some(registers)
}

impl Key<'_> {
    pub(super) fn is_observing(&self) -> bool {
        self.resets.are_observed()
    }

    pub(super) fn deletes_unseen(&self) -> bool {
        matches!(self.resets, Resets::Blind | Resets::BlindDuringUpgrade) && !active(Mutant::UnseenNotDeleted)
    }

    pub(super) fn deletes_unseen_fields(&self) -> bool {
        self.deletes_unseen() && !(self.resets == Resets::BlindDuringUpgrade && self.head.kind == Kind::Expired)
    }

    /// The timestamp of a key's type, or of an expiry that no client has named. It lies just above what was read, so
    /// it ends no `EXPIRE` or `PERSIST` that the writer has not seen.
    pub(super) fn stamp_above_read(&mut self) -> Timestamp {
        let timestamp = self.timestamps.stamp();
        if !self.is_observing() || active(Mutant::HeadEndsUnseenExpiry) {
            return timestamp;
        }
        let read = (self.record.as_deref()).map(|head| head.last_write().hlc.max(head.expiry.timestamp.hlc));
        let hlc = read.unwrap_or_default().max(self.gathered.partition_cleared_at).next();
        Timestamp { hlc, ..timestamp }
    }

    /// Replaces all that was read of the key by a value or a tombstone.
    pub(super) fn reset(&mut self, payload: Payload, expires_at: Option<Wall>) {
        let mut registers = head_write(self.timestamps.stamp(), payload, expires_at);
        if !self.is_observing() || active(Mutant::ResetRaisesFloor) {
            return self.write_head(registers);
        }
        registers = registers.without_floor();
        let is_drained = self.resets == Resets::Draining && self.gathered.whole && !active(Mutant::DrainTakesUnread);
        let mut read = self.record.as_deref().cloned().unwrap_or_default();
        for (name, field) in &self.gathered.fields {
            read.note_writes_of(field);
            // The head tells only the clock of a share's last step, and not its sum.
            if (is_drained || field.is_counter()) && self.head.field(Some(field)).is_some() {
                let needs_tombstone = !field.shares.is_empty() || (is_drained && field.has_observed_value());
                self.remove_field(name, needs_tombstone);
            }
        }
        if is_drained {
            read.change_observed(|observed| observed.writers.clear());
        }
        registers.merge(&read.taking_all());
        self.write_head(registers);
    }

    /// Takes the shares of a field that were read. A tombstone also removes its value.
    pub(super) fn remove_field(&mut self, name: &Bytes, needs_tombstone: bool) {
        let Some(sort_key) = field_sort_key(name) else { return };
        let read = self.gathered.fields.get(name);
        let mut registers = read.map(|field| field.taking_all()).unwrap_or_default();
        if needs_tombstone {
            registers.merge(&registers_of(self.timestamps.stamp(), Payload::Tombstone, None));
        }
        self.writes.push((sort_key, registers));
    }

    /// The registers that put all writes which were read under a new expiry.
    pub(super) fn covering_read(&self, set_at: Hlc, at: Option<Wall>) -> LwwRecord {
        let ends_at = at.unwrap_or(Lifetime::NEVER);
        let mut read = self.record.as_deref().cloned().unwrap_or_default();
        if self.is_observing() {
            (self.gathered.fields.values()).for_each(|field| read.note_writes_of(field));
        }
        read.covering_all(Lifetime { set_at, ends_at })
    }

    /// All writes of the update, with those that observed removes add to the head.
    pub(super) fn into_writes(mut self, expired: Option<LwwRecord>) -> Vec<(Bytes, LwwRecord)> {
        if !self.is_observing() || self.writes.is_empty() {
            return self.writes;
        }
        let mut registers = expired.unwrap_or_default();
        for (_, written) in self.writes.extract_if(.., |(sort_key, _)| sort_key.is_empty()) {
            registers.merge(&written);
        }
        if !self.writes.is_empty() {
            let mut head = self.record.map(Cow::into_owned).unwrap_or_default();
            head.merge(&registers);
            registers.merge(&writers_of(&self.writes, head.lifetime()));
        }
        if registers != LwwRecord::default() {
            self.writes.insert(0, (Bytes::new(), registers));
        }
        self.writes
    }
}

/// The registers of a head that note the new values and increments of these fields.
fn writers_of(fields: &[(Bytes, LwwRecord)], lifetime: Lifetime) -> LwwRecord {
    let written = fields.iter().filter_map(|(_, field)| {
        let value = field.has_observed_value().then_some(field.timestamp);
        field.shares.newest().or(value)
    });
    let mut observed = Observed::default();
    if let Some(last) = written.max() {
        observed.merge_writer(last.dot.actor.node, &Writes::under(lifetime, Step::at(last.hlc)));
    }
    LwwRecord::of_observed(observed)
}
