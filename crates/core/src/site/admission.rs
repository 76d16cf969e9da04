//! Admission control: a bounded number of client requests run at a time, and the rest wait, each bucket in its own
//! lane. The queue is bounded by time, since one bounded only by length answers everybody late. The oldest request of
//! the longest lane is shed first, and its client is told when to retry.
//!
//! ```text
//! request ──slot──▶ running ──answered──▶ the next one that waits
//!    └──no slot──▶ waiting ──waited longer than the limit, or too many──▶ busy
//! ```

use crate::base::fair_queue::FairQueue;
use crate::base::id::BucketId;
use crate::base::limits::{
    OPERATIONS_MAX, RUNNING_MAX_DEFAULT, STANDING_QUEUE_MS, WAITING_MAX, WAITING_MS_MAX_DEFAULT, WAITING_MS_STANDING,
};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// The node counts as under pressure for this long after a request had to wait, so that background work does not flap.
const PRESSED_MS: u64 = 1_000;
/// Clients' deadlines are rounded up to multiples of this, in microseconds.
const SLOT_US: u64 = 16_000;
/// Bounds on the retry delay that a shed client is told.
const RETRY_AFTER_MS_MIN: u64 = 100;
const RETRY_AFTER_MS_MAX: u64 = 5_000;
/// The limit on running commands that other nodes have forwarded is `running_max` times this. Further ones are refused:
/// they never wait here, or two nodes could wait for each other.
const FORWARDED_PER_RUNNING: usize = 2;
/// While some buckets wait, the others get one further slot for so many. The running requests may all be slow.
const RUNNING_PER_SLOT_BESIDE: usize = 4;

/// The bounds, each named in docs/operations/overload.md.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AdmissionLimits {
    /// Most client requests that run at a time.
    pub running_max: usize,
    /// The longest that one may wait to begin, in milliseconds.
    pub waiting_ms_max: u64,
}

impl Default for AdmissionLimits {
    fn default() -> Self {
        Self {
            running_max: RUNNING_MAX_DEFAULT,
            waiting_ms_max: WAITING_MS_MAX_DEFAULT,
        }
    }
}

/// Why a request was shed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShedReason {
    /// It had waited longer than the limit.
    Waited,
    /// Too many waited, and it was the oldest of the bucket with the most.
    Queue,
    /// Another node's command came while too many of these ran.
    Forwarded,
}

impl ShedReason {
    pub const ALL: [Self; 3] = [Self::Waited, Self::Queue, Self::Forwarded];

    /// Its name in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Waited => "waited",
            Self::Queue => "queue",
            Self::Forwarded => "forwarded",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AdmissionStats {
    /// Requests that had to wait before they began.
    pub waited: u64,
    /// The time that they waited, in microseconds.
    pub waited_us: u64,
    /// Requests shed, by reason.
    pub shed: [u64; ShedReason::ALL.len()],
}

/// A snapshot of admission control, for operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AdmissionView {
    /// The bounds in force.
    pub limits: AdmissionLimits,
    /// Requests of this node's clients that run.
    pub running: usize,
    /// Commands of other nodes that run.
    pub forwarded: usize,
    /// Requests that wait to begin.
    pub waiting: usize,
    /// How long the first of them has waited, in milliseconds.
    pub oldest_ms: u64,
    /// Clients have to wait: background work yields.
    pub is_pressed: bool,
    pub stats: AdmissionStats,
}

#[derive(Debug)]
struct Entry<R> {
    since: Time,
    /// Its client waits no longer than this.
    deadline: Time,
    request: R,
}

/// The running count and the queue. `R` is a waiting request.
#[derive(Debug)]
pub struct Admission<R> {
    limits: AdmissionLimits,
    running: usize,
    forwarded: usize,
    waiting: FairQueue<BucketId, Entry<R>>,
    /// The earliest deadline of a waiting request that comes before the queue's own time limit.
    hurried_at: Time,
    /// Since when the queue has not been empty.
    standing_since: Option<Time>,
    pressed_until: Time,
    stats: AdmissionStats,
}

