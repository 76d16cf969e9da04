//! When the groups were split. A language's topics need that: their records stay in the group that wrote them, so a
//! reader of a slot goes from group to group.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::error::{Error, Result};
use crate::model::names;
use crate::model::slots::SLOTS;
use crate::protocol::requests::{decode, encode};
use crate::state::leader::State;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// Added to the stored `wall_ms` of a fork that [is dated](Fork::is_dated). No calendar comes this far.
const DATED: u64 = 1 << 48;

/// One split. Both of its groups have a record of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Fork {
    /// The first slot of the parent.
    pub parent: u16,
    /// The first slot of the child.
    pub child: u16,
    /// The parent's last one before it. Both go on above.
    pub revision: u64,
    pub wall_ms: u64,
    /// Names that derive from this split carry its date. False if a node of 0.3.0 may have handed out others.
    pub is_dated: bool,
}

/// A fork in the format of 0.3.0, which has no room for another field: parent, child, revision and date.
type Stored = (u16, u16, u64, u64);

impl From<Stored> for Fork {
    fn from((parent, child, revision, date): Stored) -> Self {
        Self {
            parent,
            child,
            revision,
            wall_ms: date & !DATED,
            is_dated: date & DATED != 0,
        }
    }
}

impl From<Fork> for Stored {
    fn from(fork: Fork) -> Self {
        let date = fork.wall_ms & !DATED | if fork.is_dated { DATED } else { 0 };
        (fork.parent, fork.child, fork.revision, date)
    }
}

impl State {
    /// The split by which this group gives up the slots from `child` on, at its present revision.
    pub(crate) fn fork_at(&mut self, child: u16) -> Fork {
        Fork {
            parent: self.group().slots().first,
            child,
            revision: self.root.revision,
            wall_ms: self.moment.wall_ms,
            is_dated: self.moment.has_split_recovery,
        }
    }

    /// `own` is the first slot of this group.
    pub(crate) fn note_fork(&mut self, own: u16, fork: Fork) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fork_has_these_bytes_for_ever() {
        let mut fork = Fork {
            parent: 1,
            child: 2,
            revision: 3,
            wall_ms: 4,
            is_dated: false,
        };
        let dated = [1, 2, 3, 0x84, 0x80, 0x80, 0x80, 0x80, 0x80, 0x40];
        for bytes in [&[1, 2, 3, 4][..], &dated] {
            assert_eq!((&encode(&fork)[..], decode(bytes)), (bytes, Some(fork)));
            fork.is_dated = true;
        }
    }
}
