//! The fence that makes a bucket read-only. It is in the cluster state, and in the root of each closed group.
//! The later of the two holds, so neither a leader with an old cluster state nor a late call can undo a change.

use serde::{Deserialize, Serialize};

/// The cause of a refused write, in every protocol.
pub const READ_ONLY: &str = "the bucket is read-only, so nothing was written; see `torc bucket set --read-only`";

/// A number that rises with each change. It is odd while the bucket is read-only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WriteFence(pub u64);

impl WriteFence {
    #[inline]
    pub fn is_closed(self) -> bool {
        !self.0.is_multiple_of(2)
    }

    /// The fence after a change at this date. The date puts it above the changes that a rescue of the cluster state has
    /// lost, and that a group may still have.
    #[must_use]
    pub fn next(self, is_closed: bool, wall_ms: u64) -> Self {
        let change = (self.0 / 2 + 1).max(wall_ms);
        Self((change << 1) | u64::from(is_closed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_raises_the_fence_whatever_the_clock_says() {
        let closed = WriteFence::default().next(true, 1_000);
        let opened = closed.next(false, 10);
        assert_eq!([closed, opened], [WriteFence(2_001), WriteFence(2_002)]);
        assert!(closed.is_closed() && !opened.is_closed());
        assert!(WriteFence::default().next(false, 1_001) > closed);
    }
}
