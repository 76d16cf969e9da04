//! Exponential backoff.

use std::time::Duration;

/// A pause that doubles with each use, up to a limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    first_ms: u64,
    max_ms: u64,
    /// The last pause that [`Self::next_pause`] has given, or 0.
    last_ms: u64,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self::of_ms(first.as_millis() as u64, max.as_millis() as u64)
    }

    pub const fn of_ms(first_ms: u64, max_ms: u64) -> Self {
        let last_ms = 0;
        Self {
            first_ms,
            max_ms,
            last_ms,
        }
    }

    /// The pause that follows this one, for a caller that keeps it. The first follows 0.
    pub fn after_ms(self, last_ms: u64) -> u64 {
        (2 * last_ms).clamp(self.first_ms, self.max_ms)
    }

    pub fn next_pause(&mut self) -> Duration {
        self.last_ms = self.after_ms(self.last_ms);
        Duration::from_millis(self.last_ms)
    }

    /// True if the next pause is the longest.
    pub fn is_at_max(&self) -> bool {
        self.after_ms(self.last_ms) == self.max_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_up_to_its_limit() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        let steps = [(); 5].map(|()| (backoff.is_at_max(), backoff.next_pause().as_secs()));
        assert_eq!(steps, [(false, 1), (false, 2), (false, 4), (true, 5), (true, 5)]);
    }
}
