//! Garbage-triggered compaction: decides when tombstones and overwritten records are compacted away. Ordinary flushes
//! and merges are triggered by the volume written. A delete writes next to nothing, so without this its space would not
//! come back, and scans would skip over it for ever.
//!
//! ```text
//! look ──garbage is worth a merge, and has stopped growing──▶ flush the log ──▶ merge ranges ──▶ merge all ──▶ pause
//! ```

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::base::priority::Stretch;
use crate::maintenance::health::space_for_merges;
use crate::shared::state::Shared;
use crate::tables::garbage::{Garbage, TOMBSTONE_BYTES};
use crate::tables::trees::Kind;

const LOOK_PERIOD: Duration = Duration::from_secs(1);
/// Where look-ups wait for the disk, the period is this multiple of the time that a check takes.
const LOOK_FACTOR: u32 = 5;
/// Garbage has settled if it has changed by less than this part since the last look. A merge in the middle of a large
/// delete would have to be repeated.
const SETTLED_PART: u64 = 32;
/// Garbage that does not settle is waited for no longer than this.
const UNSETTLED_MAX: Duration = Duration::from_secs(60);
/// After a compaction comes a pause of this many times its length, and no shorter than `PAUSE_MIN`.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// The factor after one that has found no space, or has given way to commits.
const IN_VAIN_PAUSE_FACTOR: u32 = 100;
/// When a delete of this many names has ended, the WAL is flushed however large the tables are. That drops the
/// tombstones of names that no table holds.
const REMOVALS_MIN: usize = 20_000;
/// Merges that are due wait meanwhile, so a flush is awaited no longer than this.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(10);
const FLUSH_WAIT_STEP: Duration = Duration::from_millis(10);

/// What the segment that is being written adds to the garbage.
#[derive(Clone, Copy, Default)]
struct InLog {
    /// Its number, and what its names weigh. While these stay, so does `replaced`.
    state: (u32, usize),
    removals: usize,
    /// What its names replace in the tables of each kind, in bytes.
    replaced: [u64; 2],
}

/// Used by the merger.
pub(crate) struct Collector {
    look_at: Instant,
    /// When garbage was last not worth a merge.
    calm_at: Instant,
    in_log: InLog,
    /// The garbage at the last check.
    bytes: u64,
    /// The last look has merged a range, and the next goes on with another.
    is_merging_ranges: bool,
}

impl Collector {
    pub(crate) fn new() -> Self {
        Self {
            look_at: Instant::now() + LOOK_PERIOD,
            calm_at: Instant::now(),
            in_log: InLog::default(),
            bytes: 0,
            is_merging_ranges: false,
        }
    }

    /// Looks at the garbage if it is time, and compacts it away if that is due. A large tree is merged a range at each
    /// call. All tables are merged at once only if what is left then is still worth it.
    pub(crate) fn go_on(&mut self, shared: &Shared) -> io::Result<()> {
        let begun = Instant::now();
        if begun < self.look_at || shared.tables.is_damaged() {
            return Ok(());
        }
        let was_merging_ranges = std::mem::take(&mut self.is_merging_ranges);
        if !was_merging_ranges {
            if !self.is_due(shared) {
                self.look_at = begun + LOOK_PERIOD.max(LOOK_FACTOR * begun.elapsed());
                return Ok(());
            }
            flush_log(shared);
        }
        let stretch = Stretch::begin();
        let done = match compact_range(shared) {
            Ok(true) => {
                self.is_merging_ranges = true;
                self.look_at = Instant::now() + stretch.worked();
                return Ok(());
            }
            // The range gave way to commits. It is tried again once the merges that are due have run.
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
            IN_VAIN_PAUSE_FACTOR
        };
        self.look_at = Instant::now() + (factor * stretch.worked()).max(PAUSE_MIN);
        self.calm_at = self.look_at;
        done.map(drop)
    }

