//! Estimates from the latency of recent reads whether cache misses are served from the page cache. Such a read is
//! cheaper inline than two thread hops, but one that waits for the disk must not block the node's thread. The estimate
//! is used only for long values, and where the kernel can't tell whether a read would wait (see `page_cache`).

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Reads that take less than this on average are done inline.
const QUICK_NS: u64 = 25_000;
/// Each read has a weight of one in this many in the moving average.
const WEIGHT: u64 = 32;
/// Latencies are capped at this, so that one read which the scheduler held up does not count like hundreds.
const READ_NS_MAX: u64 = 400_000;

/// The average time of the last reads.
#[derive(Debug, Default)]
pub(crate) struct ReadLatency {
    mean_ns: AtomicU64,
}

impl ReadLatency {
    /// Notes a read's latency. Of two concurrent calls, one may be lost.
    pub(crate) fn record(&self, took: Duration) {
        let ns = (took.as_nanos() as u64).min(READ_NS_MAX);
        let mean = self.mean_ns.load(Relaxed);
        self.mean_ns.store(mean - mean / WEIGHT + ns / WEIGHT, Relaxed);
    }

    /// True if the next read may be done inline.
    pub(crate) fn is_quick(&self) -> bool {
        self.mean_ns.load(Relaxed) < QUICK_NS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_that_wait_for_the_disk_leave_the_node_thread_and_come_back_when_they_are_quick_again() {
        let read_latency = ReadLatency::default();
        let is_quick_after = |reads: u32, took_us: &[u64]| {
            let times = took_us.iter().cycle().take(reads as usize);
            times.for_each(|&us| read_latency.record(Duration::from_micros(us)));
            read_latency.is_quick()
        };
        assert!(is_quick_after(0, &[]), "until something else is known");
        assert!(!is_quick_after(10, &[150]), "a disk's reads are noticed at once");
        assert!(!is_quick_after(120, &[150; 100]) && !is_quick_after(20, &[5]));
        assert!(is_quick_after(180, &[5]));
        assert!(is_quick_after(1, &[1_000_000]), "the scheduler is no disk");
        assert!(!is_quick_after(600, &[200, 5, 5, 5, 5, 5]), "one in six");
    }
}
