//! Garbage-triggered compaction: decides when *garbage* (tombstones and overwritten records) is merged away. Ordinary
//! flushes and merges are triggered by the volume written. A delete writes next to nothing, so without this its space
//! would not come back, and scans would skip over it for ever. Records and the node's metadata each have a tree.
//!
//! ```text
//! check ──garbage is worth a merge, and has stopped growing──▶ flush the log ──▶ merge ranges ──▶ merge all ──▶ pause
//! ```

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::base::priority::TimedWork;
use crate::maintenance::health::space_for_merges;
use crate::shared::state::Shared;
use crate::tables::garbage::{Garbage, TOMBSTONE_BYTES};
use crate::tables::trees::TreeKind;

const CHECK_PERIOD: Duration = Duration::from_secs(1);
/// The pause after a check is at least this multiple of the check's duration, which is long if its look-ups wait for
/// the disk.
const CHECK_FACTOR: u32 = 5;
/// Garbage has settled if it has changed by no more than one part in this many since the last check. A merge in the
/// middle of a large delete would have to be repeated.
const SETTLED_PART: u64 = 32;
/// Garbage that does not settle is waited for no longer than this.
const UNSETTLED_MAX: Duration = Duration::from_secs(60);
/// After a compaction comes a pause of this many times its length, and no shorter than `PAUSE_MIN`.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// Replaces `PAUSE_FACTOR` after a compaction that failed, found no space, or was cancelled for waiting commits.
const FAILED_PAUSE_FACTOR: u32 = 100;
/// Once a delete of this many storage keys has ended, the WAL is flushed, however large the tables are. The flush drops
/// the tombstones of keys that no table holds.
const REMOVALS_MIN: usize = 20_000;
/// The longest wait for a forced flush. Merges that are due can't run meanwhile.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(10);
const FLUSH_WAIT_STEP: Duration = Duration::from_millis(10);

/// What the WAL segment that is being written adds to the garbage.
#[derive(Clone, Copy, Default)]
struct WalGarbage {
    segment_number: u32,
    /// While this and the segment's number stay the same, `replaced` is not estimated again.
    memtable_bytes: usize,
    removals: usize,
    /// The bytes in tables that the segment's writes replace, for each [`TreeKind`].
    replaced: [u64; 2],
}

/// Decides when garbage is compacted away. The merger's thread drives it.
pub(crate) struct GarbageCollector {
    pub check_at: Instant,
    /// When garbage was last not worth a merge, or the last pause ends. `UNSETTLED_MAX` is measured from here.
    calm_at: Instant,
    in_log: WalGarbage,
    /// The estimated bytes of garbage at the last check.
    bytes: u64,
    /// The last call of `advance` has merged a range, and the next one continues with another.
    is_merging_ranges: bool,
}

impl GarbageCollector {
    pub(crate) fn new() -> Self {
        Self {
            check_at: Instant::now() + CHECK_PERIOD,
            calm_at: Instant::now(),
            in_log: WalGarbage::default(),
            bytes: 0,
            is_merging_ranges: false,
        }
    }

    /// Checks the garbage if it is time, and compacts it away if that is due. A large tree is merged one range per
    /// call. All tables are merged at once only if the garbage that remains after the ranges is still worth it.
    pub(crate) fn advance(&mut self, shared: &Shared) -> io::Result<()> {
        let begun = Instant::now();
        if begun < self.check_at || shared.tables.is_damaged() {
            return Ok(());
        }
        let was_merging_ranges = std::mem::take(&mut self.is_merging_ranges);
        if !was_merging_ranges {
            if !self.is_due(shared) {
                self.check_at = begun + CHECK_PERIOD.max(CHECK_FACTOR * begun.elapsed());
                return Ok(());
            }
            flush_log(shared);
        }
        let stretch = TimedWork::begin();
        let done = match compact_range(shared) {
            Ok(true) => {
                self.is_merging_ranges = true;
                self.check_at = Instant::now() + stretch.worked();
                return Ok(());
            }
            // The merge of the range was cancelled because commits wait. It is tried again once the merges that are due
            // have run.
            Ok(false) if shared.tables.is_behind() => {
                self.is_merging_ranges = was_merging_ranges;
                return Ok(());
            }
            Ok(false) => {
                if was_merging_ranges {
                    shared.tombstones_passed.store(0, Relaxed);
                }
                compact(shared)
            }
            Err(error) => Err(error),
        };
        let factor = if matches!(done, Ok(true)) {
            PAUSE_FACTOR
        } else {
            FAILED_PAUSE_FACTOR
        };
        self.check_at = Instant::now() + (factor * stretch.worked()).max(PAUSE_MIN);
        self.calm_at = self.check_at;
        done.map(drop)
    }

