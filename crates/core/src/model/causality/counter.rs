//! A last-writer-wins record as a counter: its value, or zero, plus the sum of its [shares](super::shares). These are
//! the shares that follow timestamps, which nodes write until [observed removes](super::observed) are in force.
//!
//! A write of the value erases the shares that began before it, so `SET` and `DEL` reset a counter. A `FLUSHDB`, the
//! deletion of a field's hash and an expiry only hide shares. Each acts like a deletion at its own clock, and the next
//! update writes that deletion into the record.

use std::borrow::Cow;

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Expiry, LwwRecord, Payload, Shares, Timestamp, Value};

/// Reads an integer as Redis does: no sign but a minus, no leading zeros, no spaces.
#[must_use]
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let number = str::from_utf8(text).ok()?.parse().ok()?;
    (!matches!(text, [b'+', ..] | [b'0', _, ..] | [b'-', b'0', ..])).then_some(number)
}

impl LwwRecord {
    /// The registers that delete all that was written up to `clock`, and nothing later.
    #[must_use]
    pub(crate) fn erasure(clock: Hlc) -> Self {
        if clock == Hlc::ZERO {
            return Self::default();
        }
        Self {
            timestamp: Timestamp::end_of(clock),
            cleared_at: clock,
            ..Self::default()
        }
    }

    /// True if an [erasure](Self::erasure) was the last write of the record.
    #[must_use]
    pub(crate) fn is_erasure(&self) -> bool {
        self.last_write() == Timestamp::end_of(self.timestamp.hlc) && self.payload == Payload::Tombstone
    }

    /// The record as readers see it, without shares: a counter becomes the string of its total. All that was written up
    /// to `cleared_at` is gone.
    #[must_use]
    #[inline]
    pub fn totalled(&self, cleared_at: Hlc) -> Cow<'_, Self> {
        if self.observed.is_some() {
            return self.shown_at(cleared_at, Wall(0));
        }
        if self.shares.is_empty() {
            return Cow::Borrowed(self);
        }
        Cow::Owned(self.without_hidden(cleared_at).into_total())
    }

    /// The same counter, for a place where `cleared_at` is not known, such as an export.
    #[must_use]
    pub fn without_hidden(&self, cleared_at: Hlc) -> Self {
        let mut record = self.clone();
        if !self.shares.is_empty() {
            let erasure = Self::erasure(self.hidden_up_to(cleared_at));
            record.merge(&if self.observed.is_some() {
                erasure.without_floor()
            } else {
                erasure
            });
        }
        record
    }

    /// The clock up to which `cleared_at`, or an expiry that was set after it and has been outlived, hides the record.
    #[must_use]
    pub(crate) fn hidden_up_to(&self, cleared_at: Hlc) -> Hlc {
        if self.expiry.timestamp.hlc <= cleared_at {
            return cleared_at;
        }
        cleared_at.max(self.outlived_up_to())
    }

    /// The clock at which the expiry deletes the record, if it has one. That is never before the expiry was set, even
    /// if the hybrid clock was ahead of the wall clock.
    #[must_use]
    pub(crate) fn expiry_clock(&self) -> Option<Hlc> {
        let at = self.expiry.at?;
        if self.expiry.timestamp < self.timestamp {
            return None;
        }
        Some(Hlc::at(at.min(Hlc::IMPOSSIBLE.wall())).max(self.expiry.timestamp.hlc))
    }

    /// The clock of the expiry if a share began after it, else zero. The owner of such a share had not heard of the
    /// expiry, and its increments came too late for that to take them.
    #[must_use]
    pub(crate) fn outlived_up_to(&self) -> Hlc {
        let newest = self.shares.newest().map_or(Hlc::ZERO, |began| began.hlc);
        self.expiry_clock().filter(|&clock| clock < newest).unwrap_or_default()
    }

    fn into_total(mut self) -> Self {
        let Some(newest) = self.shares.newest() else {
            return self;
        };
        let sum = self.shares.sum();
        let at = self.expires_at();
        match &mut self.payload {
            // If a concurrent write has left text under the shares, the text shows.
            Payload::Value(value) => {
                if let Some(start) = parse_integer(&value.data) {
                    value.data = sum.saturating_add(start.into()).to_string().into();
                }
            }
            other => *other = Payload::Value(Value::plain(sum.to_string().into())),
        }
        if at.is_some() {
            let timestamp = self.expiry.timestamp.max(newest);
            self.expiry = Expiry { timestamp, at };
        } else if self.expiry.timestamp >= newest {
            self.expiry.at = None;
        }
        self.timestamp = newest;
        self.shares = Shares::default();
        self
    }
}
