//! Updates of hashes and sets. A set is a hash without values: each member is a *field*, a record of its own under the
//! key's head. A field *shows* if a client can see it.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::limits::SORT_KEY_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::{Payload, Value};
use crate::model::keyspace::gathered::field_sort_key;
use crate::model::keyspace::head::Kind;
use crate::model::keyspace::update::{Key, registers_of};
use crate::model::keyspace::{KeyKind, UpdateReply};
use crate::model::outcome::Cause;

pub(super) fn check_name(field: &Bytes) -> Result<(), Cause> {
    if field.len() > SORT_KEY_BYTES_MAX {
        let limit = SORT_KEY_BYTES_MAX as u64;
        let actual = field.len() as u64;
        return Err(Cause::KeyTooLarge { limit, actual });
    }
    Ok(())
}

/// The payload of the head of a hash or a set.
pub(super) fn head_of(kind: KeyKind) -> Payload {
    if kind == KeyKind::Set {
        Payload::SetHead
    } else {
        Payload::HashHead
    }
}

impl Key<'_> {
    /// For each pair 1 if it adds its field, else 0.
    pub(super) fn hash_set(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<u8>, Cause> {
        let fields = pairs.iter().map(|(field, value)| (field, Some(value)));
        self.write_fields(KeyKind::Hash, fields)
    }

    /// For each member 1 if it is new, else 0. One that is there is written too, so that it outlasts an earlier removal
    /// that the quorum has not heard of.
    pub(super) fn set_add(&mut self, members: &[Bytes]) -> Result<Vec<u8>, Cause> {
        self.write_fields(KeyKind::Set, members.iter().map(|member| (member, None)))
    }

    pub(super) fn remove_fields(&mut self, kind: KeyKind, fields: &[Bytes]) -> Result<UpdateReply, Cause> {
        self.check_kind(kind)?;
        let mut named = Vec::from_iter(fields);
        named.sort_unstable();
        named.dedup();
        let mut removed = 0;
        for field in named {
            let shows = self.shows(field);
            if shows || self.deletes_unseen_fields() {
                self.remove_field(field, true);
            }
            removed += i64::from(shows);
        }
        Ok(UpdateReply::Integer(removed))
    }

    /// Fails if the key exists with another type.
    pub(super) fn check_kind(&self, kind: KeyKind) -> Result<(), Cause> {
        if self.kind.is_some_and(|own| own != kind) {
            return Err(Cause::WrongType);
        }
        Ok(())
    }

    /// Writes a head for new fields, unless the key has one. Returns the clock up to which fields are then hidden.
    pub(super) fn open_collection(&mut self, kind: KeyKind) -> Hlc {
        let mut cleared_at = self.head.filter.cleared_at;
        if self.head.kind == Kind::Collection(kind) && !self.is_surely_gone() {
            return cleared_at;
        }
        let expires_at = match self.kind {
            Some(_) if self.is_observing() && active(Mutant::SurvivorsLoseExpiry) => None,
            Some(_) if self.is_observing() => self.head.expires_at,
            _ => self.timestamps.expiry_of_new_key(),
        };
        let mut head = registers_of(self.stamp_above_read(), head_of(kind), expires_at);
        if self.head.kind == Kind::Expired {
            // The new head cancels the expiry that hides the old fields, so `cleared_at` must hide them instead. The
            // present would also hide what another data centre has added to the key's next life.
            let expired_at = self.gathered.head.as_ref().and_then(|head| head.expiry_clock());
            let old_up_to = self.gathered.highest_to_hide().max(expired_at.unwrap_or_default());
            cleared_at = if active(Mutant::HashClearedAtPresent) {
                head.timestamp.hlc
            } else {
                old_up_to.min(head.timestamp.hlc)
            };
            head.cleared_at = cleared_at;
        }
        self.write_head(head);
        cleared_at
    }

    fn write_fields<'a>(
        &mut self,
        kind: KeyKind,
        named: impl ExactSizeIterator<Item = (&'a Bytes, Option<&'a Bytes>)>,
    ) -> Result<Vec<u8>, Cause> {
        let mut fields = BTreeMap::new();
        let mut added = Vec::with_capacity(named.len());
        for (field, value) in named {
            check_name(field)?;
            self.check_size(value.map_or(0, Bytes::len))?;
            let is_first = fields.insert(field, value).is_none();
            added.push(u8::from(is_first && !self.shows(field)));
        }
        self.check_kind(kind)?;
        self.open_collection(kind);
        for (field, value) in fields {
            let payload = value.map_or(Payload::Member, |value| Payload::Value(Value::plain(value.clone())));
            self.write_field(field, payload);
        }
        Ok(added)
    }

    fn write_field(&mut self, field: &Bytes, payload: Payload) {
        let sort_key = field_sort_key(field).expect("field names were checked");
        let mut registers = registers_of(self.timestamps.stamp(), payload, None);
        if self.is_observing() {
            registers.cleared_at = registers.timestamp.hlc;
        }
        self.writes.push((sort_key, registers));
    }

    fn shows(&self, field: &Bytes) -> bool {
        let record = self.gathered.fields.get(field).map(AsRef::as_ref);
        self.head.field(record).is_some()
    }

    /// True if the head's expiry is that of a key whose last field is gone (see
    /// [`crate::model::keyspace::second_read`]).
    fn is_surely_gone(&self) -> bool {
        self.head.expires_at.is_some() && self.gathered.whole && self.kind.is_none()
    }
}
