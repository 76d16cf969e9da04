//! The health watchdog: a thread that watches free disk space and how long the WAL writer has been busy with its
//! current batch of commits, and reports changes in the store's health. It is a separate thread because a writer that
//! hangs in a sync can't report anything.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use torc_core::model::storage::{DiskSpace, StoreHealth};

use crate::api::missing_files::FilesState;
use crate::api::options::{Budget, StoreOptions};
use crate::base::lock::lock;
use crate::shared::state::Shared;

/// How often the store's health is checked.
const PERIOD: Duration = Duration::from_millis(100);
/// If a batch takes longer, the store reports itself as slow.
const BATCH_LIMIT: Duration = Duration::from_millis(500);
/// For this long after a slow batch the store stays slow, so that it does not flap.
const SLOW_FOR: Duration = Duration::from_secs(2);
/// A store that can't write for this long accepts no more writes, and refuses them at once.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Disk space reserved for the WAL's next segment and for small files: for the writes that are already in flight when
/// writes begin to be refused.
const SPARE_BYTES: u64 = 32 << 20;

/// Watches until the store is closed.
pub(crate) fn watch(shared: &Shared, options: &StoreOptions) {
    let mut reported = StoreHealth::default();
    let mut slow_until = Instant::now();
    while !shared.queue.is_closed() {
        if lock(&shared.batch_since).is_some_and(|since| since.elapsed() > BATCH_LIMIT) {
            slow_until = Instant::now() + SLOW_FOR;
        }
        let now = StoreHealth {
            space: space_now(shared, options, reported.space),
            slow: Instant::now() < slow_until || shared.is_out_of_service(),
            is_damaged: shared.tables.has_reports(),
        };
        if now != reported {
            reported = now;
            shared.completions.health(now);
        }
        std::thread::park_timeout(PERIOD);
    }
}

/// A measurement of the disk's space, in bytes.
struct FreeSpace {
    free: u64,
    /// How much of `free` flushes and merges may need.
    needed: u64,
}

fn space_now(shared: &Shared, options: &StoreOptions, before: DiskSpace) -> DiskSpace {
    let files = shared.files_state();
    let is_stuck = lock(&shared.batch_since).is_some_and(|since| since.elapsed() > WAIT_MAX);
    if is_stuck || shared.tables.are_full() || matches!(files, FilesState::Unsaved(_) | FilesState::Lost) {
        if before != DiskSpace::Gone {
            tracing::error!("nothing can be written for now: earlier errors in this log say why");
        }
        return DiskSpace::Gone;
    }
    let free_min = options.free_space_bytes_min;
    let pretended = lock(&shared.faults).free_bytes;
    let measured = pretended
        .map(|free| FreeSpace { free, needed: 0 })
        .or_else(|| free_and_needed(shared, free_min));
    let mut stats = lock(&shared.stats);
    let mut now = DiskSpace::Enough;
    if let Some(FreeSpace { free, needed }) = measured {
        stats.free_bytes = free;
        stats.free_bytes_min = needed + free_min;
        now = space(free, needed, free_min, before);
    }
    shared.is_space_short.store(now != DiskSpace::Enough, Relaxed);
    let memory_is_full = stats.memory_bytes > Budget::split(options.memory_bytes_max).record_cache;
    match now {
        DiskSpace::Enough if memory_is_full || files == FilesState::AwaitingRepair => DiskSpace::Scarce,
        now => now,
    }
}

/// Free bytes, and how many of them flushes and merges may need; `None` if the file system does not say.
fn free_and_needed(shared: &Shared, free_min: u64) -> Option<FreeSpace> {
    loop {
        let free = shared.tables.free_bytes()?;
        let needed = needed_by_log(shared) + shared.tables.merge_bytes_max();
        if space(free, needed, free_min, DiskSpace::Scarce) == DiskSpace::Enough {
            return Some(FreeSpace { free, needed });
        }
        // Running flushes and merges have already taken a part of what they need.
        let needed = needed.saturating_sub(shared.tables.unfinished_bytes());
        // If a merge has ended meanwhile, the two numbers are inconsistent, and are measured again.
        if shared.tables.free_bytes()?.abs_diff(free) < SPARE_BYTES {
            return Some(FreeSpace { free, needed });
        }
    }
}

/// The disk space that the WAL and its flushes may need, in bytes.
fn needed_by_log(shared: &Shared) -> u64 {
    SPARE_BYTES + shared.log.bytes_of(|segment| !segment.is_flushed())
}

/// The disk space that merges may fill now, in bytes.
pub(crate) fn space_for_merges(shared: &Shared) -> u64 {
    let free = shared.tables.free_bytes().unwrap_or(u64::MAX);
    free.saturating_sub(needed_by_log(shared))
}

/// Classifies the free space. `before` is the previous result. A merge that lacks space can't free any, and nothing
/// else would. So what flushes and merges may need is reserved first, whatever the settings are.
///
/// ```text
///                  ┌──── what flushes and merges may need ────┬── free_space_min ──┬───────────┐
/// free space       │ nothing is written                       │ deletes and repair │ all writes│
///                  └──────────────────────────────────────────┴────────────────────┴───────────┘
/// ```
fn space(free: u64, needed: u64, free_min: u64, before: DiskSpace) -> DiskSpace {
    // A shortage ends only a little above the watermark, so that the store does not flap.
    let margin = if before == DiskSpace::Enough { 0 } else { free_min / 16 };
    if free < needed {
        DiskSpace::Gone
    } else if free < needed + free_min + margin {
        DiskSpace::Scarce
    } else {
        DiskSpace::Enough
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit::testing::new_log;
    use crate::tables::trees::UNMERGED_RUNS_MAX;

    #[test]
    fn values_are_refused_before_deletes_and_these_before_the_engine_lacks_space() {
        let space = |free, before| space(free, 1_000, 160, before);
        assert_eq!(space(1_160, DiskSpace::Enough), DiskSpace::Enough);
        assert_eq!(space(1_159, DiskSpace::Enough), DiskSpace::Scarce);
        assert_eq!(space(1_169, DiskSpace::Scarce), DiskSpace::Scarce, "it does not flap");
        assert_eq!(space(1_170, DiskSpace::Scarce), DiskSpace::Enough);
        assert_eq!(space(1_000, DiskSpace::Scarce), DiskSpace::Scarce);
        assert_eq!(space(999, DiskSpace::Scarce), DiskSpace::Gone);
    }

    /// If merges fail for days, commits stall, and the store must report why.
    #[test]
    fn there_is_no_space_while_nothing_can_be_written() {
        let (_dir, shared, _writer) = new_log();
        lock(&shared.faults).free_bytes = Some(1 << 40);
        let space = |before| space_now(&shared, &StoreOptions::default(), before);
        for _ in 0..UNMERGED_RUNS_MAX {
            assert_eq!(space(DiskSpace::Enough), DiskSpace::Enough);
            let item = Ok(("name".into(), Some("1".into())));
            shared.tables.flush(std::iter::once(item)).expect("flushed");
        }
        assert_eq!(space(DiskSpace::Enough), DiskSpace::Gone);
        while shared.tables.merge().expect("merged") {}
        assert_eq!(space(DiskSpace::Gone), DiskSpace::Enough);
        // The writer has been stuck in one batch for too long.
        *lock(&shared.batch_since) = Instant::now().checked_sub(2 * WAIT_MAX);
        assert_eq!(space(DiskSpace::Enough), DiskSpace::Gone);
    }
}
