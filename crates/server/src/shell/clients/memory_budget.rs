//! The clients' memory budget: bounds the unanswered requests and unread replies of all connections together. Each
//! connection has a small allowance of its own, so a small command never waits for a large one. Anything beyond that
//! comes from the shared budget. Connections that hold little may overdraw it somewhat, so those that hold the most are
//! refused first.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use crate::shell::clients::Clients;

/// What every connection may hold: a value of usual size, or a pipeline of small commands.
pub const OWN_BYTES: usize = 16 << 10;
/// The budget is taken in steps, so a busy connection seldom touches what all threads share.
const STEP_BYTES: usize = 64 << 10;
/// A connection that holds no more than this may overdraw the budget, by one part in so many for all together.
const LIGHT_BYTES_MAX: usize = 256 << 10;
const OVERDRAFT_PARTS: usize = 8;
/// Buffers grow by doubling and requests are copied out of them, so each byte held costs about this many.
const MEMORY_PER_BYTE: usize = 2;

/// Memory may be freed in a moment: a request that finds none retries after this time.
pub const MEMORY_RETRY_AFTER: Duration = Duration::from_millis(50);
/// The retries after which such a request is refused.
pub const MEMORY_RETRIES_MAX: u32 = 10;

#[derive(Debug)]
pub struct MemoryBudget {
    max: usize,
    /// The memory that the rest of the node leaves.
    spare: AtomicUsize,
    taken: AtomicUsize,
    /// The part of `taken` that holds bodies whose signature is not verified yet.
    unverified: AtomicUsize,
    /// How many requests were refused for lack of memory.
    refused: AtomicU64,
}

impl MemoryBudget {
    pub fn new(max: usize) -> Self {
        Self {
            max,
            spare: AtomicUsize::new(usize::MAX),
            taken: AtomicUsize::new(0),
            unverified: AtomicUsize::new(0),
            refused: AtomicU64::new(0),
        }
    }

    /// Sets how much the rest of the node leaves. What was taken stays taken.
    pub fn set_spare(&self, bytes: usize) {
        self.spare.store(bytes, Ordering::Relaxed);
    }

    /// The most that all connections may hold together.
    fn max(&self) -> usize {
        self.max.min(self.spare.load(Ordering::Relaxed) / MEMORY_PER_BYTE)
    }

    /// Bytes taken. Threads that take some concurrently don't see one another, so this can slightly exceed the maximum.
    pub fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    /// True if less than a quarter is left.
    pub fn is_short(&self) -> bool {
        self.left() < self.max() / 4
    }

    /// Counts a request that is refused for lack of memory for it or its reply.
    pub fn refuse(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Bytes that may still be taken.
    pub fn left(&self) -> usize {
        self.max().saturating_sub(self.taken())
    }

    /// Begins to count a body that has to be read before its sender is known.
    pub fn unverified(&self) -> Unverified<'_> {
        Unverified {
            budget: self,
            taken: Cell::new(0),
        }
    }
}

/// A request body whose signature is not verified yet. All such bodies share a quarter of the budget, so that
/// unauthenticated clients can't take all of it.
#[derive(Debug)]
pub struct Unverified<'a> {
    budget: &'a MemoryBudget,
    taken: Cell<usize>,
}

impl Unverified<'_> {
    /// Grows the body to this length. Returns false if that would exceed the quarter.
    pub fn grow_to(&self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(OWN_BYTES + self.taken.get());
        let grow = |all: usize| Some(all + more).filter(|all| *all <= self.budget.max() / 4);
        let all = &self.budget.unverified;
        let fits = more == 0 || all.try_update(Ordering::Relaxed, Ordering::Relaxed, grow).is_ok();
        if fits {
            self.taken.update(|taken| taken + more);
        }
        fits
    }
}

impl Drop for Unverified<'_> {
    fn drop(&mut self) {
        if self.taken.get() > 0 {
            self.budget.unverified.fetch_sub(self.taken.get(), Ordering::Relaxed);
        }
    }
}

/// What one connection has taken. It is given back when the last request of the connection is answered, even if the
/// client has long gone.
#[derive(Debug)]
pub struct MemoryShare {
    pub(super) clients: Arc<Clients>,
    taken: Cell<usize>,
    /// The value of `taken` when a command's result last arrived. The connection may keep this much even if the budget
    /// is spent, because the read reserved memory for that result, and may not have released the reservation yet.
    granted: Cell<usize>,
}

impl MemoryShare {
    pub fn new(clients: Arc<Clients>) -> Self {
        Self {
            clients,
            taken: Cell::new(0),
            granted: Cell::new(0),
        }
    }

    /// How much the connection may hold in all. It must check before it reads, and before it keeps a long reply. Having
    /// overdrawn the budget does not raise this.
    pub fn may_hold(&self) -> usize {
        let budget = &self.clients.memory_budget;
        let of_others = budget.taken().saturating_sub(self.taken.get());
        let max = budget.max();
        let if_light = (max + max / OVERDRAFT_PARTS)
            .saturating_sub(of_others)
            .min(LIGHT_BYTES_MAX);
        OWN_BYTES + max.saturating_sub(of_others).max(if_light).max(self.granted.get())
    }

