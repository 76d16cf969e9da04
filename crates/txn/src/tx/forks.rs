//! Reads the history of a bucket's splits.

use bytes::Bytes;

use crate::model::codec::decode;
use crate::model::error::{Error, Result};
use crate::model::names;
use crate::model::slots::SLOTS;
use crate::protocol::fork::Fork;
use crate::tx::Tx;
use crate::tx::walk::Walk;

impl Tx {
    /// The splits in which the group with the first slot `first` took part, in order. With `None`, the splits of all
    /// groups, in which each split is listed twice.
    ///
    /// With a slot, the job reads that group's topics (its logs within the change feed) from then on.
    pub async fn forks(&self, first: Option<u16>) -> Result<Vec<Fork>> {
        if !self.is_split() {
            return Ok(Vec::new());
        }
        let end = first.map(|first| first + 1).filter(|end| *end < SLOTS);
        let end = end.map_or_else(
            || names::end_of(names::SPLITS),
            |end| names::at_slot(names::SPLITS, end),
        );
        let mut walk = Walk::new(names::split(first.unwrap_or(0), 0), end, 64);
        let mut forks = Vec::new();
        while let Some((_, record)) = walk.next(self).await {
            forks.push(read(&record).ok_or(Error::Damaged)?);
        }
        // A transaction reads the topics of its first group. It locks other groups too only after a rescue, the
        // refounding of a group that has lost its majority.
        let is_first = first.is_none_or(|first| self.slots().contains(first));
        is_first.then_some(forks).ok_or(Error::Unreadable)
    }
}

fn read(record: &Bytes) -> Option<Fork> {
    decode(record).filter(|fork: &Fork| fork.parent < fork.child && fork.child < SLOTS)
}
