//! Holds the writer back while flushes, merges or the cleaner are behind. A merge of many runs may take a minute, and
//! no commit is answered while the writer stalls. So it slows down before that, as RocksDB's does, until they keep up.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::api::stats::Upkeep;
use crate::base::lock::lock;
use crate::shared::state::Shared;

/// With this many full segments waiting for their flush, the writer stalls: reads would have to search too many
/// memtables.
const SEALED_MAX: usize = 3;
const STALL_STEP: Duration = Duration::from_millis(1);
/// With this many unmerged runs the writer goes at [`SLOWED_BYTES_PER_SECOND`], and every two further ones halve that.
/// Full segments then take two and a half minutes to reach the runs at which it stalls.
const SLOWING_RUNS_MIN: usize = 20;
const SLOWED_BYTES_PER_SECOND: f64 = (64 << 20) as f64;
/// With a debt of one value file the writer goes at this rate, and each further half of one halves that.
const INDEBTED_BYTES_PER_SECOND: f64 = (512 << 20) as f64;
/// The longest delay of one batch. The store reports itself as slow at twice that.
const DELAY_MAX: Duration = Duration::from_millis(250);

/// Waits until a batch of this length may be written.
pub(super) fn wait(shared: &Shared, batch_bytes: usize) {
    let awaits_flushes = || lock(&shared.unflushed).segments.len() > SEALED_MAX;
    let must_stall = || awaits_flushes() || shared.tables.is_behind();
    let values = &shared.tables.values;
    let debt_files = values.debt_bytes.load(Relaxed) as f64 / values.file_bytes.load(Relaxed) as f64;
    let for_cleaning = cleaning_delay(debt_files, batch_bytes);
    let delay = delay(shared.tables.awaited_runs(), batch_bytes).max(for_cleaning);
    if delay.is_zero() && !must_stall() {
        return;
    }
    let upkeep = if awaits_flushes() {
        Upkeep::Flushes
    } else if delay == for_cleaning && !shared.tables.is_behind() {
        Upkeep::Cleaning
    } else {
        Upkeep::Compactions
    };
    let begun = Instant::now();
    lock(&shared.stats).last_stall = Some((upkeep, begun));
    std::thread::sleep(delay);
    while must_stall() && may_wait(shared) {
        std::thread::sleep(STALL_STEP);
    }
    let mut stats = lock(&shared.stats);
    stats.stalls += 1;
    stats.last_stall = Some((upkeep, Instant::now()));
    stats.stalled_us += begun.elapsed().as_micros() as u64;
}

/// Waits while files are missing, since a restart would lose what is acknowledged meanwhile.
pub(super) fn wait_for_files(shared: &Shared) {
    while shared.must_hold_commits() && may_wait(shared) {
        std::thread::sleep(STALL_STEP);
    }
}

fn may_wait(shared: &Shared) -> bool {
    !shared.queue.is_closed() && !shared.is_out_of_service()
}

fn delay(runs: usize, batch_bytes: usize) -> Duration {
    let Some(further_runs) = runs.checked_sub(SLOWING_RUNS_MIN) else {
        return Duration::ZERO;
    };
    let seconds = batch_bytes as f64 / SLOWED_BYTES_PER_SECOND * (further_runs as f64 / 2.0).exp2();
    Duration::from_secs_f64(seconds.min(DELAY_MAX.as_secs_f64()))
}

/// The *debt* is what flushes have added to the value files beyond what the cleaner has freed, since those have too
/// much garbage. A mass delete makes no debt, and so slows nobody.
fn cleaning_delay(debt_files: f64, batch_bytes: usize) -> Duration {
    if debt_files <= 1.0 {
        return Duration::ZERO;
    }
    let seconds = batch_bytes as f64 / INDEBTED_BYTES_PER_SECOND * (2.0 * (debt_files - 1.0)).exp2();
    Duration::from_secs_f64(seconds.min(DELAY_MAX.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit::testing::new_log;
    use crate::tables::tests::flush;
    use crate::tables::tree::RUNS_MAX;
    use crate::wal::segment::SEGMENT_BYTES;

    /// A bulk load at full speed has reached the last run within a long merge, and all writes have then timed out.
    #[test]
    fn a_merge_has_minutes_before_the_writer_stalls_and_no_batch_waits_long() {
        let batch_bytes = 256 << 10;
        let batches = SEGMENT_BYTES as u32 / batch_bytes as u32;
        let until_stall: Duration = (0..RUNS_MAX).map(|runs| delay(runs, batch_bytes) * batches).sum();
        assert!(until_stall > Duration::from_secs(120), "{until_stall:?}");
        assert_eq!(delay(usize::MAX, 64 << 20), DELAY_MAX);
    }

    #[test]
    fn the_writer_slows_down_for_a_debt_of_more_than_a_file_and_says_so() {
        let (_dir, shared, _writer) = new_log();
        let values = &shared.tables.values;
        let cause_with_debt = |files: u64| {
            values
                .debt_bytes
                .store(files * values.file_bytes.load(Relaxed), Relaxed);
            wait(&shared, 1 << 10);
            lock(&shared.stats).last_stall.map(|(upkeep, _)| upkeep)
        };
        assert_eq!([1, 2].map(cause_with_debt), [None, Some(Upkeep::Cleaning)]);
        assert_eq!(cleaning_delay(f64::MAX, 1), DELAY_MAX);
    }

    #[test]
    fn the_writer_slows_down_only_for_many_runs_that_are_being_merged() {
        let (_dir, shared, _writer) = new_log();
        let stalls_after_batch = || {
            wait(&shared, 1 << 20);
            lock(&shared.stats).stalls
        };
        (1..SLOWING_RUNS_MIN).for_each(|_| flush(&shared.tables, "a 1, b 1"));
        assert_eq!(stalls_after_batch(), 0);
        flush(&shared.tables, "a 1, b 1");
        assert_eq!(stalls_after_batch(), 1);
        shared.tables.merges_fail.store(true, Relaxed);
        assert_eq!(stalls_after_batch(), 1);
    }
}
