//! The budget of *wide* reads, which ask all replicas in their data centre although a quorum would do. They let read
//! repair find stale replicas, and keep the latencies of all peers known. A lightly loaded node makes no other reads.

use crate::base::time::Time;

/// The first so many reads of each second are wide.
const WIDE_READS_PER_SECOND: u32 = 100;

#[derive(Debug)]
pub(crate) struct WideReads {
    pub per_second: u32,
    taken: u32,
    second_ends_at: Time,
}

impl Default for WideReads {
    fn default() -> Self {
        Self {
            per_second: WIDE_READS_PER_SECOND,
            taken: 0,
            second_ends_at: Time(0),
        }
    }
}

impl WideReads {
    /// True if the next read is to be wide.
    #[inline]
    pub(crate) fn is_due(&self, now: Time) -> bool {
        let taken = if now >= self.second_ends_at { 0 } else { self.taken };
        taken < self.per_second
    }

    /// Counts a read that begins now, and returns true if it is wide.
    pub(crate) fn take(&mut self, now: Time) -> bool {
        if now >= self.second_ends_at {
            self.second_ends_at = now.plus_ms(1_000);
            self.taken = 0;
        }
        let is_wide = self.taken < self.per_second;
        self.taken += u32::from(is_wide);
        is_wide
    }
}
