//! A member's gossiped state, and the order of its versions: the incarnation decides, then a death, then the heartbeat.
//! A death is final for its incarnation; only the member itself starts another, by refuting the death or by restarting.

use crate::base::id::NodeId;

/// A member that refuses writes although this many bytes of its disk are free lacks memory, not disk space.
const ROOM_BYTES_MIN: u64 = 32 << 20;

/// A member's incarnation, as in SWIM: its boot, and how often it has refuted its death since.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Incarnation {
    /// The boot number; 0 if nothing was heard of the member yet.
    pub boot: u64,
    /// How often it has refuted its death since that boot.
    pub refutation: u32,
}

impl Incarnation {
    #[must_use]
    pub fn next(self) -> Self {
        match self.refutation.checked_add(1) {
            Some(refutation) => Self { refutation, ..self },
            None => Self {
                boot: self.boot.saturating_add(1),
                refutation: 0,
            },
        }
    }
}

/// The version of a member's state. The greater one is the newer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Freshness {
    pub incarnation: Incarnation,
    /// Two members failed to reach it.
    pub is_dead: bool,
    /// Raised by the member every period.
    pub heartbeat: u64,
}

/// The load that a member reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Load {
    /// Operations that it coordinates.
    pub operations: u32,
    /// Its disk is full.
    pub full: bool,
    /// Its syncs are slow.
    pub slow: bool,
    /// `None` until the member has measured its usage.
    pub usage: Option<Usage>,
}

impl Load {
    /// True if it refuses writes for lack of disk space. Memory buckets that are too large make it `full` too.
    #[must_use]
    pub(crate) fn lacks_disk_space(&self) -> bool {
        self.full && self.usage.is_none_or(|usage| usage.free_bytes < ROOM_BYTES_MIN)
    }
}

/// What a member measures of itself every second: for plans, for operators, and for the autoscaler.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// The share of its time in which the member is busy, 0 to 100.
    pub busy_percent: u8,
    /// The share that its store takes of the space that it could take, 0 to 100.
    pub disk_percent: u8,
    /// Bytes that it holds, on disk and in memory buckets.
    pub data_bytes: u64,
    /// Free space on its disk, in bytes.
    pub free_bytes: u64,
    /// How fast it has lately received partitions that move.
    pub copied_bytes_per_second: u64,
    /// When its transfers will end, in seconds, if it can tell.
    pub transfers_seconds_left: Option<u64>,
    /// The member is ready to serve, and is not about to stop.
    pub is_ready: bool,
}

/// The two different members that failed to reach a member before it was declared dead. It takes two, so that one
/// broken link is no death.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Witnesses {
    /// The one that declared it dead.
    pub first: NodeId,
    /// The one that probed it indirectly.
    pub second: NodeId,
}

/// The gossiped state of a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberState {
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub heartbeat: u64,
    /// The member's load as of that heartbeat.
    pub load: Load,
    /// Set if it was declared dead in this incarnation.
    pub death: Option<Witnesses>,
}

impl MemberState {
    /// The state of a member of which nothing is known yet.
    #[must_use]
    pub fn unknown(node: NodeId) -> Self {
        Self {
            node,
            incarnation: Incarnation::default(),
            heartbeat: 0,
            load: Load::default(),
            death: None,
        }
    }

    #[must_use]
    pub fn version(&self) -> Freshness {
        Freshness {
            incarnation: self.incarnation,
            is_dead: self.death.is_some(),
            heartbeat: self.heartbeat,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(boot: u64, refutation: u32, is_dead: bool, heartbeat: u64) -> Freshness {
        Freshness {
            incarnation: Incarnation { boot, refutation },
            is_dead,
            heartbeat,
        }
    }

    #[test]
    fn a_death_outlasts_every_heartbeat_of_its_incarnation_and_no_other() {
        let dead = version(3, 0, true, 10);
        assert!(version(3, 0, false, 9_999) < dead);
        assert!(version(3, 1, false, 0) > dead, "a refutation is newer");
        assert!(version(4, 0, false, 0) > dead, "a boot is newer");
        assert!(version(3, 7, false, 0) < version(4, 0, false, 0));
    }

    #[test]
    fn there_is_always_an_incarnation_after_the_last() {
        let last = version(3, u32::MAX, true, 10).incarnation;
        assert!(last.next() > last);
    }
}
