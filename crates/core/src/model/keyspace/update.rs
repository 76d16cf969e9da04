//! Updates of a Redis key: what to write, given the records that a quorum holds. Writes are registers to merge, never
//! whole records, so an update sends only what it means to change.
//!
//! A *register* is a part of a last-writer-wins record that is merged by its own clock: the value, the expiry, or
//! `cleared_at`, which hides older fields. The *head* is the record under the key's empty sort key; each field of a
//! hash is a record of its own, and *shows* if a client can see it.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Expiry, LwwRecord, Payload, Timestamp, Value};
use crate::model::keyspace::collections::head_of;
use crate::model::keyspace::head::{Head, Kind};
use crate::model::keyspace::resets::{Resets, taking_expired};
use crate::model::keyspace::{ExpireIf, ExpiryChange, Gathered, KeyKind, Update, UpdateReply};
use crate::model::outcome::Cause;

/// What to write and what to answer. Nothing to write: the answer alone.
#[derive(Clone, PartialEq, Debug)]
pub struct Applied {
    /// Sort key (empty for the head, `01 ‖ field` for a field) and the registers to merge into the record there. All of
    /// them go into one batch.
    pub writes: Vec<(Bytes, LwwRecord)>,
    pub reply: UpdateReply,
}

/// The source of an update's timestamps: each is above everything in the key and everything stamped before.
pub trait NextTimestamp {
    fn stamp(&mut self) -> Timestamp;

    /// When a key expires that the update creates without naming an expiry.
    fn expiry_of_new_key(&self) -> Option<Wall> {
        None
    }

    /// The rules that the update's resets follow.
    fn resets(&self) -> Resets {
        Resets::Blind
    }
}

/// The registers of a head that replaces everything under its key: SET (a value) and DEL (a tombstone).
#[must_use]
pub(crate) fn head_write(timestamp: Timestamp, payload: Payload, expires_at: Option<Wall>) -> LwwRecord {
    LwwRecord {
        cleared_at: timestamp.hlc,
        ..registers_of(timestamp, payload, expires_at)
    }
}

/// The registers of a write that hides no fields. An older expiry ends with the new timestamp.
pub(super) fn registers_of(timestamp: Timestamp, payload: Payload, expires_at: Option<Wall>) -> LwwRecord {
    let expiry = match expires_at {
        Some(at) => Expiry {
            timestamp,
            at: Some(at),
        },
        None => Expiry::default(),
    };
    LwwRecord {
        timestamp,
        payload,
        expiry,
        ..LwwRecord::default()
    }
}

/// Applies `update` to what was gathered.
///
/// # Errors
/// `WrongType`, `ValueTooLarge`, or the command's own refusal. Nothing is to be written.
pub fn apply(
    update: &Update,
    gathered: &Gathered,
    wall: Wall,
    value_bytes_max: u32,
    timestamps: &mut dyn NextTimestamp,
) -> Result<Applied, Cause> {
    let resets = timestamps.resets();
    let mut record = gathered.head.as_deref().map(Cow::Borrowed);
    let expired = resets.are_observed().then(|| taking_expired(gathered, wall)).flatten();
    if let (Some(record), Some(expired)) = (&mut record, &expired) {
        record.to_mut().merge(expired);
    }
    let head = Head::of_record(record.as_deref(), gathered.partition_cleared_at, wall);
    let kind = head.key_kind(gathered);
    let mut key = Key {
        gathered,
        record,
        resets,
        head,
        kind,
        wall,
        value_bytes_max,
        timestamps,
        writes: Vec::new(),
    };
    let reply = match update {
        Update::Set {
            value,
            expiry,
            return_old,
        } => key.set(value, *expiry, *return_old)?,
        Update::Append(data) => key.append(data)?,
        Update::SetRange { offset, data } => key.set_range(*offset, data)?,
        Update::GetDel => {
            let old = key.string()?;
            if old.is_some() {
                key.delete();
            }
            UpdateReply::Value(old)
        }
        Update::GetEx(change) => key.get_and_expire(*change)?,
        Update::Del => {
            if kind.is_some() || key.deletes_unseen() {
                key.delete();
            }
            UpdateReply::Integer(i64::from(kind.is_some()))
        }
        Update::Expire { at, condition } => key.expire(*at, *condition),
        Update::Persist => key.persist(),
        Update::HashSet(pairs) => UpdateReply::Integer(key.hash_set(pairs)?.into_iter().map(i64::from).sum()),
        Update::HashSetEach(pairs) => UpdateReply::Value(Some(key.hash_set(pairs)?.into())),
        Update::HashDel(fields) => key.remove_fields(KeyKind::Hash, fields)?,
        Update::Incr { by, expires_at } => key.increment(*by, *expires_at)?,
        Update::HashIncr { field, by } => key.increment_field(field, *by)?,
        Update::SetAdd(members) => UpdateReply::Integer(key.set_add(members)?.into_iter().map(i64::from).sum()),
        Update::SetAddEach(members) => UpdateReply::Value(Some(key.set_add(members)?.into())),
        Update::SetRemove(members) => key.remove_fields(KeyKind::Set, members)?,
        Update::Chain(_) | Update::Program(_) => {
            return Err(Cause::BadRequest(
                "this node can't run a chain or a program here".into(),
            ));
        }
    };
    Ok(Applied {
        writes: key.into_writes(expired),
        reply,
    })
}

