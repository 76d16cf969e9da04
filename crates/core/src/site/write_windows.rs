//! Bounds the bytes of writes that each available bucket has under way. The queues to peers and to the disk serve
//! all buckets in order, so whatever one bucket puts into them delays the others. A bucket whose *window* is full holds
//! its further requests here, in their order.
//!
//! A write leaves the window when it is answered, or after a while: by then it waits for a far or a slow replica, which
//! must not stop the bucket. That while is longer on a busy node, where it may be the flood itself that delays a write.
//! Windows are narrower while the node serves several buckets.

use std::collections::{BTreeMap, VecDeque};

use crate::base::id::{BucketId, RequestId};
use crate::base::limits::WAITING_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// A shorter write counts as this long. To save the time of counting, it does so only while so many requests run that
/// they would fill half a window.
pub(crate) const LONG_WRITE_BYTES: usize = 1 << 10;
/// Windows are narrow for so long after the last request for another bucket, in milliseconds.
const SHARED_MS: u64 = 5_000;
/// How often a write waits for a node's thread on its way.
const WAITS_PER_WRITE: u64 = 4;
/// Longer delays count as this one, in microseconds: another bucket may cause them, and must not stop this one.
const DELAY_US_MAX: u64 = 5_000;
/// Each delay of the node's thread has a weight of one in this many in their average.
const DELAY_WEIGHT: u64 = 8;
/// How often late requests are looked for.
const CHECK_MS: u64 = 10;

/// The size of windows.
#[derive(Clone, Copy, Debug)]
struct Width {
    /// A window that is not yet full takes one more write of any size.
    bytes: usize,
    /// A write counts for at most so long on an idle node.
    counts_ms: u64,
}

/// On an idle node, both widths let the same rate through to replicas that don't answer in time.
const WIDE: Width = Width {
    bytes: 2 << 20,
    counts_ms: 50,
};
/// A request of another bucket finds about two milliseconds of work in each queue.
const NARROW: Width = Width {
    bytes: 256 << 10,
    counts_ms: 6,
};

/// A request that asks for room in its bucket's window.
#[derive(Debug)]
pub(crate) struct Entry<R> {
    pub id: RequestId,
    /// The bytes that it writes.
    pub bytes: usize,
    pub deadline: Time,
    pub request: R,
}

pub(crate) enum Entered<R> {
    Begins(R),
    Held,
    /// Too many are held.
    Refused(R),
}

#[derive(Debug)]
struct Window<R> {
    /// The bytes of each long write, and when it stops counting.
    running: BTreeMap<RequestId, (usize, Time)>,
    bytes: usize,
    held: VecDeque<Entry<R>>,
}

#[derive(Debug)]
pub(crate) struct WriteWindows<R> {
    windows: BTreeMap<BucketId, Window<R>>,
    /// When the next write stops counting, or earlier.
    expire_at: Time,
    check_at: Time,
    /// The bucket of the last request, and when that came.
    last_used: Option<(BucketId, Time)>,
    shared_until: Time,
    /// How long inputs have lately waited for the node's thread, in microseconds.
    delay_us: u64,
}

impl<R> Default for WriteWindows<R> {
    fn default() -> Self {
        Self {
            windows: BTreeMap::new(),
            expire_at: Time::NEVER,
            check_at: Time(0),
            last_used: None,
            shared_until: Time(0),
            delay_us: 0,
        }
    }
}

impl<R> Window<R> {
    fn has_room_for(&self, entry: &Entry<R>, width: Width) -> bool {
        entry.bytes < LONG_WRITE_BYTES || self.bytes < width.bytes || active(Mutant::WriteWindowUnbounded)
    }

    fn begin(&mut self, entry: Entry<R>, until: Time) -> R {
        if entry.bytes >= LONG_WRITE_BYTES {
            self.bytes += entry.bytes;
            self.running.insert(entry.id, (entry.bytes, until));
        }
        entry.request
    }
}

impl<R> WriteWindows<R> {
    /// Notes a request of a client, of this node or of another.
    #[inline]
    pub(crate) fn on_use(&mut self, bucket: BucketId, now: Time) {
        if let Some((last, at)) = self.last_used.replace((bucket, now))
            && last != bucket
            && !active(Mutant::SharedWindowStaysWide)
        {
            self.shared_until = at.plus_ms(SHARED_MS);
        }
    }

    pub(crate) fn note_delay(&mut self, delay_us: u64) {
        let delay_us = delay_us.min(DELAY_US_MAX);
        self.delay_us = (self.delay_us * (DELAY_WEIGHT - 1) + delay_us) / DELAY_WEIGHT;
    }

    #[inline]
    fn width(&self, now: Time) -> Width {
        if now >= self.shared_until {
            return WIDE;
        }
        let counts_ms = NARROW.counts_ms + WAITS_PER_WRITE * self.delay_us / 1_000;
        Width { counts_ms, ..NARROW }
    }

