//! Clocks. Time reaches the core as `Now`, and a timer is a deadline that is compared with it. `Time` is monotonic and
//! private to one boot of one node; `Wall` is the wall clock; `Hlc`, a hybrid logical clock, orders writes across
//! nodes.

use crate::base::limits::{CLOCK_AHEAD_MS_MAX, CLOCK_SKEW_MS_MAX};
use crate::base::mutants::{Mutant, active};

/// A starting node forgets its last hybrid clock reading if that is more than this many milliseconds ahead of the wall
/// clock. Two days cover every wrong time zone, and a restart of all nodes still ends the lead of clocks that were
/// wrong by years.
const RESUMED_AHEAD_MS_MAX: u64 = 48 * 3_600_000;
/// What a hybrid clock gains in a microsecond while it is ahead: about half speed, so the wall clock catches up.
const AHEAD_STEPS_PER_US: u64 = 32;
/// A new high-water mark (see [`HlcClock`]) is this far ahead of the clock, in milliseconds. So a busy node stores at
/// most a hundred in a second, and a restart takes longer than the lead that it gives to the clock.
const MARK_LEAD_MS: u64 = 10;

/// Monotonic microseconds since an origin that only this boot knows. Never sent to another node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Time(pub u64);

impl Time {
    /// Later than every deadline.
    pub const NEVER: Self = Self(u64::MAX);

    /// This time plus `ms` milliseconds.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms.saturating_mul(1_000)))
    }

    /// The next later time that is a multiple of `ms` milliseconds. Timers that use it fire together.
    #[must_use]
    pub(crate) fn next_multiple_of_ms(self, ms: u64) -> Self {
        Self((self.0 / (ms * 1_000) + 1) * ms * 1_000)
    }

    /// Whole milliseconds from `self` until `later`; 0 if it has passed.
    #[must_use]
    pub fn ms_until(self, later: Self) -> u64 {
        later.0.saturating_sub(self.0) / 1_000
    }
}

/// Milliseconds since the Unix epoch, as this node's clock says.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Wall(pub u64);

/// Both clocks, read together by the server or the simulator before it hands inputs to the core.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// For deadlines.
    pub time: Time,
    /// For expiry and timestamps.
    pub wall: Wall,
}

/// A hybrid logical clock reading: 48 bits of milliseconds since the Unix epoch, 16 bits of counter (Kulkarni et al.,
/// "Logical Physical Clocks").
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Hlc(pub u64);

impl Hlc {
    /// Before every write.
    pub const ZERO: Self = Self(0);
    /// No healthy clock gets here: it is the year 6429. Stamping above any lower reading never overflows.
    pub(crate) const IMPOSSIBLE: Self = Self(1 << 63);

    /// The first reading of a millisecond.
    #[must_use]
    pub const fn at(wall: Wall) -> Self {
        Self(wall.0 << 16)
    }

    /// The wall-clock part.
    #[must_use]
    pub fn wall(self) -> Wall {
        Wall(self.0 >> 16)
    }

    /// The next reading.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// This reading if a clock can have made it; otherwise a lower one, which leaves room for writes above it.
    #[must_use]
    pub fn possible(self) -> Self {
        if self < Self::IMPOSSIBLE {
            self
        } else {
            Self(Self::IMPOSSIBLE.0 / 2)
        }
    }

    /// True if a clock may follow this reading: it is at most a minute ahead of the wall clock.
    fn is_near(self, wall: Wall) -> bool {
        self.wall().0 <= wall.0.saturating_add(CLOCK_AHEAD_MS_MAX)
    }
}

/// This node's hybrid logical clock. No single input moves it more than a minute ahead of the wall clock, whether from
/// another node, from a client or from its own disk. Otherwise one broken clock, or one forged number, would infect the
/// whole cluster for ever.
///
/// When the wall clocks step back together, the hybrid clocks of a majority are ahead. All nodes then follow those, or
/// a later write could get a lower timestamp than an earlier one.
///
/// To outlive a crash, the clock has a high-water *mark* on disk. A mark that is far ahead is one reading among those
/// of the members, and is followed only if a majority is near it.
#[derive(Clone, Debug, Default)]
pub struct HlcClock {
    last: Hlc,
    /// The reading before this boot, if it was too far ahead to be taken. It counts towards a majority.
    stopped_at: Hlc,
    /// A reading of a majority that was too far ahead of the wall clock. Readings near it are followed too.
    agreed: Hlc,
    /// A majority is further ahead of the wall clock than healthy clocks differ.
    is_ahead: bool,
    /// The mark that the store was last given.
    mark: Hlc,
}