impl<R> Default for Admission<R> {
    fn default() -> Self {
        Self {
            limits: AdmissionLimits::default(),
            running: 0,
            forwarded: 0,
            waiting: FairQueue::default(),
            hurried_at: Time::NEVER,
            standing_since: None,
            pressed_until: Time(0),
            stats: AdmissionStats::default(),
        }
    }
}

impl<R> Admission<R> {
    /// Changes the bounds. Running requests are not affected.
    pub(crate) fn set_limits(&mut self, limits: AdmissionLimits) {
        self.limits = AdmissionLimits {
            running_max: limits.running_max.clamp(1, OPERATIONS_MAX),
            ..limits
        };
    }

    /// True if a request that comes now may begin at once, which it then must.
    pub fn enter(&mut self) -> bool {
        let is_admitted = self.waiting.is_empty() && self.running < self.limits.running_max;
        self.running += usize::from(is_admitted);
        is_admitted
    }

    /// As [`Self::enter`], for a request that has found no slot: it passes the queue of other buckets.
    pub(crate) fn enter_beside(&mut self, bucket: BucketId) -> bool {
        let running_max = self.limits.running_max + self.limits.running_max / RUNNING_PER_SLOT_BESIDE;
        let is_light = !self.waiting.is_empty() && !self.waiting.has(&bucket) && !active(Mutant::NoSlotsBeside);
        let is_admitted = is_light && self.running < running_max;
        self.running += usize::from(is_admitted);
        is_admitted
    }

    /// Queues a request that belongs to no bucket. If the queue is full, returns one to be shed.
    pub fn wait(&mut self, request: R, deadline: Time, now: Time) -> Option<R> {
        self.wait_in(BucketId(0), request, deadline, now)
    }

    /// As [`Self::wait`], in a bucket's lane.
    pub(crate) fn wait_in(&mut self, bucket: BucketId, request: R, deadline: Time, now: Time) -> Option<R> {
        self.standing_since.get_or_insert(now);
        self.pressed_until = now.plus_ms(PRESSED_MS);
        if deadline < now.plus_ms(self.limits.waiting_ms_max) {
            self.hurried_at = self.hurried_at.min(slot_of(deadline));
        }
        self.waiting.push(
            bucket,
            Entry {
                since: now,
                deadline,
                request,
            },
        );
        if self.waiting.len() <= WAITING_MAX {
            return None;
        }
        self.count_shed(ShedReason::Queue);
        self.waiting.shed().map(|entry| entry.request)
    }

    /// A request of this node's clients was answered.
    pub fn leave(&mut self) {
        debug_assert!(self.running > 0, "every answer is to a request that began");
        self.running = self.running.saturating_sub(1);
    }

    pub(crate) fn running(&self) -> usize {
        self.running
    }

    /// The next waiting request, if it may begin.
    pub fn next(&mut self, now: Time) -> Option<R> {
        if self.running >= self.limits.running_max {
            return None;
        }
        let Entry { since, request, .. } = self.waiting.pop()?;
        self.running += 1;
        self.stats.waited += 1;
        self.stats.waited_us += now.0.saturating_sub(since.0);
        self.pressed_until = now.plus_ms(PRESSED_MS);
        self.record_empty();
        Some(request)
    }

    /// Removes and returns the requests that have waited too long.
    pub fn shed(&mut self, now: Time) -> Vec<R> {
        let mut late = Vec::new();
        let late_at = self.late_at();
        while let Some(entry) = self.waiting.pop_if(|entry| now >= late_at(entry)) {
            late.push(entry.request);
        }
        if now >= self.hurried_at {
            let over = self.waiting.extract(|entry| slot_of(entry.deadline) <= now);
            late.extend(over.into_iter().map(|entry| entry.request));
            let is_hurried = |entry: &&Entry<R>| entry.deadline < entry.since.plus_ms(self.limits.waiting_ms_max);
            let hurried = self.waiting.iter().filter(is_hurried);
            self.hurried_at = hurried
                .map(|entry| slot_of(entry.deadline))
                .fold(Time::NEVER, Time::min);
        }
        self.stats.shed[ShedReason::Waited as usize] += late.len() as u64;
        self.record_empty();
        late
    }

