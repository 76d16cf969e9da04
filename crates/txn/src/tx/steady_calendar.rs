//! The steady calendar of a group in a bucket with slots: it is set from the wall clock once, and then advances with
//! the group's time. A child inherits it in a split.
//!
//! It is for ttls that a language keeps in its own records. Unlike those in heads, they are not translated when a
//! backup is restored into groups with other times. Steady dates stay close to the wall clock, so they keep their
//! order. And the wall-clock times that release 0.3.0 has stored there are valid steady dates too.

use crate::model::slots::slot_of;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

/// A reading of one group's steady calendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SteadyDate {
    /// Like the group's time, it follows no step of a clock.
    pub now_ms: u64,
    /// Tells this calendar from those of unrelated groups.
    pub calendar: u64,
}

impl Tx {
    /// The steady date in the group of this key; `None` in a bucket without slots, or until
    /// [`Tx::start_steady_calendar`].
    pub fn steady_date(&self, key: &[u8]) -> Option<SteadyDate> {
        let state = self.state();
        let (time_ms, shift_ms) = match state.scope.held_locks() {
            Some(locks) => {
                let grant = locks.grant_of(slot_of(key))?;
                (grant.time_ms, grant.appendix.calendar_shift_ms?)
            }
            None => (state.context.time_ms, state.root.calendar_shift_ms?),
        };
        let is_unshifted = active(Mutant::CalendarStartsAtSplit) && !state.root.is_split;
        Some(SteadyDate {
            now_ms: time_ms.wrapping_add(if is_unshifted { 0 } else { shift_ms }),
            calendar: shift_ms,
        })
    }

    /// Call this before the job stores a ttl. The groups of a transaction start their calendars when they apply a name
    /// in [`TIMED_KEYS`](crate::names::TIMED_KEYS).
    pub fn start_steady_calendar(&self) {
        self.state().start_steady_calendar();
    }
}
