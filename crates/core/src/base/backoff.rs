//! Exponential backoff.

use std::time::Duration;

/// A pause that doubles with each use, up to a limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    pause: Duration,
    max: Duration,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { pause: first, max }
    }

    pub fn next_pause(&mut self) -> Duration {
        let pause = self.pause;
        self.pause = self.max.min(2 * pause);
        pause
    }

    pub fn is_at_max(&self) -> bool {
        self.pause == self.max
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
