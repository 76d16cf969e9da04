//! Clocks. Time reaches the core as `Now`, and a timer is a deadline that is compared with it. `Time` is monotonic and
//! private to one boot of one node; `Wall` is the wall clock; `Hlc`, a hybrid logical clock, orders writes across
//! nodes.

use crate::base::limits::CLOCK_AHEAD_MS_MAX;
use crate::base::mutants::{Mutant, active};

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

/// Both clocks, read together once a turn by the shell or the simulator.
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
    /// No sound clock gets here: it is the year 6429. Stamping above any lower reading never overflows.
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

    /// This reading if a clock can have made it, else one that leaves room for as many writes above it.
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

/// This node's hybrid logical clock. No input moves it more than a minute ahead of the wall clock, whether from other
/// nodes, from clients or from its own disk. Otherwise one broken clock, or one forged number, would infect the whole
/// cluster for ever.
#[derive(Clone, Debug, Default)]
pub struct HlcClock {
    last: Hlc,
}

impl HlcClock {
    /// The clock of a node that starts, and read `last` when it was stopped.
    #[must_use]
    pub fn resume(last: Hlc, wall: Wall) -> Self {
        let mut clock = Self::default();
        clock.observe(wall, last);
        clock
    }

    /// The highest reading given out or observed.
    #[must_use]
    pub fn last(&self) -> Hlc {
        self.last
    }

    /// A reading above the wall clock, every earlier reading and `floor`. A floor that is far ahead concerns one
    /// record: what is stamped above it leaves the clock where it was.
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
        if seen.is_near(wall) {
            self.last = self.last.max(seen);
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
    fn a_clock_that_was_stopped_in_the_far_future_starts_at_the_wall() {
        assert_eq!(HlcClock::resume(Hlc(u64::MAX), Wall(1_000)).last(), Hlc::ZERO);
        let near = Hlc::at(Wall(2_000));
        assert_eq!(HlcClock::resume(near, Wall(1_000)).last(), near);
    }
}
