//! The priority of background threads. A low priority limits a thread's share of the processors, but Linux still lets
//! it run until the next tick, up to 4 ms, while a thread that serves a client waits. A request passes half a dozen
//! threads, so long work also yields by itself, after each short *turn* of work. While the node has clients, a flush or
//! merge that is not urgent *rests* (sleeps) instead: at full speed it would take a processor and the disk for seconds,
//! only to be idle afterwards.
//!
//! The class `SCHED_IDLE` would need no yields. But a busy node would starve such a thread, perhaps while it holds a
//! lock, and then nothing would be flushed or moved.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// Background work gets a third of the processor time of other threads. With less, flushes would fall behind and hold
/// up commits.
const NICENESS: i32 = 5;
/// How long a background thread works between two yields.
const TURN: Duration = Duration::from_micros(200);
/// A thread that may rest works for this long, and then sleeps three times as long.
const TURN_BETWEEN_RESTS: Duration = Duration::from_micros(400);
const REST: Duration = Duration::from_micros(1_200);
/// The most that one flush or round of merges rests in total. So work that needs more than a quarter of its thread's
/// time still finishes, and the work behind it gets its turn.
const RESTED_MAX: Duration = Duration::from_secs(15);

thread_local! {
    /// When this thread yields next; `None` unless it has called [`give_way`].
    static YIELD_AT: Cell<Option<Instant>> = const { Cell::new(None) };
    /// How long this thread has rested since the last [`renew_rests`].
    static RESTED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Lowers this thread's priority, so that it yields to those that serve clients when processors are short.
pub fn give_way() {
    // On other systems the priority would apply to the whole process, not only to the calling thread.
    if cfg!(target_os = "linux") {
        let _ = rustix::process::setpriority_process(None, NICENESS);
        YIELD_AT.set(Some(Instant::now()));
    }
}

/// Starts a new piece of work on this thread, which may again rest for up to [`RESTED_MAX`].
pub(crate) fn renew_rests() {
    RESTED.set(Duration::ZERO);
}

/// Times a piece of background work.
pub(crate) struct TimedWork(Instant);

impl TimedWork {
    pub(crate) fn begin() -> Self {
        renew_rests();
        Self(Instant::now())
    }

    /// The time since the work began, not counting its rests.
    pub(crate) fn worked(&self) -> Duration {
        self.0.elapsed().saturating_sub(RESTED.get())
    }
}

/// Yields if this thread's turn is over. Long work calls it for each record, and must hold no lock that clients need.
/// It does nothing unless the thread has called [`give_way`].
pub(crate) fn yield_if_due() {
    rest_if_due(|| false);
}

/// Like [`yield_if_due`], but sleeps instead of yielding if `may_rest` says that the work is not urgent.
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
