//! The record of a split. The logs that a client protocol keeps in the change feed (its *topics*) need the history of
//! splits: their records stay in the group that wrote them, so the reader of a slot moves from group to group.

use serde::{Deserialize, Serialize};

/// This bit is set in the stored `wall_ms` of a fork that [is dated](Fork::is_dated). No wall clock gets this far.
const DATED: u64 = 1 << 48;

/// One split. Both of its groups have a record of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredFork", into = "StoredFork")]
pub struct Fork {
    /// The first slot of the parent.
    pub parent: u16,
    /// The first slot of the child.
    pub child: u16,
    /// The parent's last revision before the split. Both groups continue above it.
    pub revision: u64,
    pub wall_ms: u64,
    /// Names that derive from this split include `wall_ms`. False in the forks that release 0.3.0 has stored, whose
    /// names were handed out without it.
    pub is_dated: bool,
}

/// A fork in the format of 0.3.0, which has no room for another field: parent, child, revision and date.
type StoredFork = (u16, u16, u64, u64);

impl From<StoredFork> for Fork {
    fn from((parent, child, revision, date): StoredFork) -> Self {
        Self {
            parent,
            child,
            revision,
            wall_ms: date & !DATED,
            is_dated: date & DATED != 0,
        }
    }
}

impl From<Fork> for StoredFork {
    fn from(fork: Fork) -> Self {
        let date = fork.wall_ms & !DATED | if fork.is_dated { DATED } else { 0 };
        (fork.parent, fork.child, fork.revision, date)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::codec::{decode, encode};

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
