//! The prober: a thread that follows up failed reads. It reports tables whose I/O errors persist, and has a damaged WAL
//! segment flushed so that it can be released. It is a separate thread because a bad sector may block a read for
//! seconds.

use crate::base::lock::lock;
use crate::damage::reports::Reports;
use crate::disk::read_errors::PROBE_PERIOD;
use crate::shared::state::Shared;

/// Probes until the store is closed.
pub(crate) fn probe(shared: &Shared) {
    let mut reports = Reports::new("its I/O errors last");
    while !shared.queue.is_closed() {
        for number in shared.log.newly_damaged() {
            tracing::error!(number, "a segment of the log is damaged: what it holds is written anew");
            lock(&shared.stats).damaged_segments += 1;
            shared.queue.end_segment(shared.log.newest().number);
        }
        reports.update(&shared.tables, shared.tables.probe().into_iter().collect());
        std::thread::park_timeout(PROBE_PERIOD);
    }
}
