//! Bounds the bytes of writes that each available bucket has under way. The queues to peers and to the disk serve
//! all buckets in order, so whatever one bucket puts into them delays the others. A bucket whose *window* is full holds
//! its further requests here, in their order.
//!
//! A write leaves the window when it is answered, or after [`COUNTS_MS`]: by then it waits for a far or a slow replica,
//! which must not stop the bucket.

use std::collections::{BTreeMap, VecDeque};

use crate::base::id::{BucketId, RequestId};
use crate::base::limits::WAITING_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// A window that is not yet full takes one more write of any size.
const WINDOW_BYTES: usize = 2 << 20;
/// A shorter write counts as this long, but only while more than [`UNCOUNTED_MAX`] requests run. Counting takes time.
pub(crate) const LONG_WRITE_BYTES: usize = 1 << 10;
pub(crate) const UNCOUNTED_MAX: usize = 1_024;
const COUNTS_MS: u64 = 50;
/// How often old writes and late requests are looked for.
const CHECK_MS: u64 = 10;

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
    check_at: Time,
}

impl<R> Default for WriteWindows<R> {
    fn default() -> Self {
        Self {
            windows: BTreeMap::new(),
            check_at: Time(0),
        }
    }
}

impl<R> Window<R> {
    fn has_room_for(&self, entry: &Entry<R>) -> bool {
        entry.bytes < LONG_WRITE_BYTES || self.bytes < WINDOW_BYTES || active(Mutant::WriteWindowUnbounded)
    }

    fn begin(&mut self, entry: Entry<R>, now: Time) -> R {
        if entry.bytes >= LONG_WRITE_BYTES {
            self.bytes += entry.bytes;
            self.running.insert(entry.id, (entry.bytes, now.plus_ms(COUNTS_MS)));
        }
        entry.request
    }
}

impl<R> WriteWindows<R> {
    /// True if no bucket has a window. Only a long write then needs to [enter](Self::enter).
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.windows.is_empty()
    }

    pub(crate) fn enter(&mut self, bucket: BucketId, entry: Entry<R>, now: Time) -> Entered<R> {
        if entry.bytes < LONG_WRITE_BYTES && !self.windows.contains_key(&bucket) {
            return Entered::Begins(entry.request);
        }
        let window = self.windows.entry(bucket).or_insert_with(|| Window {
            running: BTreeMap::new(),
            bytes: 0,
            held: VecDeque::new(),
        });
        let is_first = window.held.is_empty() || active(Mutant::HeldWriteOvertaken);
        if is_first && window.has_room_for(&entry) {
            Entered::Begins(window.begin(entry, now))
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
        let is_ready = |window: &&mut Window<R>| window.held.front().is_some_and(|first| window.has_room_for(first));
        let window = self.windows.values_mut().find(is_ready)?;
        let entry = window.held.pop_front()?;
        Some(window.begin(entry, now))
    }

    /// Stops counting old writes. Returns the held requests whose clients wait no longer.
    pub(crate) fn advance(&mut self, now: Time) -> Vec<R> {
        let mut late = Vec::new();
        if self.is_idle() || now < self.check_at {
            return late;
        }
        self.check_at = now.plus_ms(CHECK_MS);
        for window in self.windows.values_mut() {
            (window.running).retain(|_, (_, until)| now < *until || active(Mutant::SlowWriteKeepsWindow));
            window.bytes = window.running.values().map(|(bytes, _)| bytes).sum();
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

    #[inline]
    pub(crate) fn due(&self) -> Time {
        if self.is_idle() { Time::NEVER } else { self.check_at }
    }

    /// True if so many requests are held that work which nobody waits for should yield.
    pub(crate) fn is_pressed(&self) -> bool {
        self.held() > WINDOW_BYTES / LONG_WRITE_BYTES
    }

    pub(crate) fn held(&self) -> usize {
        self.windows.values().map(|window| window.held.len()).sum()
    }
}
