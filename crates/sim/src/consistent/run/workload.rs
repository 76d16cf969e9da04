//! The interface between the driver of a simulated run with a consistent (Raft-replicated) bucket, and its clients.

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::Call;
use crate::consistent::run::ConsistentRun;
use crate::setup::consistent::GroupPlan;
use crate::world::World;

// Special clients have the highest numbers in `Alarm::Client`, so that they never meet an ordinary client's. These
// three follow changed keys for CLIENT TRACKING, watch the change feed, and make backups.
pub(crate) const TRACKER: usize = usize::MAX;
pub(crate) const WATCHER: usize = usize::MAX - 1;
pub(crate) const COPIER: usize = usize::MAX - 2;

/// The clients of one kind of run, with the checks of their history.
pub(crate) trait Workload: Sized {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self;

    /// All calls so far, by number.
    fn calls(&self) -> &[Call];

    /// Makes clients send only reads to a leader that a fault has hit. A write that this leader can't commit would keep
    /// it from answering reads with outdated data.
    fn only_read_at(&mut self, host: Option<usize>);

    /// A client's timer has fired. `wait` is the number that the client gave that timer.
    fn on_alarm(&mut self, client: usize, wait: u64, world: &mut World);

    fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        raft: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation>;

    /// The node that had a request has died.
    fn on_hung_up(&mut self, request: RequestId, raft: &RaftChecker, world: &mut World) -> Result<(), Violation>;

    /// Makes a first call to the bucket, which creates its Raft group. The driver needs this if no client's call has
    /// done so.
    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation>;

    /// Judges a bucket after the faults: writes at each of these hosts, reads everything, and checks the history.
    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation>;
}
