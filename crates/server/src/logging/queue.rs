//! The log queue. A dedicated thread writes the lines, so a stalled reader or disk blocks no other thread. When the
//! queue is full, lines are dropped and counted.

use std::io::Write;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The most bytes that may be queued: some thousand lines. The writer thread may hold as many again.
const BYTES_MAX: usize = 1 << 20;

/// The queue, shared by all who log and the one who writes.
#[derive(Default)]
pub struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<u8>,
    is_writing: bool,
    dropped: u64,
}

impl Queue {
    /// Writes lines as they come, for ever. After lines were dropped, calls `on_dropped` with their number.
    pub fn drain(&self, mut write: impl FnMut(&[u8]), on_dropped: impl Fn(u64)) {
        let mut told = 0;
        loop {
            let waited = self.changed.wait_while(self.state(), |state| state.lines.is_empty());
            let mut state = waited.unwrap_or_else(PoisonError::into_inner);
            let lines = std::mem::take(&mut state.lines);
            let dropped = state.dropped;
            state.is_writing = true;
            drop(state);
            // One call a line: others may write to the same pipe or file.
            lines.split_inclusive(|&byte| byte == b'\n').for_each(&mut write);
            if dropped > told {
                on_dropped(dropped - std::mem::replace(&mut told, dropped));
            }
            self.state().is_writing = false;
            self.changed.notify_all();
        }
    }

    /// Waits until all lines are written; false if that takes longer than `time_max`.
    pub fn await_empty(&self, time_max: Duration) -> bool {
        let is_busy = |state: &mut State| state.is_writing || !state.lines.is_empty();
        let waited = self.changed.wait_timeout_while(self.state(), time_max, is_busy);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }

    /// How many lines were dropped because the queue was full.
    pub fn dropped(&self) -> u64 {
        self.state().dropped
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Each call takes one whole line.
impl Write for &Queue {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let mut state = self.state();
        if state.lines.len() < BYTES_MAX {
            state.lines.extend_from_slice(line);
            self.changed.notify_all();
        } else {
            state.dropped += 1;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    #[test]
    fn a_full_queue_drops_whole_lines_and_tells_how_many_once_it_moves_again() {
        let queue = Arc::new(Queue::default());
        let line = format!("{:1023}\n", "x");
        for _ in 0..1_024 + 7 {
            (&*queue).write_all(line.as_bytes()).expect("it never fails");
        }
        assert_eq!(queue.dropped(), 7);
        assert!(!queue.await_empty(Duration::ZERO));
        let (lines, written) = mpsc::channel();
        let (losses, lost) = mpsc::channel();
        let writer = Arc::clone(&queue);
        std::thread::spawn(move || {
            let write = |line: &[u8]| lines.send(line.len()).expect("the test listens");
            writer.drain(write, |count| losses.send(count).expect("the test listens"));
        });
        assert!(queue.await_empty(Duration::from_secs(60)));
        assert_eq!(Vec::from_iter(written.try_iter()), [1_024; 1_024]);
        assert_eq!(Vec::from_iter(lost.try_iter()), [7]);
    }
}
