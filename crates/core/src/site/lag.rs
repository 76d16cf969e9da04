//! Tells a peer whose messages wait behind a large one from a peer that is silent. Each message carries its sender's
//! clock. If bytes arrive and that clock stands still, the link lags: what the peer has said since is yet to come.

use std::collections::VecDeque;

use crate::base::limits::TIMEOUT_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::raft::ELECTION_TIMEOUT_MS;

/// A message is noted as a *step* if the sender's clock has advanced by so many milliseconds since the last step.
const STEP_MS: u64 = 100;
/// A link lags if it has brought no step for so long, in milliseconds. That is noticed before a call is resent.
const LAG_MS: u64 = 250;
/// A longer lag counts as silence, in milliseconds: no request outlasts it, and another leader may have better links.
const LAG_MS_MAX: u64 = TIMEOUT_MS_MAX as u64;

/// How far the messages of one peer have come, by its own clock.
#[derive(Debug, Default)]
pub(crate) struct LinkProgress {
    /// The steps that span the last [`ELECTION_TIMEOUT_MS`] of the peer's clock, oldest first.
    steps: VecDeque<Step>,
}

#[derive(Debug)]
struct Step {
    sent_ms: u64,
    arrived_at: Time,
}

impl LinkProgress {
    /// Control messages overtake all others and keep their order, so only they show that a clock has stepped back.
    pub(crate) fn on_message(&mut self, sent_ms: u64, is_control: bool, now: Time) {
        if is_control && self.steps.back().is_some_and(|last| sent_ms < last.sent_ms) {
            self.steps.clear();
        }
        let is_older_by = |step: &Step, ms| sent_ms.saturating_sub(step.sent_ms) >= ms;
        if self.steps.back().is_some_and(|last| !is_older_by(last, STEP_MS)) {
            return;
        }
        while self
            .steps
            .get(1)
            .is_some_and(|next| is_older_by(next, ELECTION_TIMEOUT_MS))
        {
            self.steps.pop_front();
        }
        let arrived_at = now;
        self.steps.push_back(Step { sent_ms, arrived_at });
    }

    /// Call this while bytes arrive. If the link lags, returns a cutoff. A timer that has waited for the peer only
    /// since the cutoff should be extended, as the lag explains the silence. A silence that began earlier is real: it
    /// has lasted for an election timeout by the peer's own clock.
    pub(crate) fn lag_excuses_since(&self, now: Time) -> Option<Time> {
        let (first, last) = self.steps.front().zip(self.steps.back())?;
        let since = if active(Mutant::LagExcusesForEver) {
            Time(0)
        } else {
            first.arrived_at
        };
        let lags = (LAG_MS..LAG_MS_MAX).contains(&last.arrived_at.ms_until(now));
        (lags && !active(Mutant::LagIsSilence)).then_some(since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Time {
        Time(0).plus_ms(ms)
    }

    /// A message every 10 ms for five seconds, from a clock that is an hour ahead.
    fn steady() -> LinkProgress {
        let mut progress = LinkProgress::default();
        for ms in (0..=5_000).step_by(10) {
            progress.on_message(3_600_000 + ms, true, at(ms));
            assert_eq!(progress.lag_excuses_since(at(ms)), None);
        }
        progress
    }

    #[test]
    fn a_link_lags_while_it_brings_only_old_messages() {
        let mut progress = steady();
        assert_eq!(progress.steps.len(), 16);
        progress.on_message(3_601_000, false, at(60_000));
        assert_eq!(progress.lag_excuses_since(at(60_000)), Some(at(3_500)));
        progress.on_message(3_605_250, true, at(60_000));
        assert_eq!(progress.lag_excuses_since(at(60_000)), None);
    }

    #[test]
    fn a_link_that_only_trickles_is_silent_after_a_minute() {
        assert!(steady().lag_excuses_since(at(64_999)).is_some());
        assert_eq!(steady().lag_excuses_since(at(65_000)), None);
    }

    #[test]
    fn a_clock_that_steps_back_is_no_lag() {
        let mut progress = steady();
        for ms in (5_250..9_000).step_by(250) {
            progress.on_message(ms, true, at(ms));
            assert_eq!(progress.lag_excuses_since(at(ms)), None);
        }
    }
}