impl HlcClock {
    /// The clock of a node that starts. Its disk holds `mark` and, after a clean stop, the exact reading `stopped`.
    #[must_use]
    pub fn resume(stopped: Option<Hlc>, mark: Hlc, wall: Wall) -> Self {
        let mut clock = Self::default();
        let last = stopped.unwrap_or(mark);
        clock.observe(wall, last);
        if last.wall().0 <= wall.0.saturating_add(RESUMED_AHEAD_MS_MAX) && !active(Mutant::StoppedClockForgotten) {
            clock.stopped_at = last;
        }
        // A mark above the resumed clock must be replaced: from the far future, it would be of no use to the next boot.
        if mark <= clock.reported() {
            clock.mark = mark;
        }
        clock
    }

    /// A new mark to store, if the clock is more than `lag_ms` milliseconds past the last one.
    pub(crate) fn renew_high_water_mark(&mut self, lag_ms: u64) -> Option<Hlc> {
        let plus_ms = |reading: Hlc, ms| Hlc(reading.0.saturating_add(Hlc::at(Wall(ms)).0));
        if self.reported() <= plus_ms(self.mark, lag_ms) {
            return None;
        }
        self.mark = plus_ms(self.reported(), MARK_LEAD_MS);
        Some(self.mark)
    }

    /// The highest reading given out or observed.
    #[must_use]
    pub fn last(&self) -> Hlc {
        self.last
    }

    /// The reading that other nodes are told.
    #[must_use]
    pub(crate) fn reported(&self) -> Hlc {
        self.last.max(self.stopped_at)
    }

    /// A reading above the wall clock, every earlier reading and `floor`. A floor that is far ahead concerns only one
    /// record, so the reading above it is returned without advancing the clock.
    pub fn stamp(&mut self, wall: Wall, floor: Hlc) -> Hlc {
        let own = Hlc::at(wall).max(self.last.next());
        let reading = own.max(floor.possible().next());
        if reading == own || reading.is_near(wall) || active(Mutant::ClockFollowsClients) {
            self.last = reading;
        }
        reading
    }

    /// Merges a reading from elsewhere.
    pub(crate) fn observe(&mut self, wall: Wall, seen: Hlc) {
        if self.may_follow(wall, seen) {
            self.last = self.last.max(seen);
        }
    }

    fn may_follow(&self, wall: Wall, seen: Hlc) -> bool {
        seen.is_near(wall.max(self.agreed.wall()))
    }

    /// Merges a reading that a majority of the members has reached, however far ahead it is.
    pub(crate) fn follow_majority(&mut self, wall: Wall, reached: Hlc) {
        if reached >= Hlc::IMPOSSIBLE {
            return;
        }
        self.is_ahead = reached.wall().0 > wall.0.saturating_add(CLOCK_SKEW_MS_MAX);
        if !active(Mutant::MajorityClockIgnored) {
            if !self.may_follow(wall, reached) {
                self.agreed = reached;
            } else if self.is_ahead {
                // After a crash the highest mark may be a little above the majority's, and just out of reach. The bound
                // is fixed at the start, so a broken peer can't lead the clocks on minute by minute.
                self.agreed = self.agreed.max(reached.min(self.stopped_at));
            }
        }
        self.observe(wall, reached);
        self.observe(wall, self.stopped_at);
    }

