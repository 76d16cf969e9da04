//! Adds a connection's finished requests to the node's counts, in batches.

use crate::requests::{Operation, Verdict};
use crate::resp::session::Session;

/// A connection's latest run of successful requests of one operation, not yet added to the node's counts. Adding each
/// request at once would make the threads contend for the counters.
#[derive(Debug, Default)]
pub(crate) struct DoneRequests(Option<(Operation, u64)>);

impl Session {
    #[inline]
    pub(crate) fn count_request(&mut self, operation: Operation, verdict: Verdict) {
        match &mut self.done.0 {
            _ if verdict != Verdict::Done => self.shared.requests.add(operation, verdict, 1),
            Some((last, count)) if *last == operation => *count += 1,
            _ => {
                self.flush_done();
                self.done.0 = Some((operation, 1));
            }
        }
    }

    fn flush_done(&mut self) {
        if let Some((operation, count)) = self.done.0.take() {
            self.shared.requests.add(operation, Verdict::Done, count);
        }
    }

    /// Adds what the connection has counted by itself to the node's counts.
    pub(crate) fn flush_counts(&mut self) {
        self.tally.flush(&self.shared.statistics);
        self.flush_done();
    }
}
