//! The merger: the thread that *merges* (compacts) tables. Failed merges are retried. While disk space is short, it
//! also runs merges that are not due yet, to reclaim space. Between merges it rewrites bad and old files.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::base::priority::{give_way, renew_rests};
use crate::disk::errors::is_media_error;
use crate::maintenance::conversion::Conversion;
use crate::maintenance::garbage::GarbageCollector;
use crate::maintenance::health::space_for_merges;
use crate::shared::state::Shared;
use crate::tables::verify::FileVerifier;

/// The merger looks for work after each flush, and this often.
const MERGE_PERIOD: Duration = Duration::from_millis(500);
/// The merger's period after a failed merge.
const FAILED_MERGE_PERIOD: Duration = Duration::from_secs(10);
/// After it has reclaimed space, the merger pauses four times as long as that took, within these bounds.
const RECLAIM_PAUSE_MIN: Duration = Duration::from_secs(1);
const RECLAIM_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pause before each 64 KiB read while searching for a damaged file.
const SEARCH_PAUSE: Duration = Duration::from_micros(300);

/// A flush for the sake of scans needs so many of their reads of the log, and so many for each of its records.
const SCAN_READS_MIN: u64 = 20_000;
const SCAN_READS_PER_NAME: u64 = 2;
/// The least time between two such flushes. Each makes a table, and records that are rewritten all the time gain
/// nothing by it.
const SCANNED_FLUSH_PAUSE: Duration = Duration::from_secs(60);

/// The merger's main loop. It ends when the flusher has ended.
pub(crate) fn merge(shared: &Shared, flushed: &Receiver<()>) {
    give_way();
    // The kind of error with which the last round of merges failed. A failure is logged only if its kind is new.
    let mut reported = None;
    let mut reclaim_at = Instant::now();
    let mut scanned_flush_at = Instant::now();
    let mut collector = GarbageCollector::new();
    let mut conversion = Conversion::new();
    let mut pause = MERGE_PERIOD;
    while flushed.recv_timeout(pause) != Err(RecvTimeoutError::Disconnected) {
        let mut failure = merge_due(shared).err();
        let begun = Instant::now();
        if shared.is_space_short.load(Relaxed) && begun >= reclaim_at && !shared.queue.is_closed() {
            failure = failure.or(reclaim(shared).err());
            reclaim_at = Instant::now() + (4 * begun.elapsed()).clamp(RECLAIM_PAUSE_MIN, RECLAIM_PAUSE_MAX);
        }
        if failure.is_none() && !shared.is_space_short.load(Relaxed) {
            if begun >= scanned_flush_at && flush_if_scanned(shared) {
                scanned_flush_at = begun + SCANNED_FLUSH_PAUSE;
            }
            failure = collector
                .advance(shared)
                .and_then(|()| conversion.advance(shared))
                .err();
        }
        // A step that was due before this round, and still is, can't be taken for now.
        let steps = [collector.check_at, conversion.due]
            .into_iter()
            .filter(|due| *due > begun);
        let next = steps.fold(Instant::now() + MERGE_PERIOD, Instant::min);
        pause = match failure {
            Some(_) => FAILED_MERGE_PERIOD,
            None => next.saturating_duration_since(Instant::now()),
        };
        let kind = failure.as_ref().map(io::Error::kind);
        let before = std::mem::replace(&mut reported, kind);
        if let Some(error) = failure
            && kind != before
        {
            tracing::error!(%error, "tables can't be merged for now");
            let may_be_damage =
                matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::Other) || is_media_error(&error);
            if may_be_damage && find_damage(shared) {
                // Once that file has been discarded, a further failure has another cause, and must be logged again.
                reported = None;
            }
        }
    }
}

