//! The priority of background threads. A low priority limits a thread's share of the processors, but Linux still lets
//! it run until the next tick, up to 4 ms, while a thread that serves a client waits. A request passes half a dozen
//! threads, so long work also yields by itself. Beside clients, a flush or a merge that is in no hurry rests instead:
//! at full speed it would take a processor and the disk for seconds, only to be idle afterwards.
//!
//! The class `SCHED_IDLE` would need no yields. But a busy node would starve such a thread, perhaps while it holds a
//! lock, and then nothing would be flushed or moved.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// Background work gets a third of the processor time of other threads. With less, flushes would fall behind and hold
/// up commits.
const NICENESS: i32 = 5;
/// A background thread works so long between two yields.
const TURN: Duration = Duration::from_micros(200);
/// One that may rest works so long, and then sleeps three times as long.
const TURN_BETWEEN_RESTS: Duration = Duration::from_micros(400);
const REST: Duration = Duration::from_micros(1_200);
/// A stretch of work has no further rests once they add up to this. So work that needs more than a quarter of its
/// thread still ends, and what waits behind it gets its turn.
const RESTED_MAX: Duration = Duration::from_secs(15);

thread_local! {
    /// When this thread yields next; `None` unless it gives way.
    static YIELD_AT: Cell<Option<Instant>> = const { Cell::new(None) };
    /// How long this thread has rested in its current stretch of work.
    static RESTED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Lowers this thread's priority, so that it yields to those that serve clients when processors are short.
pub fn give_way() {
    // Elsewhere it would concern the whole process, and not the calling thread alone.
    if cfg!(target_os = "linux") {
        let _ = rustix::process::setpriority_process(None, NICENESS);
        YIELD_AT.set(Some(Instant::now()));
    }
}

/// A stretch of work begins on this thread, with rests of its own.
pub(crate) fn renew_rests() {
    RESTED.set(Duration::ZERO);
}

/// A stretch of work that is timed.
pub(crate) struct TimedWork(Instant);

impl TimedWork {
    pub(crate) fn begin() -> Self {
        renew_rests();
        Self(Instant::now())
    }

    /// How long it has taken without its rests.
    pub(crate) fn worked(&self) -> Duration {
        self.0.elapsed().saturating_sub(RESTED.get())
    }
}

/// Long work calls it for each record, without a lock that clients need. It does nothing unless the thread gives way.
pub(crate) fn yield_if_due() {
    rest_if_due(|| false);
}

/// The same for work that may be in no hurry.
pub(crate) fn rest_if_due(may_rest: impl FnOnce() -> bool) {
    let Some(due) = YIELD_AT.get() else { return };
    let before = Instant::now();
    if before < due {
        return;
    }
    if RESTED.get() < RESTED_MAX && may_rest() {
        std::thread::sleep(REST);
        let after = Instant::now();
        RESTED.set(RESTED.get() + (after - before));
        YIELD_AT.set(Some(after + TURN_BETWEEN_RESTS));
    } else {
        std::thread::yield_now();
        let after = Instant::now();
        // A yield forfeits the rest of a time slice. While processors stay short, the thread keeps its share by
        // yielding seldom.
        YIELD_AT.set(Some(after + TURN.max((after - before) / 2)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a turn that is over ends with a rest.
    fn rests() -> bool {
        let before = RESTED.get();
        YIELD_AT.set(Some(Instant::now()));
        rest_if_due(|| true);
        RESTED.get() > before
    }

    #[test]
    fn rests_end_when_a_stretch_has_had_enough_and_do_not_count_as_work() {
        let stretch = TimedWork::begin();
        assert!(rests());
        RESTED.set(RESTED_MAX);
        assert!(!rests());
        assert_eq!(stretch.worked(), Duration::ZERO);
        renew_rests();
        assert!(rests());
    }
}
