//! Batching: inputs to the core that follow one another without a pause form a burst. Their messages and commits go out
//! together when it ends, with one write per peer and one sync. A lightly loaded node never waits for more input; a
//! busy one spreads those costs over many clients.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::yield_now;
use torc_core::base::time::Time;

use crate::shell::engine::Engine;
use crate::shell::system::clock::Clock;

/// A burst ends after this many microseconds even if inputs keep coming.
const BURST_US_MAX: u64 = 2_000;

/// The most inputs that a task hands to the core before it yields to other tasks: a few milliseconds' work.
pub const TURN_INPUTS_MAX: usize = 256;

#[derive(Debug, Default)]
pub struct Burst {
    since: Cell<Option<Time>>,
    /// An input has arrived since the sockets were last polled.
    has_grown: Cell<bool>,
    begun: Notify,
}

impl Burst {
    /// Notes that the core has taken an input, which begins a burst or extends it.
    pub fn record_input(&self, now: Time) {
        self.has_grown.set(true);
        if self.since.get().is_none() {
            self.since.set(Some(now));
            self.begun.notify_one();
        }
    }

    /// When the burst's first input came; `None` between bursts.
    pub fn since(&self) -> Option<Time> {
        self.since.get()
    }

    /// True if the burst has reached its maximum length.
    pub fn is_long(&self, now: Time) -> bool {
        self.since.get().is_some_and(|since| now.0 >= since.0 + BURST_US_MAX)
    }

    /// Lets the other tasks run until they bring no more input, or the burst is long.
    async fn gather(&self, now: impl Fn() -> Time) {
        while self.has_grown.take() && !self.is_long(now()) {
            // The runtime polls the sockets before it resumes this task.
            yield_now().await;
        }
    }
}

/// Ends each burst, and runs the core's timers.
pub async fn end_each(engine: &RefCell<Engine>, clock: Clock) {
    let burst = Rc::clone(&engine.borrow().burst);
    let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
    loop {
        let due = clock.instant(engine.borrow_mut().end_burst());
        burst.since.set(None);
        burst.has_grown.set(false);
        if due <= Instant::now() {
            // Work that goes in slices, such as a script, waits neither for a timer nor for a burst.
            yield_now().await;
            continue;
        }
        // Moving the timer forward takes a system call, so it is not moved back: it merely ends an empty burst.
        if timer.is_elapsed() || timer.deadline() > due.into() {
            timer.as_mut().reset(due.into());
        }
        tokio::select! {
            () = &mut timer => {}
            () = burst.begun.notified() => {}
        }
        burst.gather(|| clock.time()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many inputs of a stream one burst takes, if each needs 100 microseconds.
    fn taken_of(inputs: u64) -> u64 {
        let burst = Burst::default();
        let taken = Cell::new(0);
        let now = || Time(taken.get() * 100);
        let mut gather = pin!(burst.gather(now));
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        loop {
            if taken.get() < inputs {
                burst.record_input(now());
                taken.update(|taken| taken + 1);
            }
            if gather.as_mut().poll(&mut context).is_ready() {
                return taken.get();
            }
        }
    }

    #[test]
    fn a_burst_ends_at_the_first_pause_or_when_it_is_long() {
        assert_eq!([1, 4, 1_000].map(taken_of), [1, 4, BURST_US_MAX / 100]);
    }
}
