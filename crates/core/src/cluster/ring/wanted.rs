//! Replication settings: how many replicas each partition is to have, and in which data centres.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::limits::REPLICAS_MAX;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Wanted {
    /// This many replicas, spread over the data centres as evenly as their nodes allow.
    Copies(u8),
    /// This many replicas in each of these data centres, and none elsewhere.
    ByDc(BTreeMap<Arc<str>, u8>),
}

impl Wanted {
    /// The total number of replicas.
    #[must_use]
    pub fn copies(&self) -> u8 {
        match self {
            Self::Copies(copies) => *copies,
            Self::ByDc(by_dc) => by_dc.values().fold(0, |sum, copies| sum.saturating_add(*copies)),
        }
    }

    /// Whether this is a valid setting for a bucket.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let is_empty = |by_dc: &BTreeMap<Arc<str>, u8>| by_dc.values().any(|copies| *copies == 0);
        let has_empty = matches!(self, Self::ByDc(by_dc) if is_empty(by_dc));
        (1..=REPLICAS_MAX).contains(&self.copies()) && !has_empty
    }

    /// How many of the replicas can be placed, given the number of nodes in each data centre.
    #[must_use]
    pub fn placed(&self, sizes: &BTreeMap<&str, usize>) -> u8 {
        let placed = match self {
            Self::Copies(copies) => usize::from(*copies).min(sizes.values().sum()),
            Self::ByDc(by_dc) => {
                let room = |(dc, copies): (&Arc<str>, &u8)| usize::from(*copies).min(*sizes.get(&**dc).unwrap_or(&0));
                by_dc.iter().map(room).sum()
            }
        };
        placed as u8
    }
}