    fn is_due(&mut self, shared: &Shared) -> bool {
        let is_overdue = self.calm_at.elapsed() > UNSETTLED_MAX;
        let Some(in_log) = self.look_at_log(shared) else {
            return false;
        };
        let before = std::mem::replace(&mut self.in_log, in_log);
        // While segments fill as fast as that, the merges that are due do the work.
        if in_log.state.0 != before.state.0 && !is_overdue || !shared.tables.survey() {
            return false;
        }
        let garbage = Kind::ALL.map(|kind| garbage(shared, kind, in_log));
        let bytes = garbage.iter().map(|garbage| garbage.bytes).sum();
        let is_settled = std::mem::replace(&mut self.bytes, bytes).abs_diff(bytes) <= bytes / SETTLED_PART;
        if garbage.iter().any(Garbage::is_worth_a_merge) {
            return is_settled || is_overdue;
        }
        self.calm_at = Instant::now();
        in_log.removals >= REMOVALS_MIN && in_log.removals == before.removals
    }

    /// `None` while a flush is under way.
    fn look_at_log(&self, shared: &Shared) -> Option<InLog> {
        let mut unflushed = lock(&shared.unflushed);
        let [part] = unflushed.parts.make_contiguous() else {
            return None;
        };
        let (state, removals) = ((part.segment.number, part.names.bytes), part.names.removals);
        if state == self.in_log.state {
            return Some(InLog {
                removals,
                ..self.in_log
            });
        }
        let (sample, each) = part.names.sample();
        drop(unflushed);
        let mut replaced = [0; 2];
        for name in sample {
            replaced[Kind::of(&name) as usize] += each * shared.tables.stored_bytes(&name);
        }
        Some(InLog {
            state,
            removals,
            replaced,
        })
    }
}

fn garbage(shared: &Shared, kind: Kind, in_log: InLog) -> Garbage {
    let mut garbage = shared.tables.garbage(kind);
    garbage.bytes += in_log.replaced[kind as usize];
    if kind == Kind::Records {
        garbage.bytes += in_log.removals as u64 * TOMBSTONE_BYTES;
        // A few tombstones that requests pass again and again cost as much as many.
        if garbage.bytes > 0 {
            garbage.bytes += shared.tombstones_passed.load(Relaxed) * TOMBSTONE_BYTES;
        }
    }
    garbage
}

fn flush_log(shared: &Shared) {
    let number = shared.log.newest().number;
    let until = Instant::now() + FLUSH_WAIT_MAX;
    let is_unflushed = || {
        lock(&shared.unflushed)
            .parts
            .iter()
            .any(|part| part.segment.number <= number && part.names.bytes > 0)
    };
    // Garbage that finds no space is looked at again and again, and a new segment costs a copy of the groups' logs.
    if is_unflushed() {
        shared.queue.end_segment(number);
    }
    while is_unflushed() && Instant::now() < until && !shared.queue.is_closed() {
        std::thread::sleep(FLUSH_WAIT_STEP);
    }
}

/// False if no range is left that is worth a merge.
fn compact_range(shared: &Shared) -> io::Result<bool> {
    shared.tables.survey();
    let is_worth = garbage(shared, Kind::Records, InLog::default()).is_worth_a_range();
    let is_merged = is_worth && shared.tables.compact_range(space_for_merges(shared) / 2)?;
    lock(&shared.stats).merges += u64::from(is_merged);
    Ok(is_merged)
}

/// False if garbage is left that was worth a merge.
fn compact(shared: &Shared) -> io::Result<bool> {
    let is_surveyed = shared.tables.survey();
    let mut is_done = true;
    for kind in Kind::ALL {
        let is_worth = garbage(shared, kind, InLog::default()).is_worth_a_merge();
        if is_worth && !shared.queue.is_closed() {
            let is_merged = shared.tables.compact(kind, space_for_merges(shared))?;
            lock(&shared.stats).merges += u64::from(is_merged);
            is_done &= is_merged;
        }
    }
    if is_surveyed {
        shared.tombstones_passed.store(0, Relaxed);
    }
    Ok(is_done)
}