fn merge_due(shared: &Shared) -> io::Result<()> {
    renew_rests();
    while !shared.queue.is_closed() {
        let has_mended = shared.tables.mend(Instant::now(), &|name| shared.is_in_log(name));
        shared.tables.empty_trash();
        shared.tables.fit_indexes();
        shared.tables.fit_into(space_for_merges(shared));
        if shared.tables.merge()? {
            lock(&shared.stats).merges += 1;
        } else if !has_mended {
            break;
        }
    }
    Ok(())
}

/// Ends the log's segment once scans have spent more on it than its flush costs, and returns true then. Its records lie
/// in the order of their writes, so a scan makes a system call for each, and takes twice as long as in a table.
fn flush_if_scanned(shared: &Shared) -> bool {
    let mut unflushed = lock(&shared.unflushed);
    let [only] = unflushed.segments.make_contiguous() else {
        return false;
    };
    let reads = only.segment.scan_reads.load(Relaxed);
    let is_worth = reads >= SCAN_READS_MIN.max(SCAN_READS_PER_NAME * only.memtable.names() as u64);
    if is_worth {
        shared.queue.end_segment(only.segment.number);
    }
    is_worth
}

/// Frees disk space by forcing a flush and a merge. Neither would happen by itself: a store that refuses writes fills
/// no WAL segment, and so no merge becomes due.
fn reclaim(shared: &Shared) -> io::Result<()> {
    shared.log.remove_spares();
    let space = space_for_merges(shared);
    if let [only] = lock(&shared.unflushed).segments.make_contiguous()
        && only.memtable.bytes > 0
        && space > 0
    {
        shared.queue.end_segment(only.segment.number);
    }
    let is_merged = shared.tables.reclaim(space)?;
    lock(&shared.stats).merges += u64::from(is_merged);
    Ok(())
}

/// Looks for the damaged file that stops merges, and pauses them until it is rewritten or discarded.
/// True if it finds one. Files with I/O errors are left to the thread in `damage::prober`.
fn find_damage(shared: &Shared) -> bool {
    let must_stop = || {
        std::thread::sleep(SEARCH_PAUSE);
        shared.queue.is_closed() || shared.tables.read_errors.bad_files.await_rewrite()
    };
    let corrupt = FileVerifier::default().first_corruption(&shared.tables, must_stop);
    shared.tables.add_corruption(corrupt.clone());
    !corrupt.is_empty() || shared.tables.pause_for_rewrite()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::channel;

    use super::*;
    use crate::commit::testing::new_log;
    use crate::tables::tests::{damage, flush};
    use crate::tables::tree::RUNS_MAX;

    /// An unreadable sector makes every merge fail. Commits must not wait for ever, and the damage must still be found
    /// after the disk has remapped the sector.
    #[test]
    fn nobody_waits_for_merges_that_fail_and_damage_is_looked_for() {
        let (dir, shared, _writer) = new_log();
        let tables = &shared.tables;
        (0..RUNS_MAX).for_each(|_| flush(tables, "a 1, b 1"));
        assert!(tables.is_behind());
        let table = &tables.files()[&0].path;
        let aside = dir.path().join("aside");
        std::fs::rename(table, &aside).expect("renamed");
        std::fs::create_dir(table).expect("made");
        let (flushed, merger) = channel();
        let until = |is_so: &dyn Fn() -> bool| {
            let begun = Instant::now();
            while !is_so() {
                assert!(begun.elapsed() < Duration::from_secs(20));
                std::thread::sleep(Duration::from_micros(50));
            }
        };
        let merging = Arc::clone(&shared);
        std::thread::spawn(move || merge(&merging, &merger));
        until(&|| !tables.is_behind());
        std::fs::remove_dir(table).expect("removed");
        damage(&aside);
        std::fs::rename(aside, table).expect("renamed");
        // The second round follows a discard that has failed.
        for _ in 0..2 {
            flushed.send(()).expect("it listens");
            until(&|| !lock(&tables.corrupt).is_empty());
            lock(&tables.corrupt).clear();
            tables.resume_merges();
        }
    }
}