    fn record_empty(&mut self) {
        if self.waiting.is_empty() {
            self.standing_since = None;
            self.hurried_at = Time::NEVER;
        }
    }

    /// When the next request will have waited too long.
    #[must_use]
    pub fn due(&self) -> Time {
        self.waiting
            .firsts()
            .map(self.late_at())
            .fold(self.hurried_at, Time::min)
    }

    /// When a request has waited too long. A *standing* queue, one that has not been empty for a while, means overload
    /// rather than a burst. Waiting in it helps nobody, so its limit is shorter.
    fn late_at(&self) -> impl Fn(&Entry<R>) -> Time + use<R> {
        let standing_since = self.standing_since;
        let ms_max = self.limits.waiting_ms_max;
        move |entry| {
            let is_standing = standing_since.is_some_and(|since| since.ms_until(entry.since) >= STANDING_QUEUE_MS);
            entry.since.plus_ms(if is_standing {
                ms_max.min(WAITING_MS_STANDING)
            } else {
                ms_max
            })
        }
    }

    /// True if a command of another node may begin here; it must then be followed by [`Self::leave_forwarded`].
    pub(crate) fn enter_forwarded(&mut self, has_memory: bool) -> bool {
        let is_admitted = has_memory && self.forwarded < self.limits.running_max.saturating_mul(FORWARDED_PER_RUNNING);
        if is_admitted {
            self.forwarded += 1;
        } else {
            self.count_shed(ShedReason::Forwarded);
        }
        is_admitted
    }

    /// A command of another node was answered.
    pub(crate) fn leave_forwarded(&mut self) {
        debug_assert!(self.forwarded > 0, "every answer is to a command that began");
        self.forwarded = self.forwarded.saturating_sub(1);
    }

    /// Clients have to wait, or had to a moment ago: work that nobody waits for yields.
    #[must_use]
    pub fn is_pressed(&self, now: Time) -> bool {
        !self.waiting.is_empty() || now < self.pressed_until
    }

    /// The retry delay for a request shed now. It grows with how long the queue has been standing.
    #[must_use]
    pub fn retry_after_ms(&self, now: Time) -> u32 {
        let standing_ms = self.standing_since.map_or(0, |since| since.ms_until(now));
        (standing_ms / 4).clamp(RETRY_AFTER_MS_MIN, RETRY_AFTER_MS_MAX) as u32
    }

    #[must_use]
    pub fn view(&self, now: Time) -> AdmissionView {
        AdmissionView {
            limits: self.limits,
            running: self.running,
            forwarded: self.forwarded,
            waiting: self.waiting.len(),
            oldest_ms: self
                .waiting
                .firsts()
                .map(|entry| entry.since.ms_until(now))
                .fold(0, u64::max),
            is_pressed: self.is_pressed(now),
            stats: self.stats,
        }
    }

    fn count_shed(&mut self, reason: ShedReason) {
        self.stats.shed[reason as usize] += 1;
    }
}