    /// True if short writes count while so many requests run.
    #[inline]
    pub(crate) fn counts_short_writes(&self, running: usize, now: Time) -> bool {
        running > self.width(now).bytes / LONG_WRITE_BYTES / 2
    }

    /// True if no bucket has a window. Only a long write then needs to [enter](Self::enter).
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.windows.is_empty()
    }

    pub(crate) fn enter(&mut self, bucket: BucketId, entry: Entry<R>, now: Time) -> Entered<R> {
        if entry.bytes < LONG_WRITE_BYTES && !self.windows.contains_key(&bucket) {
            return Entered::Begins(entry.request);
        }
        let width = self.width(now);
        let window = self.windows.entry(bucket).or_insert_with(|| Window {
            running: BTreeMap::new(),
            bytes: 0,
            held: VecDeque::new(),
        });
        let is_first = window.held.is_empty() || active(Mutant::HeldWriteOvertaken);
        if is_first && window.has_room_for(&entry, width) {
            let until = now.plus_ms(width.counts_ms);
            self.expire_at = self.expire_at.min(until);
            Entered::Begins(window.begin(entry, until))
        } else if window.held.len() < WAITING_MAX {
            window.held.push_back(entry);
            Entered::Held
        } else {
            Entered::Refused(entry.request)
        }
    }

    /// A request was answered.
    pub(crate) fn leave(&mut self, id: RequestId) {
        for window in self.windows.values_mut() {
            window.bytes -= window.running.remove(&id).map_or(0, |(bytes, _)| bytes);
        }
    }

    /// The next held request for which there is room.
    pub(crate) fn next(&mut self, now: Time) -> Option<R> {
        let width = self.width(now);
        let is_ready = |window: &&mut Window<R>| {
            let first = window.held.front();
            first.is_some_and(|first| window.has_room_for(first, width))
        };
        let window = self.windows.values_mut().find(is_ready)?;
        let entry = window.held.pop_front()?;
        let until = now.plus_ms(width.counts_ms);
        self.expire_at = self.expire_at.min(until);
        Some(window.begin(entry, until))
    }

    /// Stops counting old writes. Returns the held requests whose clients wait no longer.
    pub(crate) fn advance(&mut self, now: Time) -> Vec<R> {
        if now >= self.expire_at {
            self.expire(now);
        }
        let mut late = Vec::new();
        if self.is_idle() || now < self.check_at {
            return late;
        }
        self.check_at = now.plus_ms(CHECK_MS);
        for window in self.windows.values_mut() {
            for entry in std::mem::take(&mut window.held) {
                match entry.deadline <= now {
                    true => late.push(entry.request),
                    false => window.held.push_back(entry),
                }
            }
        }
        (self.windows).retain(|_, window| window.bytes > 0 || !window.held.is_empty());
        late
    }

    /// Runs at most once a millisecond, since it looks at every running write.
    fn expire(&mut self, now: Time) {
        self.expire_at = Time::NEVER;
        if active(Mutant::SlowWriteKeepsWindow) {
            return;
        }
        for window in self.windows.values_mut() {
            window.running.retain(|_, (_, until)| now < *until);
            window.bytes = window.running.values().map(|(bytes, _)| bytes).sum();
            let untils = window.running.values().map(|(_, until)| *until);
            self.expire_at = untils.fold(self.expire_at, Time::min);
        }
        self.expire_at = self.expire_at.max(now.plus_ms(1));
    }

    #[inline]
    pub(crate) fn due(&self) -> Time {
        if self.is_idle() {
            Time::NEVER
        } else {
            self.check_at.min(self.expire_at)
        }
    }

    /// True if so many requests are held that work which nobody waits for should yield.
    pub(crate) fn is_pressed(&self) -> bool {
        self.held() > WIDE.bytes / LONG_WRITE_BYTES
    }

    pub(crate) fn held(&self) -> usize {
        self.windows.values().map(|window| window.held.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a write that nobody answers leaves a narrow window, on a node whose thread is late by so much.
    fn ms_until_room(delay_us: u64) -> Option<u64> {
        let mut windows = WriteWindows::default();
        (0..100).for_each(|_| windows.note_delay(delay_us));
        windows.on_use(BucketId(2), Time(0));
        for number in 0..2 {
            windows.on_use(BucketId(1), Time(0));
            let entry = Entry {
                id: RequestId(number),
                bytes: NARROW.bytes,
                deadline: Time::NEVER,
                request: (),
            };
            windows.enter(BucketId(1), entry, Time(0));
        }
        (0..100).find(|&ms| {
            windows.advance(Time(0).plus_ms(ms));
            windows.next(Time(0).plus_ms(ms)).is_some()
        })
    }

    #[test]
    fn a_flood_that_delays_itself_does_not_open_its_window() {
        assert_eq!([0, 3_100, u64::MAX].map(ms_until_room), [Some(6), Some(18), Some(25)]);
    }
}