    /// True if garbage is worth a merge and has settled or been waited for long enough, or if a large delete has ended.
    fn is_due(&mut self, shared: &Shared) -> bool {
        let is_overdue = self.calm_at.elapsed() > UNSETTLED_MAX;
        let Some(in_log) = self.check_log(shared) else {
            return false;
        };
        let before = std::mem::replace(&mut self.in_log, in_log);
        // If a segment has filled since the last check, writes are frequent enough for ordinary merges to remove the
        // garbage.
        if in_log.segment_number != before.segment_number && !is_overdue || !shared.tables.estimate_garbage() {
            return false;
        }
        let garbage = TreeKind::ALL.map(|kind| garbage(shared, kind, in_log));
        let bytes = garbage.iter().map(|garbage| garbage.bytes).sum();
        let is_settled = std::mem::replace(&mut self.bytes, bytes).abs_diff(bytes) <= bytes / SETTLED_PART;
        if garbage.iter().any(Garbage::is_worth_a_merge) {
            return is_settled || is_overdue;
        }
        self.calm_at = Instant::now();
        in_log.removals >= REMOVALS_MIN && in_log.removals == before.removals
    }

    /// Estimates the garbage that the newest segment adds. `None` while a flush is under way.
    fn check_log(&self, shared: &Shared) -> Option<WalGarbage> {
        let mut unflushed = lock(&shared.unflushed);
        let [indexed] = unflushed.segments.make_contiguous() else {
            return None;
        };
        let segment_number = indexed.segment.number;
        let memtable_bytes = indexed.memtable.bytes;
        let removals = indexed.memtable.removals;
        if segment_number == self.in_log.segment_number && memtable_bytes == self.in_log.memtable_bytes {
            return Some(WalGarbage {
                removals,
                ..self.in_log
            });
        }
        let sample = indexed.memtable.sample();
        drop(unflushed);
        let mut replaced = [0; 2];
        for name in sample.names {
            replaced[TreeKind::of(&name) as usize] += sample.weight * shared.tables.stored_bytes(&name);
        }
        Some(WalGarbage {
            segment_number,
            memtable_bytes,
            removals,
            replaced,
        })
    }
}

fn garbage(shared: &Shared, kind: TreeKind, in_log: WalGarbage) -> Garbage {
    let mut garbage = shared.tables.garbage(kind);
    garbage.bytes += in_log.replaced[kind as usize];
    if kind == TreeKind::Records {
        garbage.bytes += in_log.removals as u64 * TOMBSTONE_BYTES;
        // Count a tombstone each time a request's scan skips it: a few that are skipped again and again cost as much as
        // many.
        if garbage.bytes > 0 {
            garbage.bytes += shared.tombstones_passed.load(Relaxed) * TOMBSTONE_BYTES;
        }
    }
    garbage
}

/// Forces a flush of the WAL, so that its deletes reach the tables, and waits for it up to `FLUSH_WAIT_MAX`.
fn flush_log(shared: &Shared) {
    let number = shared.log.newest().number;
    let until = Instant::now() + FLUSH_WAIT_MAX;
    let is_unflushed = || {
        lock(&shared.unflushed)
            .segments
            .iter()
            .any(|indexed| indexed.segment.number <= number && indexed.memtable.bytes > 0)
    };
    // Never end an empty segment: garbage that can't be merged for lack of space brings us here again and again, and
    // each new segment costs a rewrite of the Raft logs.
    if is_unflushed() {
        shared.queue.end_segment(number);
    }
    while is_unflushed() && Instant::now() < until && !shared.queue.is_closed() {
        std::thread::sleep(FLUSH_WAIT_STEP);
    }
}

/// Merges one range of the records. False if no range is left that is worth a merge.
fn compact_range(shared: &Shared) -> io::Result<bool> {
    shared.tables.estimate_garbage();
    let is_worth = garbage(shared, TreeKind::Records, WalGarbage::default()).is_worth_a_range();
    let is_merged = is_worth && shared.tables.compact_range(space_for_merges(shared) / 2)?;
    lock(&shared.stats).merges += u64::from(is_merged);
    Ok(is_merged)
}

/// Merges all tables of each tree whose garbage is worth it. False if such garbage is left.
fn compact(shared: &Shared) -> io::Result<bool> {
    let is_estimated = shared.tables.estimate_garbage();
    let mut is_done = true;
    for kind in TreeKind::ALL {
        let is_worth = garbage(shared, kind, WalGarbage::default()).is_worth_a_merge();
        if is_worth && !shared.queue.is_closed() {
            let is_merged = shared.tables.compact(kind, space_for_merges(shared))?;
            lock(&shared.stats).merges += u64::from(is_merged);
            is_done &= is_merged;
        }
    }
    if is_estimated {
        shared.tombstones_passed.store(0, Relaxed);
    }
    Ok(is_done)
}
