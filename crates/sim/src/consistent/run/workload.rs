//! What the driver of a consistent bucket needs of its clients.

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::Call;
use crate::consistent::run::ConsistentRun;
use crate::setup::consistent::GroupPlan;
use crate::world::World;

// Special clients have the highest numbers in `Alarm::Client`, so that they never meet an ordinary client's.
pub(crate) const TRACKER: usize = usize::MAX;
pub(crate) const WATCHER: usize = usize::MAX - 1;
pub(crate) const COPIER: usize = usize::MAX - 2;

pub(crate) trait Workload: Sized {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self;

    /// By number.
    fn calls(&self) -> &[Call];

    /// A fault has hit this leader. A write that it can't commit would keep it from answering stale reads.
    fn only_read_at(&mut self, host: Option<usize>);

    fn on_alarm(&mut self, client: usize, wait: u64, world: &mut World);

    fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        raft: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation>;

    fn on_hung_up(&mut self, request: RequestId, raft: &RaftChecker, world: &mut World) -> Result<(), Violation>;

    /// Makes a call, since none has founded the group so far.
    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation>;

    /// The group is at rest: writes at each of these hosts, reads everything, and checks the history.
    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation>;
}