/// Rounds a client's deadline to a coarse step, since each check scans the whole queue.
fn slot_of(deadline: Time) -> Time {
    Time(deadline.0.div_ceil(SLOT_US).saturating_mul(SLOT_US))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUND: AdmissionLimits = AdmissionLimits {
        running_max: 2,
        waiting_ms_max: 500,
    };

    fn admission() -> Admission<u32> {
        let mut admission = Admission::default();
        admission.set_limits(BOUND);
        admission
    }

    fn at(ms: u64) -> Time {
        Time(0).plus_ms(ms)
    }

    #[test]
    fn the_longest_waiting_request_begins_first_when_a_slot_is_free() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter() && !admission.enter());
        assert_eq!(admission.wait(1, Time::NEVER, at(0)), None);
        assert_eq!(admission.wait(2, Time::NEVER, at(1)), None);
        assert_eq!(admission.next(at(2)), None, "both places are taken");
        admission.leave();
        assert!(!admission.enter(), "a new one does not pass those that wait");
        assert_eq!(admission.next(at(2)), Some(1));
        assert_eq!(admission.next(at(2)), None);
        admission.leave();
        assert_eq!(admission.next(at(3)), Some(2));
        assert_eq!(admission.view(at(3)).stats.waited_us, 4_000);
    }

    #[test]
    fn the_oldest_is_turned_away_once_it_has_waited_too_long_and_no_sooner() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter());
        assert_eq!(admission.wait(1, Time::NEVER, at(0)), None);
        assert_eq!(admission.wait(2, Time::NEVER, at(100)), None);
        assert_eq!(admission.due(), at(500));
        assert_eq!(admission.shed(at(499)), []);
        assert_eq!(admission.shed(at(500)), [1]);
        assert_eq!(admission.shed(at(500)), [], "the second has 100 ms more");
        assert_eq!(admission.shed(at(600)), [2]);
        assert_eq!(admission.due(), Time::NEVER);
        assert_eq!(admission.view(at(600)).stats.shed[ShedReason::Waited as usize], 2);
    }

    #[test]
    fn a_queue_that_never_empties_gets_a_shorter_limit_and_a_burst_the_long_one() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter());
        let mut came_ms = 0;
        // Somebody always waits, and each is turned away in time.
        while came_ms < STANDING_QUEUE_MS {
            assert_eq!(admission.wait(0, Time::NEVER, at(came_ms)), None);
            came_ms += 400;
            admission.shed(at(came_ms));
            assert_eq!(admission.view(at(came_ms)).waiting, 1);
        }
        assert_eq!(admission.wait(7, Time::NEVER, at(came_ms)), None);
        // The one before came while this was a burst still.
        assert_eq!(admission.shed(at(came_ms + 100)), [0, 7]);
        assert_eq!(admission.wait(8, Time::NEVER, at(came_ms + 600)), None);
        assert_eq!(admission.due(), at(came_ms + 1_100), "a burst after an empty queue");
    }

    #[test]
    fn nobody_waits_longer_than_its_own_client_does() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter());
        assert_eq!(admission.wait(1, at(5_000), at(0)), None);
        assert_eq!(admission.wait(2, at(160), at(0)), None);
        assert_eq!(admission.wait(3, at(320), at(0)), None);
        assert_eq!(admission.due(), at(160));
        assert_eq!(admission.shed(at(159)), []);
        assert_eq!(admission.shed(at(160)), [2]);
        assert_eq!(admission.due(), at(320));
        assert_eq!(admission.shed(at(500)), [1, 3]);
    }

    #[test]
    fn too_many_that_wait_cost_the_oldest_its_place() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter());
        for request in 0..WAITING_MAX as u32 {
            assert_eq!(admission.wait(request, Time::NEVER, at(0)), None);
        }
        assert_eq!(admission.wait(u32::MAX, Time::NEVER, at(0)), Some(0));
        assert_eq!(admission.view(at(0)).waiting, WAITING_MAX);
    }

    #[test]
    fn a_command_of_another_node_never_waits() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter() && !admission.enter());
        let most = BOUND.running_max * FORWARDED_PER_RUNNING;
        for _ in 0..most {
            assert!(admission.enter_forwarded(true));
        }
        assert!(!admission.enter_forwarded(true), "it is refused, and tried elsewhere");
        admission.leave_forwarded();
        assert!(admission.enter_forwarded(true));
    }

    #[test]
    fn a_node_is_pressed_while_clients_wait_and_a_moment_longer() {
        let mut admission = admission();
        assert!(admission.enter() && admission.enter());
        assert!(!admission.is_pressed(at(0)), "busy, but nobody waits");
        assert_eq!(admission.wait(1, Time::NEVER, at(0)), None);
        admission.leave();
        assert_eq!(admission.next(at(10)), Some(1));
        assert!(admission.is_pressed(at(500)));
        assert!(!admission.is_pressed(at(10 + PRESSED_MS)));
    }
}
