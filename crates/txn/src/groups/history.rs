//! When the groups were split. A language's topics need that: their records stay in the group that wrote them, so a
//! reader of a slot goes from group to group.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::groups::requests::{decode, encode};
use crate::names;
use crate::slots::SLOTS;
use crate::tx::{State, Tx, Walk};

/// One split. Both of its groups have a record of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fork {
    /// The first slot of the parent.
    pub parent: u16,
    /// The first slot of the child.
    pub child: u16,
    /// The parent's last one before it. Both go on above.
    pub revision: u64,
    pub wall_ms: u64,
}

impl State {
    /// `own` is the first slot of this group.
    pub(super) fn note_fork(&mut self, own: u16, fork: Fork) {
        self.draft.write(names::split(own, fork.revision), Some(encode(&fork)));
    }
}

impl Tx {
    /// The splits in which the group with this first slot took part, in order, or those of all groups. Each of those is
    /// listed twice.
    ///
    /// With a slot, the job's topics are that group's from then on.
    pub async fn forks(&self, first: Option<u16>) -> Result<Vec<Fork>> {
        if !self.is_split() {
            return Ok(Vec::new());
        }
        let end = first.map(|first| first + 1).filter(|end| *end < SLOTS);
        let end = end.map_or_else(
            || names::end_of(names::SPLITS),
            |end| names::at_slot(names::SPLITS, end),
        );
        let (mut walk, mut forks) = (Walk::new(names::split(first.unwrap_or(0), 0), end, 64), Vec::new());
        while let Some((_, record)) = walk.next(self).await {
            forks.push(read(&record).ok_or(Error::Damaged)?);
        }
        // A transaction has the topics of its first group, and locks others too only after a rescue.
        let is_first = first.is_none_or(|first| self.slots().contains(first));
        is_first.then_some(forks).ok_or(Error::Unreadable)
    }
}

fn read(record: &Bytes) -> Option<Fork> {
    decode(record).filter(|fork: &Fork| fork.parent < fork.child && fork.child < SLOTS)
}