    /// Like [`Self::may_hold`], for the reads of all connections together, which get no overdraft.
    pub fn may_reserve(&self) -> usize {
        let budget = &self.clients.memory_budget;
        let of_others = budget.taken().saturating_sub(self.taken.get());
        OWN_BYTES + budget.max().saturating_sub(of_others)
    }

    /// Sets how many bytes the connection holds in all.
    pub fn holds(&self, bytes: usize) {
        let due = bytes.saturating_sub(OWN_BYTES).next_multiple_of(STEP_BYTES);
        let taken = self.taken.replace(due);
        self.granted.set(0);
        let budget = &self.clients.memory_budget.taken;
        if due > taken {
            budget.fetch_add(due - taken, Ordering::Relaxed);
        } else if due < taken {
            budget.fetch_sub(taken - due, Ordering::Relaxed);
        }
    }

    /// Adds bytes that a read had reserved and now hands over. They count until the connection next sets its total.
    pub fn holds_more(&self, bytes: usize) {
        if bytes > OWN_BYTES {
            let more = bytes.next_multiple_of(STEP_BYTES);
            self.taken.update(|taken| taken + more);
            self.granted.set(self.taken.get());
            self.clients.memory_budget.taken.fetch_add(more, Ordering::Relaxed);
        }
    }

    /// The bytes taken from the shared budget, if that is short; otherwise 0.
    pub fn due_while_short(&self) -> usize {
        if self.clients.memory_budget.is_short() {
            self.taken.get()
        } else {
            0
        }
    }

    /// True if the connection holds more than its own allowance.
    pub fn is_taken(&self) -> bool {
        self.taken.get() > 0
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.holds(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use torc_host::config::{ByteSize, LimitsConfig};

    const MIB: usize = 1 << 20;

    fn clients() -> Arc<Clients> {
        let limits = LimitsConfig {
            in_flight_bytes_max: ByteSize(4 << 20),
            ..LimitsConfig::default()
        };
        Arc::new(Clients::new(10, 1, &limits))
    }

    #[test]
    fn what_is_small_takes_nothing_from_the_others() {
        let clients = clients();
        let share = MemoryShare::new(Arc::clone(&clients));
        share.holds(OWN_BYTES);
        assert_eq!(clients.memory_budget.taken(), 0);
        share.holds(OWN_BYTES + 1);
        assert_eq!(clients.memory_budget.taken(), STEP_BYTES);
        share.holds(0);
        assert_eq!(clients.memory_budget.taken(), 0);
    }

    /// Otherwise others could take a reply's memory before its client had counted it, and the finished read would be
    /// refused.
    #[test]
    fn an_answer_keeps_its_memory_before_the_connection_counts_anew() {
        let clients = clients();
        let share = MemoryShare::new(Arc::clone(&clients));
        let other = MemoryShare::new(Arc::clone(&clients));
        share.holds_more(3 * MIB);
        assert_eq!(other.may_hold(), MIB + OWN_BYTES);
        assert_eq!(share.may_hold(), 4 * MIB + OWN_BYTES);
        share.holds(0);
        assert_eq!(clients.memory_budget.taken(), 0);
    }

    /// A connection that has overdrawn the budget must not be allowed to keep all of that.
    #[test]
    fn an_overdrawn_budget_is_no_permission() {
        let clients = clients();
        let share = MemoryShare::new(Arc::clone(&clients));
        share.holds_more(6 * MIB);
        assert_eq!(share.may_hold(), 6 * MIB + OWN_BYTES, "a read had reserved it");
        share.holds(9 * MIB);
        assert_eq!(share.may_hold(), 4 * MIB + OWN_BYTES);
    }

    #[test]
    fn connections_share_what_the_rest_of_the_node_leaves() {
        let clients = clients();
        let share = MemoryShare::new(Arc::clone(&clients));
        let other = MemoryShare::new(Arc::clone(&clients));
        clients.memory_budget.set_spare(6 * MIB);
        assert_eq!(share.may_hold(), 3 * MIB + OWN_BYTES);
        share.holds(2 * MIB + OWN_BYTES);
        assert_eq!(other.may_hold(), MIB + OWN_BYTES);
    }

    #[test]
    fn a_connection_has_its_own_whatever_the_others_hold_and_their_share_when_they_go() {
        let clients = clients();
        let greedy = MemoryShare::new(Arc::clone(&clients));
        let other = MemoryShare::new(Arc::clone(&clients));
        assert_eq!(greedy.may_hold(), 4 * MIB + OWN_BYTES);
        greedy.holds(3 * MIB + OWN_BYTES);
        assert_eq!(other.may_hold(), MIB + OWN_BYTES);
        assert!(!clients.memory_budget.is_short());
        greedy.holds(4 * MIB + OWN_BYTES);
        assert!(clients.memory_budget.is_short());
        assert_eq!(other.may_hold(), LIGHT_BYTES_MAX + OWN_BYTES);
        let light = [(); 2].map(|()| MemoryShare::new(Arc::clone(&clients)));
        light.iter().for_each(|share| share.holds(LIGHT_BYTES_MAX + OWN_BYTES));
        assert_eq!(other.may_hold(), OWN_BYTES, "the overdraft is used up");
        drop((greedy, light));
        assert_eq!(other.may_hold(), 4 * MIB + OWN_BYTES);
    }
}