    /// Advances a clock that is ahead of the wall clock by the time that has passed. It must keep moving, to order the
    /// writes of nodes that don't hear each other.
    #[inline]
    pub(crate) fn pass_us(&mut self, us: u64) {
        if self.is_ahead && !active(Mutant::ClockAheadStandsStill) {
            let steps = us.saturating_mul(AHEAD_STEPS_PER_US);
            self.last.0 = self.last.0.saturating_add(steps);
            self.agreed.0 = self.agreed.0.saturating_add(steps);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stamped_reading_is_above_the_wall_the_last_one_and_the_floor() {
        let mut clock = HlcClock::default();
        let first = clock.stamp(Wall(5), Hlc::ZERO);
        assert_eq!(first, Hlc::at(Wall(5)));
        assert!(clock.stamp(Wall(5), Hlc::ZERO) > first);
        let floor = Hlc::at(Wall(900));
        assert!(clock.stamp(Wall(5), floor) > floor);
        assert!(clock.stamp(Wall(6), Hlc::ZERO) > floor, "the clock never goes back");
    }

    #[test]
    fn a_reading_from_a_far_future_does_not_move_the_clock() {
        let mut clock = HlcClock::default();
        clock.observe(Wall(1_000), Hlc::at(Wall(100_000)));
        assert_eq!(clock.last(), Hlc::ZERO);
        clock.observe(Wall(1_000), Hlc::at(Wall(61_000)));
        assert_eq!(clock.last(), Hlc::at(Wall(61_000)));
    }

    /// If a client's context could move the clock to the end of time, no later write would be ordered above another.
    #[test]
    fn what_is_stamped_above_a_far_future_is_above_it_and_leaves_the_clock_alone() {
        let mut clock = HlcClock::default();
        let now = clock.stamp(Wall(1_000), Hlc::ZERO);
        let far = Hlc::at(Wall(1_000_000_000));
        assert!(clock.stamp(Wall(1_000), far) > far);
        assert_eq!(clock.last(), now);
        let first = clock.stamp(Wall(1_000), Hlc(u64::MAX));
        assert!(first < Hlc::IMPOSSIBLE && clock.stamp(Wall(1_000), first) > first);
        assert_eq!(clock.stamp(Wall(1_000), Hlc::ZERO), now.next());
    }

    #[test]
    fn a_clock_follows_a_majority_that_is_ahead_until_the_wall_clock_has_caught_up() {
        let mut clock = HlcClock::default();
        let ahead = Hlc::at(Wall(3_600_000));
        clock.follow_majority(Wall(0), ahead);
        clock.observe(Wall(0), ahead.next());
        clock.observe(Wall(0), Hlc::at(Wall(3_700_000)));
        assert_eq!(clock.last(), ahead.next(), "no single peer moves it much further");
        for second in 1..=7_200 {
            clock.pass_us(1_000_000);
            clock.follow_majority(Wall(second * 1_000), clock.last());
        }
        assert_eq!(clock.stamp(Wall(7_200_000), Hlc::ZERO), Hlc::at(Wall(7_200_000)));
    }

    #[test]
    fn a_clock_that_was_stopped_in_the_far_future_starts_at_the_wall() {
        let resume = |stopped| HlcClock::resume(Some(stopped), Hlc::ZERO, Wall(1_000));
        assert_eq!(resume(Hlc(u64::MAX)).last(), Hlc::ZERO);
        let near = Hlc::at(Wall(2_000));
        assert_eq!(resume(near).last(), near);
    }

    #[test]
    fn a_mark_is_renewed_only_when_the_clock_has_passed_it() {
        let mut clock = HlcClock::default();
        assert_eq!(clock.renew_high_water_mark(0), None, "an idle clock");
        let stamped = clock.stamp(Wall(1_000), Hlc::ZERO);
        assert!(clock.renew_high_water_mark(0) > Some(stamped));
        clock.stamp(Wall(1_000 + MARK_LEAD_MS), Hlc::ZERO);
        assert_eq!(clock.renew_high_water_mark(0), None);
        let stamped = clock.stamp(Wall(2_000), Hlc::ZERO);
        assert_eq!(clock.renew_high_water_mark(1_000), None);
        assert!(clock.renew_high_water_mark(0) > Some(stamped));
    }

    #[test]
    fn a_mark_that_is_far_ahead_is_followed_only_near_a_majority() {
        let wall = Wall(1_000);
        let mark = Hlc::at(Wall(69_000));
        let mut clock = HlcClock::resume(None, mark, wall);
        clock.follow_majority(wall, Hlc::at(wall));
        assert_eq!(clock.last(), Hlc::at(wall));
        clock.follow_majority(wall, Hlc::at(Wall(60_000)));
        assert!(clock.stamp(wall, Hlc::ZERO) > mark);
    }

    #[test]
    fn a_mark_from_the_far_future_is_forgotten_and_replaced() {
        let mut clock = HlcClock::resume(None, Hlc::at(Wall(2 * RESUMED_AHEAD_MS_MAX)), Wall(1_000));
        assert_eq!(clock.stamp(Wall(1_000), Hlc::ZERO), Hlc::at(Wall(1_000)));
        assert_eq!(
            clock.renew_high_water_mark(0),
            Some(Hlc::at(Wall(1_000 + MARK_LEAD_MS)))
        );
    }
}
