//! Backpressure: the memory budget that all Raft groups of a node share. Work that would exceed it waits upstream:
//! entries at the leader, jobs at their callers.
//!
//! Every limit works the same way ([`MemoryBudget`]). Any group may grow until half of the limit is used. The other
//! half is reserved for groups that hold very little, so a few busy or stuck groups don't stop the rest. One entry, job
//! or page may overshoot a limit. A *job* is a batch of commands that a client sends to a group.

use torc_txn::limits::JobLimits;

use crate::base::limits::{GROUP_LOG_BYTES_MAX, GROUP_MEMORY_PARTS};

/// A group holds very little if it holds less than a limit divided by this.
const LITTLE_PARTS: u64 = 64;

/// Limits for all groups of a node together, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    /// Log entries that are kept in memory for followers that lag.
    pub log: u64,
    /// Log entries that are not applied yet. Two more limits derive from this one: half of it for the pages of snapshot
    /// transfers, and twice it for the metadata of entries whose data is only on disk.
    pub backlog: u64,
    /// Queued jobs from other nodes. Blocked jobs (such as `BLPOP`) have a second limit of the same size.
    pub jobs: u64,
}

impl Budget {
    /// The budget of a node with this `memory_max`.
    #[must_use]
    pub fn of(memory_bytes_max: u64) -> Self {
        let bytes = (memory_bytes_max / GROUP_MEMORY_PARTS).min(GROUP_LOG_BYTES_MAX);
        Self {
            log: bytes,
            backlog: bytes,
            jobs: bytes,
        }
    }

    /// How large a job may be at this node. A large job briefly takes several times its size in memory, which a small
    /// node lacks.
    #[must_use]
    pub fn job_limits(&self) -> JobLimits {
        if self.backlog >= GROUP_LOG_BYTES_MAX {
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
pub(crate) struct Held {
    pub log: u64,
    /// The part of the log that is metadata of unloaded entries, whose data is only on disk.
    pub unloaded: u64,
    /// The part of the log that waits only for this node's disk.
    pub unstored: u64,
    /// At a leader: the writes of jobs that are not committed yet, except those counted in `unstored`.
    pub undecided: u64,
    /// Pages of a snapshot transfer that are requested or being written.
    pub pages: u64,
    /// Jobs from other nodes in the leader's queue.
    pub queued: u64,
    /// Blocked jobs, which wait for data (as `BLPOP` does) or for a lock.
    pub waiters: u64,
}

impl Held {
    pub(crate) fn plus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_add)
    }

    pub(crate) fn minus(self, other: Self) -> Self {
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

    /// The total. A leader holds the records of its uncommitted entries twice: in the log, and pinned in its record
    /// table.
    pub(crate) fn bytes(self) -> u64 {
        self.log + self.undecided + self.pages + self.queued + self.waiters
    }
}

/// The budget as one group sees it during an event.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BudgetShare {
    pub budget: Budget,
    /// What the other groups hold.
    pub others: Held,
    /// How many Raft logs the node has.
    pub logs: u64,
    /// Other groups have waited longer for the backlog budget, so this one may not use the reserved half for writes.
    pub must_yield: bool,
}

impl BudgetShare {
    /// The limit on the entries that a follower accepts. Uncommitted writes of the groups that this node leads don't
    /// count, or two leaders could each wait for the other's acknowledgement.
    pub(crate) fn for_entries(&self) -> MemoryBudget {
        MemoryBudget::new(self.budget.backlog, self.others.unstored)
    }

    /// The limit on the writes of a leader's jobs.
    pub(crate) fn for_writes(&self) -> MemoryBudget {
        MemoryBudget {
            must_yield: self.must_yield,
            ..MemoryBudget::new(self.budget.backlog, self.others.unstored + self.others.undecided)
        }
    }

    pub(crate) fn for_pages(&self) -> MemoryBudget {
        MemoryBudget::new(self.budget.backlog / 2, self.others.pages)
    }

    pub(crate) fn for_jobs(&self) -> MemoryBudget {
        MemoryBudget::new(self.budget.jobs, self.others.queued)
    }

    /// Bytes that this group may keep for lagging members: what the other groups leave, and at least an equal share.
    pub(crate) fn log_bytes_max(&self) -> u64 {
        let left = self.budget.log.saturating_sub(self.others.log);
        left.max(self.budget.log / self.logs.max(1))
    }

    /// True if the metadata of unloaded entries, `own` bytes in this group, takes so much memory that the log must grow
    /// more slowly: by fewer entries, each with more commands.
    pub(crate) fn is_long(&self, own: u64) -> bool {
        own > 0 && own + self.others.unloaded > self.budget.backlog / 2
    }

    /// True if the metadata of unloaded entries takes so much memory that the log must not grow at all.
    pub(crate) fn is_overlong(&self, own: u64) -> bool {
        own > self.window_bytes() && own + self.others.unloaded > 2 * self.budget.backlog
    }

    /// Bytes of entries that may be in flight to one member.
    pub(crate) fn window_bytes(&self) -> u64 {
        self.budget.backlog / self.logs.max(1)
    }
}

/// One limit, and what the other groups have taken of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryBudget {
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

    /// True if a group that holds `own` bytes may take more.
    pub(crate) fn admits(self, own: u64) -> bool {
        self.others + own <= self.bytes_max / 2 || (self.is_little(own) && !self.must_yield && !self.is_full(own))
    }

    /// True if the limit is exceeded, so that even entries which are already in flight must be dropped.
    pub(crate) fn is_full(self, own: u64) -> bool {
        self.others + own > self.bytes_max
    }

    /// True if a group that holds `own` bytes is held up by other groups, not by its own use.
    pub(crate) fn is_little(self, own: u64) -> bool {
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
