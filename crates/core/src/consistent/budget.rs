//! The memory that all groups of a node share. What would exceed it waits where it is: entries at the leader, jobs at their callers.
//!
//! Each limit is applied in the same way ([`MemoryBudget`]). A group may grow until half of it is taken. The other half is for groups that
//! hold next to nothing, so a few busy or stuck groups don't stop the rest. One entry, job or page may reach beyond a limit.

use torc_txn::limits::JobLimits;

use crate::base::features;
use crate::base::limits::{GROUP_LOG_BYTES_MAX, GROUP_MEMORY_PARTS};
use crate::cluster::Cluster;

/// A group that holds less than one of so many parts of a limit holds next to nothing.
const LITTLE_PARTS: u64 = 64;

/// Limits for all groups of a node together, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    /// Entries that stay in memory for members that lag.
    pub log: u64,
    /// Entries that are not in the records yet. Half as much is for pages of copies, and twice as much for what is known of
    /// unloaded entries.
    pub backlog: u64,
    /// Jobs of other nodes that wait for their turn, and as much again for those that wait for an element.
    pub jobs: u64,
}

impl Budget {
    /// Of a node with this `memory_max`.
    #[must_use]
    pub fn of(memory_bytes_max: u64) -> Self {
        let bytes = (memory_bytes_max / GROUP_MEMORY_PARTS).min(GROUP_LOG_BYTES_MAX);
        Self {
            log: bytes,
            backlog: bytes,
            jobs: bytes,
        }
    }

    /// How large a job may be at this node. A large one takes several times its bytes for a moment, which a small node lacks.
    #[must_use]
    pub fn job_limits(&self, cluster: &Cluster) -> JobLimits {
        if cluster.has_feature(features::LARGE_JOBS) && self.backlog >= GROUP_LOG_BYTES_MAX {
            JobLimits::LARGE
        } else {
            JobLimits::SMALL
        }
    }
}

impl Default for Budget {
    fn default() -> Self {
        Self::of(u64::MAX)
    }
}

/// What one group holds in memory, or all of them, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Held {
    /// The log.
    pub log: u64,
    /// Of that, what is known of entries whose data are on the disk alone.
    pub unloaded: u64,
    /// Of that, entries that wait for this node's disk and for nothing else.
    pub unstored: u64,
    /// At a leader: what jobs have written, from their run until it is committed, unless it is among `unstored`.
    pub undecided: u64,
    /// Pages of a copy that are asked for or being written.
    pub pages: u64,
    /// Jobs of other nodes that wait for their turn.
    pub queued: u64,
    /// Jobs that wait for an element.
    pub waiters: u64,
}

impl Held {
    pub fn plus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_add)
    }

    pub fn minus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_sub)
    }

    fn zip(self, other: Self, join: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            log: join(self.log, other.log),
            unloaded: join(self.unloaded, other.unloaded),
            unstored: join(self.unstored, other.unstored),
            undecided: join(self.undecided, other.undecided),
            pages: join(self.pages, other.pages),
            queued: join(self.queued, other.queued),
            waiters: join(self.waiters, other.waiters),
        }
    }

    /// All of it. A leader has the records of its undecided entries twice: in the log, and where its next jobs see them.
    pub fn bytes(self) -> u64 {
        self.log + self.undecided + self.pages + self.queued + self.waiters
    }
}

/// The budget as one group sees it during an event.
#[derive(Clone, Copy, Debug, Default)]
pub struct Share {
    pub budget: Budget,
    /// What the other groups hold.
    pub others: Held,
    /// How many logs the node has.
    pub logs: u64,
    /// Other groups have waited longer for room in the backlog.
    pub must_yield: bool,
}

impl Share {
    /// For the entries of a follower. Undecided ones don't count here, or two leaders could each wait for the other's answer.
    pub fn for_entries(&self) -> MemoryBudget {
        MemoryBudget::new(self.budget.backlog, self.others.unstored)
    }

    /// For the writes of a leader.
    pub fn for_writes(&self) -> MemoryBudget {
        MemoryBudget {
            must_yield: self.must_yield,
            ..MemoryBudget::new(self.budget.backlog, self.others.unstored + self.others.undecided)
        }
    }

    pub fn for_pages(&self) -> MemoryBudget {
        MemoryBudget::new(self.budget.backlog / 2, self.others.pages)
    }

    pub fn for_jobs(&self) -> MemoryBudget {
        MemoryBudget::new(self.budget.jobs, self.others.queued)
    }

    /// Bytes that this group may keep for members that lag: what the others leave, and an equal share in any case.
    pub fn log_bytes_max(&self) -> u64 {
        let left = self.budget.log.saturating_sub(self.others.log);
        left.max(self.budget.log / self.logs.max(1))
    }

    /// True if unloaded entries take so much that the log must grow more slowly: with fewer entries, each for more commands.
    pub fn is_long(&self, own: u64) -> bool {
        own > 0 && own + self.others.unloaded > self.budget.backlog / 2
    }

    /// True if they take so much that it must not grow.
    pub fn is_overlong(&self, own: u64) -> bool {
        own > self.window_bytes() && own + self.others.unloaded > 2 * self.budget.backlog
    }

    /// Bytes of entries that may be under way to one member.
    pub fn window_bytes(&self) -> u64 {
        self.budget.backlog / self.logs.max(1)
    }
}

/// One limit, and what the other groups have taken of it.
#[derive(Clone, Copy, Debug)]
pub struct MemoryBudget {
    bytes_max: u64,
    others: u64,
    must_yield: bool,
}

impl MemoryBudget {
    fn new(bytes_max: u64, others: u64) -> Self {
        Self {
            bytes_max,
            others,
            must_yield: false,
        }
    }

    /// True if a group that holds so much may take more.
    pub fn admits(self, own: u64) -> bool {
        self.others + own <= self.bytes_max / 2 || (self.is_little(own) && !self.must_yield && !self.is_full(own))
    }

    /// True if not even what is on its way already can be taken.
    pub fn is_full(self, own: u64) -> bool {
        self.others + own > self.bytes_max
    }

    /// True if a group that holds so much waits for the others, and not for itself.
    pub fn is_little(self, own: u64) -> bool {
        own <= self.bytes_max / LITTLE_PARTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_group_leaves_half_of_a_limit_to_those_that_hold_little() {
        assert!(MemoryBudget::new(6_400, 0).admits(3_200));
        assert!(!MemoryBudget::new(6_400, 0).admits(3_201));
        assert!(MemoryBudget::new(6_400, 6_000).admits(100));
        assert!(!MemoryBudget::new(6_400, 6_000).admits(101));
        assert!(!MemoryBudget::new(6_400, 6_401).admits(0));
    }
}