/// A key while an update is applied to it.
pub(super) struct Key<'a> {
    pub gathered: &'a Gathered,
    /// The head that was read, without what this update takes because it has expired.
    pub record: Option<Cow<'a, LwwRecord>>,
    pub resets: Resets,
    pub head: Head,
    /// The key's type as far as was gathered; `None` if there is no string and no field that shows.
    pub kind: Option<KeyKind>,
    pub wall: Wall,
    value_bytes_max: u32,
    pub timestamps: &'a mut dyn NextTimestamp,
    pub writes: Vec<(Bytes, LwwRecord)>,
}

impl Key<'_> {
    /// The string; `None` if there is no key.
    pub(super) fn string(&self) -> Result<Option<Bytes>, Cause> {
        match &self.head.kind {
            Kind::String(value) => Ok(Some(value.clone())),
            _ if self.kind.is_some() => Err(Cause::WrongType),
            _ => Ok(None),
        }
    }

    /// When the key expires, if it exists.
    fn expires_at(&self) -> Option<Wall> {
        if self.kind.is_some() {
            self.head.expires_at
        } else {
            None
        }
    }

    /// When the key expires after a write of its string that keeps the expiry.
    fn expiry_after_edit(&self) -> Option<Wall> {
        match self.kind {
            Some(_) => self.head.expires_at,
            None => self.timestamps.expiry_of_new_key(),
        }
    }

    pub(super) fn check_size(&self, bytes: usize) -> Result<(), Cause> {
        let limit = u64::from(self.value_bytes_max);
        let actual = bytes as u64;
        if actual > limit {
            Err(Cause::ValueTooLarge { limit, actual })
        } else {
            Ok(())
        }
    }

    pub(super) fn write_head(&mut self, record: LwwRecord) {
        self.writes.push((Bytes::new(), record));
    }

    fn write_string(&mut self, data: Bytes, expires_at: Option<Wall>) {
        let timestamp = self.timestamps.stamp();
        self.write_head(head_write(timestamp, Payload::Value(Value::plain(data)), expires_at));
    }

    fn delete(&mut self) {
        self.reset(Payload::Tombstone, None);
    }

    /// The registers that erase what a clear or an outlived expiry hides of a record. Only the clear goes by time.
    pub(super) fn erasure(&self, hidden_up_to: Hlc, cleared_at: Hlc) -> LwwRecord {
        let mut registers = LwwRecord::erasure(hidden_up_to);
        if self.is_observing() && hidden_up_to > cleared_at {
            registers.change_observed(|observed| observed.floor = cleared_at);
        }
        registers
    }

    /// Sets the expiry register alone, so that a concurrent write of the value keeps its own. Shares that the old
    /// expiry has taken are erased, or they would come back.
    fn write_expiry(&mut self, at: Option<Wall>) {
        let expiry = Expiry {
            timestamp: self.timestamps.stamp(),
            at,
        };
        let cleared_at = self.gathered.partition_cleared_at;
        let counter = self.record.as_deref().filter(|head| !head.shares.is_empty());
        let hidden_up_to = counter.map(|counter| counter.hidden_up_to(cleared_at));
        let mut registers = self.erasure(hidden_up_to.unwrap_or_default(), cleared_at);
        registers.expiry = expiry;
        registers.merge(&self.covering_read(expiry.timestamp.hlc, at));
        self.write_head(registers);
    }

    fn expire_at(&mut self, at: Wall) {
        if at <= self.wall {
            self.delete();
        } else if let (Kind::NoHead, Some(kind)) = (&self.head.kind, self.kind) {
            // Fields that outlived their head: the expiry needs a head that it belongs to.
            let timestamp = self.timestamps.stamp();
            let mut registers = registers_of(timestamp, head_of(kind), Some(at));
            registers.merge(&self.covering_read(timestamp.hlc, Some(at)));
            self.write_head(registers);
        } else {
            self.write_expiry(Some(at));
        }
    }

    fn set(&mut self, value: &Bytes, expiry: ExpiryChange, return_old: bool) -> Result<UpdateReply, Cause> {
        let old = if return_old { self.string()? } else { None };
        self.check_size(value.len())?;
        let expires_at = match expiry {
            ExpiryChange::Keep => self.expiry_after_edit(),
            ExpiryChange::Clear => None,
            ExpiryChange::At(at) => Some(at),
        };
        let is_over = matches!(expiry, ExpiryChange::At(at) if at <= self.wall);
        if is_over {
            self.delete();
        } else if return_old || self.resets == Resets::Draining {
            self.reset(Payload::Value(Value::plain(value.clone())), expires_at);
        } else {
            self.write_string(value.clone(), expires_at);
        }
        Ok(if return_old {
            UpdateReply::Value(old)
        } else {
            UpdateReply::Done
        })
    }

    fn append(&mut self, data: &Bytes) -> Result<UpdateReply, Cause> {
        let old = self.string()?;
        let bytes = old.as_ref().map_or(0, Bytes::len) + data.len();
        // Nothing to add to what is there: no write, as the key would look the same.
        if old.is_none() || !data.is_empty() {
            self.check_size(bytes)?;
            let mut joined = BytesMut::with_capacity(bytes);
            joined.extend_from_slice(&old.unwrap_or_default());
            joined.extend_from_slice(data);
            self.write_string(joined.freeze(), self.expiry_after_edit());
        }
        Ok(UpdateReply::Integer(bytes as i64))
    }

    fn set_range(&mut self, offset: u32, data: &Bytes) -> Result<UpdateReply, Cause> {
        let old = self.string()?.unwrap_or_default();
        if data.is_empty() {
            return Ok(UpdateReply::Integer(old.len() as i64));
        }
        let start = offset as usize;
        let end = offset as usize + data.len();
        self.check_size(end)?;
        let mut bytes = BytesMut::zeroed(end.max(old.len()));
        bytes[..old.len()].copy_from_slice(&old);
        bytes[start..end].copy_from_slice(data);
        let length = bytes.len() as i64;
        self.write_string(bytes.freeze(), self.expiry_after_edit());
        Ok(UpdateReply::Integer(length))
    }

    fn get_and_expire(&mut self, change: ExpiryChange) -> Result<UpdateReply, Cause> {
        let value = self.string()?;
        if value.is_some() {
            match change {
                ExpiryChange::Keep => {}
                ExpiryChange::Clear => {
                    self.persist();
                }
                ExpiryChange::At(at) => self.expire_at(at),
            }
        }
        Ok(UpdateReply::Value(value))
    }

    fn expire(&mut self, at: Wall, condition: ExpireIf) -> UpdateReply {
        let current = self.expires_at();
        let holds = match condition {
            ExpireIf::Always => true,
            ExpireIf::None => current.is_none(),
            ExpireIf::Some => current.is_some(),
            ExpireIf::Later => current.is_some_and(|current| at > current),
            ExpireIf::Earlier => current.is_none_or(|current| at < current),
            ExpireIf::SomeEarlier => current.is_some_and(|current| at < current),
        };
        let done = self.kind.is_some() && holds;
        // A moment in the past is earlier than any expiry that an unseen value may have.
        let is_delete = at <= self.wall && matches!(condition, ExpireIf::Always | ExpireIf::Earlier);
        if done || (is_delete && self.deletes_unseen()) {
            self.expire_at(at);
        }
        UpdateReply::Integer(i64::from(done))
    }

    fn persist(&mut self) -> UpdateReply {
        let done = self.expires_at().is_some();
        if done {
            self.write_expiry(None);
        }
        UpdateReply::Integer(i64::from(done))
    }
}
