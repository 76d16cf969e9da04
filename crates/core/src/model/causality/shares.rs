//! The shares of a counter. A *share* is what one coordinator has added, and only that *owner* extends it. So a merge
//! keeps the state of each share with the most steps, and counts every increment once.
//!
//! A node that may have lost a step begins another share. To bound the list, a *fold* stands for all shares that began
//! before it, and has their sum.

use crate::base::limits::REPLICAS_MAX;
use crate::base::time::Hlc;
use crate::model::causality::Timestamp;

/// What one coordinator has added to a counter. The order is that of the list, and then of a share's states.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Share {
    /// The timestamp of the first increment. It identifies the share, and its actor is the owner.
    pub began: Timestamp,
    /// How many increments the share has.
    pub steps: u64,
    pub sum: i128,
}

impl Share {
    /// True if it stands for all shares that began before it.
    #[must_use]
    pub fn is_fold(&self) -> bool {
        self.began == Timestamp::end_of(self.began.hlc)
    }

    /// Adds the increments of `other`. Only forged shares can reach the ends of these types.
    pub(crate) fn add(&mut self, other: &Self) {
        self.steps = self.steps.saturating_add(other.steps);
        self.sum = self.sum.saturating_add(other.sum);
    }
}

/// When shares end and are folded. All nodes of a cluster must agree on `open`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShareLimits {
    /// Only the newest so many shares may be extended. The others are *closed*.
    pub open: usize,
    /// A longer list is folded.
    pub folded_from: usize,
}

impl Default for ShareLimits {
    fn default() -> Self {
        Self {
            // Every replica can keep its share, even if all coordinate.
            open: REPLICAS_MAX as usize,
            folded_from: 16,
        }
    }
}

/// Shares in the order in which they began. Only the first can be a fold.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Shares(Vec<Share>);

impl Shares {
    /// `None` unless the list is in the form that merges keep.
    #[must_use]
    pub fn from_sorted(shares: Vec<Share>) -> Option<Self> {
        let is_sorted = shares.is_sorted_by(|before, after| before.began < after.began && !after.is_fold());
        is_sorted.then_some(Self(shares))
    }

    #[must_use]
    pub(crate) fn of(share: Share) -> Self {
        Self(vec![share])
    }

    #[must_use]
    pub fn as_slice(&self) -> &[Share] {
        &self.0
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// When the newest share began.
    #[must_use]
    pub(crate) fn newest(&self) -> Option<Timestamp> {
        self.0.last().map(|share| share.began)
    }

    #[must_use]
    pub(crate) fn sum(&self) -> i128 {
        self.0.iter().fold(0, |sum, share| sum.saturating_add(share.sum))
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for share in &other.0 {
            match self.0.binary_search_by_key(&share.began, |own| own.began) {
                Ok(at) => self.0[at] = self.0[at].max(*share),
                Err(at) => self.0.insert(at, *share),
            }
        }
        let folded = self.0.iter().rposition(Share::is_fold).unwrap_or(0);
        self.0.drain(..folded);
    }

    /// Drops the shares that began at or before `timestamp`.
    pub(crate) fn drop_up_to(&mut self, timestamp: Timestamp) {
        let dropped = self.0.partition_point(|share| share.began <= timestamp);
        self.0.drain(..dropped);
    }

    /// True if a merge of this state of a share would change nothing.
    #[must_use]
    pub(crate) fn covers(&self, share: &Share) -> bool {
        share.began.hlc <= self.folded_up_to() || self.0.iter().any(|own| own.began == share.began && own >= share)
    }

    /// The shares that began up to this clock are in the fold; zero if there is none.
    #[must_use]
    pub(crate) fn folded_up_to(&self) -> Hlc {
        let fold = self.0.first().filter(|first| first.is_fold());
        fold.map_or(Hlc::ZERO, |fold| fold.began.hlc)
    }

    /// The holder of this list extends no share that began below this clock, whatever it merges later.
    #[must_use]
    pub(crate) fn closed_below(&self, limits: ShareLimits) -> Hlc {
        let oldest_open = self.0.len().checked_sub(limits.open).map(|at| &self.0[at]);
        oldest_open.map_or(Hlc::ZERO, |share| share.began.hlc)
    }

    /// The fold of the shares that began below `clock`; `None` if they are fewer than two.
    #[must_use]
    pub(crate) fn fold_below(&self, clock: Hlc) -> Option<Share> {
        let [earlier @ .., last] = &self.0[..self.0.partition_point(|share| share.began.hlc < clock)] else {
            return None;
        };
        let mut fold = Share {
            began: Timestamp::end_of(last.began.hlc),
            ..*last
        };
        earlier.iter().for_each(|share| fold.add(share));
        (!earlier.is_empty()).then_some(fold)
    }
}
