//! The priority of background threads. A low priority limits a thread's share of the processors, but Linux still lets
//! it run until the next tick, up to 4 ms, while a thread that serves a client waits. A request passes half a dozen
//! threads, so long work also yields by itself.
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

thread_local! {
    /// When this thread yields next; `None` unless it gives way.
    static YIELD_AT: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Lowers this thread's priority, so that it yields to those that serve clients when processors are short.
pub fn give_way() {
    // Elsewhere it would concern the whole process, and not the calling thread alone.
    if cfg!(target_os = "linux") {
        let _ = rustix::process::setpriority_process(None, NICENESS);
        YIELD_AT.set(Some(Instant::now()));
    }
}

/// Long work calls it for each record, without a lock that clients need. It does nothing unless the thread gives way.
pub(crate) fn yield_if_due() {
    let Some(due) = YIELD_AT.get() else { return };
    let before = Instant::now();
    if before >= due {
        std::thread::yield_now();
        let after = Instant::now();
        // A yield forfeits the rest of a time slice. While processors stay short, the thread keeps its share by
        // yielding seldom.
        YIELD_AT.set(Some(after + TURN.max((after - before) / 2)));
    }
}
