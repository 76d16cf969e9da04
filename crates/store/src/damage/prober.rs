//! The prober: a thread that follows up failed reads. It reports tables whose I/O errors persist, and has a damaged WAL
//! segment flushed so that it can be released. It is a separate thread because a bad sector may block a read for
//! seconds.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::disk::read_errors::PROBE_PERIOD;
use crate::shared::state::Shared;
use crate::tables::verify::corrupt;

/// A damaged file that was reported, but has not been discarded (dropped, so that other replicas refill its range), is
/// reported again this often.
const REPORT_PERIOD: Duration = Duration::from_secs(60);

/// Probes until the store is closed.
pub(crate) fn probe(shared: &Shared) {
    let (tables, mut reported, mut reported_at) = (&shared.tables, Vec::<PathBuf>::new(), Instant::now());
    while !shared.queue.is_closed() {
        for number in shared.log.newly_damaged() {
            tracing::error!(number, "a segment of the log is damaged: what it holds is written anew");
            lock(&shared.stats).damaged_segments += 1;
            shared.queue.end_segment(shared.log.newest().number);
        }
        let damaged = tables.probe();
        for healed in reported.iter().filter(|path| !damaged.contains(path)) {
            // The file is readable again or gone. Withdraw its report, which the scrub (the background check that
            // passes reports to the node) may not have taken yet if it is paused.
            let name = healed.display().to_string();
            lock(&tables.corrupt).retain(|corrupt| corrupt.file != name);
            tables.forget_bad_files(|path| path == healed);
        }
        if damaged.is_empty() && !reported.is_empty() {
            tables.resume_merges();
        }
        if reported_at.elapsed() > REPORT_PERIOD && !tables.is_damaged() {
            reported.clear();
        }
        if damaged.iter().any(|path| !reported.contains(path)) {
            let files = tables.files();
            let new = files.iter();
            for (&number, file) in
                new.filter(|(_, file)| damaged.contains(&file.path) && !reported.contains(&file.path))
            {
                tables.add_corruption(corrupt(tables, number, file, "its I/O errors last"));
            }
            reported_at = Instant::now();
        }
        reported = damaged;
        std::thread::park_timeout(PROBE_PERIOD);
    }
}
