//! Increments of a string or of a hash's field. Each writes a new [share](crate::model::causality::Share) of one step,
//! which the coordinator's replica then adds to its own share, if the record has one.

use bytes::Bytes;

use crate::base::limits::SHARES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Expiry, LwwRecord, Payload, Share, Shares, parse_integer};
use crate::model::keyspace::collections::check_name;
use crate::model::keyspace::gathered::field_sort_key;
use crate::model::keyspace::update::{Key, registers_of};
use crate::model::keyspace::{KeyKind, UpdateReply};
use crate::model::outcome::Cause;

impl Key<'_> {
    pub(super) fn increment(&mut self, by: i64, expires_at: Option<Wall>) -> Result<UpdateReply, Cause> {
        let old = self.string()?;
        let record = self.gathered.head.as_deref();
        let total = add(old.as_ref(), by, record, "value is not an integer or out of range")?;
        self.increment_observed(by, old.is_some(), expires_at);
        Ok(UpdateReply::Integer(total))
    }

    /// A new counter ends the expiry that it has read. One whose steps have outlived a `DEL` keeps their expiry.
    fn increment_observed(&mut self, by: i64, exists: bool, expiry_if_new: Option<Wall>) {
        let cleared_at = self.gathered.partition_cleared_at;
        let head = self.record.as_deref();
        let hidden_up_to = head.map_or(cleared_at, |head| head.hidden_up_to(cleared_at));
        let in_register = head.and_then(LwwRecord::expires_at);
        let is_persisted = head.is_some_and(LwwRecord::is_persisted);
        let written_at = head.map_or(Hlc::ZERO, |head| head.timestamp.hlc);
        let mut registers = self.erasure(hidden_up_to, cleared_at);
        let mut expires_at = in_register;
        if !exists && (in_register.is_some() || expiry_if_new.is_some()) {
            expires_at = expiry_if_new;
            registers.merge(&registers_of(self.stamp_above_read(), Payload::Tombstone, expires_at));
        } else if exists && in_register.is_none() && !is_persisted && self.head.expires_at.is_some() {
            expires_at = if active(Mutant::SurvivorsLoseExpiry) {
                None
            } else {
                self.head.expires_at
            };
            let timestamp = self.stamp_above_read();
            registers.expiry = Expiry {
                timestamp,
                at: expires_at,
            };
        }
        let to_renew = expires_at.map(|at| (at, Hlc::at(at.min(Hlc::IMPOSSIBLE.wall()))));
        let above = written_at.max(registers.timestamp.hlc);
        registers.merge(&self.step(by, above, to_renew));
        self.write_head(registers);
    }

    pub(super) fn increment_field(&mut self, field: &Bytes, by: i64) -> Result<UpdateReply, Cause> {
        check_name(field)?;
        self.check_kind(KeyKind::Hash)?;
        let record = self.gathered.fields.get(field).map(AsRef::as_ref);
        let old = self.head.field(record);
        let total = add(old.as_ref(), by, record, "hash value is not an integer")?;
        let cleared_at = self.open_collection(KeyKind::Hash);
        let hidden_up_to = self.head.filter.floor;
        let mut registers = LwwRecord::erasure(hidden_up_to);
        registers.merge(&self.step(by, hidden_up_to.max(cleared_at), None));
        let sort_key = field_sort_key(field).expect("the name was checked");
        self.writes.push((sort_key, registers));
        Ok(UpdateReply::Integer(total))
    }

    /// The registers of one increment, which lies above a clock. They set the expiry too if the step comes after the
    /// clock beside it.
    fn step(&mut self, by: i64, above: Hlc, expires_at: Option<(Wall, Hlc)>) -> LwwRecord {
        let mut began = self.timestamps.stamp();
        // The cluster's clock, by which the key has expired, may be ahead of this node's.
        began.hlc = began.hlc.max(above.next());
        let expiry = match expires_at {
            Some((at, from)) if began.hlc > from => Expiry {
                timestamp: began,
                at: Some(at),
            },
            Some(_) | None => Expiry::default(),
        };
        let steps = 1;
        let sum = by.into();
        LwwRecord {
            expiry,
            shares: Shares::of(Share { began, steps, sum }),
            ..LwwRecord::default()
        }
    }
}

/// The total after an increment of what `record` shows.
fn add(shown: Option<&Bytes>, by: i64, record: Option<&LwwRecord>, not_an_integer: &str) -> Result<i64, Cause> {
    let refusal = |text: &str| Cause::BadRequest(text.into());
    let Some(shown) = shown else { return Ok(by) };
    let old = parse_integer(shown).ok_or_else(|| refusal(not_an_integer))?;
    if record.is_some_and(|record| record.shares.as_slice().len() + record.observed_shares().len() >= SHARES_MAX) {
        return Err(Cause::BadRequest(format!(
            "the counter has {SHARES_MAX} shares, which can't be folded while a replica is away; bring all nodes back, \
             or set the counter to its total"
        )));
    }
    let total = old.checked_add(by);
    total.ok_or_else(|| refusal("increment or decrement would overflow"))
}
