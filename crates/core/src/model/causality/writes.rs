//! One writer's writes to a key of a merging bucket, and how far resets have taken them. The writer is the owner of a
//! counter's share, or a node that has written fields of a hash. Its writes are ordered by their clocks, so one
//! [`Step`] stands for all up to it.

use smallvec::SmallVec;

use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};

/// The state of a writer after one of its writes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Step {
    pub clock: Hlc,
    /// The number of a share's increments so far, and their sum. Both are zero for a writer of fields.
    pub count: u64,
    pub sum: i128,
}

impl Step {
    #[must_use]
    pub(crate) fn at(clock: Hlc) -> Self {
        Self {
            clock,
            ..Self::default()
        }
    }
}

/// A key's time to live, or its lack of one. The greater of two is the newer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Lifetime {
    pub set_at: Hlc,
    /// [`Self::NEVER`] if the key does not expire.
    pub ends_at: Wall,
}

impl Lifetime {
    pub const NEVER: Wall = Wall(u64::MAX);
    /// The lifetime of a key that was never given one.
    pub(crate) const UNSET: Self = Self {
        set_at: Hlc::ZERO,
        ends_at: Self::NEVER,
    };

    #[must_use]
    pub(crate) fn has_ended(self, wall: Wall) -> bool {
        self.ends_at <= wall && self.ends_at != Self::NEVER
    }
}

/// A reset that waits: the writes up to a step go when a lifetime ends, unless a newer one covers them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Due {
    pub lifetime: Lifetime,
    pub up_to: Step,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Writes {
    /// The last write.
    pub written: Step,
    /// Resets have taken the writes up to this one, for good.
    pub taken: Step,
    /// In a field's share: the last step that the expiry of its hash was seen to hide. A renewal may bring it back.
    pub expired: Step,
    /// The newest first. Each covers more than the one before it, and more than is taken.
    pub dues: SmallVec<Due, 1>,
}

impl Writes {
    /// A write that is made under this lifetime of its key.
    #[must_use]
    pub(crate) fn under(lifetime: Lifetime, up_to: Step) -> Self {
        Self {
            written: up_to,
            dues: SmallVec::inline([Due { lifetime, up_to }]),
            ..Self::default()
        }
    }

    /// A reset of the writes up to this step.
    #[must_use]
    pub(crate) fn taking(step: Step) -> Self {
        Self {
            written: step,
            taken: step,
            ..Self::default()
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.written = self.written.max(other.written);
        self.taken = self.taken.max(other.taken);
        self.expired = self.expired.max(other.expired);
        self.dues.extend_from_slice_copy(&other.dues);
        self.settle();
    }

    /// Drops what says nothing, so that equal states have equal bytes.
    pub(super) fn settle(&mut self) {
        self.dues.sort_unstable_by(|one, other| other.cmp(one));
        let mut covered = self.taken;
        self.dues.retain(|due| {
            let covers_more = due.up_to > covered;
            covered = covered.max(due.up_to);
            covers_more
        });
        if self.expired <= self.taken {
            self.expired = Step::default();
        }
        self.written = self.written.max(covered).max(self.expired);
    }

    #[must_use]
    pub fn is_all_taken(&self) -> bool {
        self.taken >= self.written
    }

    /// The last write that is taken or has expired.
    #[must_use]
    pub fn gone(&self, wall: Wall) -> Step {
        let mut gone = self.taken;
        for due in &self.dues {
            if due.lifetime.has_ended(wall) {
                gone = due.up_to;
            } else if !active(Mutant::OlderExpiryOverrules) {
                break;
            }
        }
        gone
    }

    /// When the last write goes.
    #[must_use]
    pub fn ends_at(&self) -> Wall {
        let is_covered = self.dues.last().is_some_and(|due| due.up_to == self.written);
        let last = self.dues.iter().map(|due| due.lifetime.ends_at).max();
        match last {
            Some(last) if is_covered => last,
            _ => Lifetime::NEVER,
        }
    }

    /// The due that extends a running lifetime to these writes, unless they have it. It covers no write whose own
    /// lifetime is unknown here, since that may be a renewal. Nor does it bring back writes that have expired.
    #[must_use]
    pub(crate) fn due_to_spread(&self, lifetime: Lifetime, wall: Wall) -> Option<Due> {
        let oldest = self.dues.last()?;
        let has_expired = self.gone(wall) > self.taken && !active(Mutant::ExpirySpreadsToExpired);
        let up_to = oldest.up_to;
        (oldest.lifetime < lifetime && !has_expired).then_some(Due { lifetime, up_to })
    }
}
