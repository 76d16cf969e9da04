//! Expiry of a key with [observed removes](super::observed). The head's expiry register is the key's present
//! [`Lifetime`]. Each write keeps the lifetime under which it was made, until a newer one has met it. So an expiry
//! takes what has reached it in time, and a key's next life brings nothing back.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Lifetime, LwwRecord, Observed, Timestamp, Writes};

impl LwwRecord {
    /// The lifetime under which a write of this key is made.
    #[must_use]
    pub fn lifetime(&self) -> Lifetime {
        Lifetime {
            set_at: self.expiry.timestamp.max(self.timestamp).hlc,
            ends_at: self.expires_at().unwrap_or(Lifetime::NEVER),
        }
    }

    /// The registers that decide this record's lifetime.
    #[must_use]
    pub(crate) fn expiry_alone(&self) -> Self {
        Self {
            timestamp: self.timestamp,
            expiry: self.expiry,
            ..Self::default()
        }
    }

    /// True if the register has a `PERSIST`. The lack of an expiry after a `DEL` is none.
    #[must_use]
    pub(crate) fn is_persisted(&self) -> bool {
        self.expiry.at.is_none() && self.expiry.timestamp > self.timestamp
    }

    /// The registers that extend a running `EXPIRE`, or a `PERSIST`, to the writes that it has not covered yet.
    #[must_use]
    pub(crate) fn spreading(&self, wall: Wall) -> Option<Self> {
        let observed = self.observed.as_deref()?;
        let lifetime = self.lifetime();
        let is_set = self.expires_at().is_some() || self.is_persisted() || active(Mutant::LackOfExpirySpreads);
        if !is_set || lifetime.has_ended(wall) || active(Mutant::ExpiryNotSpread) {
            return None;
        }
        let dues = observed.map(|writes| {
            Some(Writes {
                dues: SmallVec::inline([writes.due_to_spread(lifetime, wall)?]),
                ..Writes::default()
            })
        });
        (dues.items() > 0).then(|| Self::of_observed(dues))
    }

    /// The head as a replica would store it now.
    #[must_use]
    pub(crate) fn spread(&self, wall: Wall) -> Cow<'_, Self> {
        let Some(dues) = self.spreading(wall) else {
            return Cow::Borrowed(self);
        };
        let mut head = self.clone();
        head.merge(&dues);
        Cow::Owned(head)
    }

    /// When the last field goes that follows this head's writers; `None` if none of those can show.
    #[must_use]
    pub(crate) fn fields_end_at(&self, cleared_at: Hlc, wall: Wall) -> Option<Wall> {
        let head = self.spread(wall);
        head.live_writers(cleared_at, wall).map(Writes::ends_at).max()
    }

    /// The writers of this head whose last write is not gone.
    pub(crate) fn live_writers(&self, cleared_at: Hlc, wall: Wall) -> impl Iterator<Item = &Writes> {
        let writes = self.writers().iter().map(|writer| &writer.1);
        writes.filter(move |writes| writes.written.clock > writes.gone(wall).clock.max(cleared_at))
    }

    /// The registers that take the writes which have expired. Only a writer that has read a quorum may store them: a
    /// replica may have missed a renewal.
    #[must_use]
    pub(crate) fn taking_expired(&self, wall: Wall) -> Self {
        let expired = |writes: &Writes| Some(writes.gone(wall)).filter(|gone| *gone > writes.taken);
        let takes =
            (self.observed.as_deref()).map(|observed| observed.map(|writes| expired(writes).map(Writes::taking)));
        Self::of_observed(takes.unwrap_or_default())
    }

    /// The registers that take all writes which this record knows of.
    #[must_use]
    pub(crate) fn taking_all(&self) -> Self {
        let take = |writes: &Writes| (!writes.is_all_taken()).then(|| Writes::taking(writes.written));
        Self::of_observed(
            self.observed
                .as_deref()
                .map_or_else(Observed::default, |it| it.map(take)),
        )
    }

    /// The registers that put all writes which this head knows of under a lifetime.
    #[must_use]
    pub(crate) fn covering_all(&self, lifetime: Lifetime) -> Self {
        let cover = |writes: &Writes| (!writes.is_all_taken()).then(|| Writes::under(lifetime, writes.written));
        Self::of_observed(
            self.observed
                .as_deref()
                .map_or_else(Observed::default, |it| it.map(cover)),
        )
    }

    /// The registers that end this head's expiry, which has passed, and all that follows its timestamps. That includes
    /// the fields up to its time, or up to `fields_up_to`. They lie just above the head's own, so a `SET` or a renewal
    /// that the writer has not seen wins.
    #[must_use]
    pub(crate) fn ending_expiry(&self, fields_up_to: Hlc) -> Self {
        let expired_at = self.expiry_clock().unwrap_or_default();
        let ended_at = if self.shares.is_empty() {
            self.lifetime().set_at.next()
        } else {
            expired_at.next()
        };
        let registers = Self {
            timestamp: Timestamp::end_of(ended_at),
            cleared_at: expired_at.max(fields_up_to),
            ..Self::default()
        };
        if active(Mutant::ExpiryRaisesFloor) {
            return registers;
        }
        registers.without_floor()
    }
}
