//! The interface between the database and the client protocols. A node is given its languages, and each job names one
//! of them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use crate::model::access_plan::AccessPlan;
use crate::model::cleanups::Trim;
use crate::model::error::{Error, Result};
use crate::model::job::{Job, LanguageId};
use crate::model::names::Name;
use crate::model::page::Write;
use crate::tx::Tx;
use crate::tx::sweep_tasks::SweepTask;

/// Which page of a listing a job reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListedPage {
    /// The first page. A watch may begin at its revision.
    First,
    Later,
    /// A page of `SCAN` that begins in this slot, and may end before any group.
    Scan(u16),
    /// No page, but only [`Tx::statistics`].
    Statistics,
}

/// Gives the bodies of jobs a meaning. One value serves all groups of a node.
pub trait Language: 'static {
    /// Unique among all languages.
    const ID: LanguageId;
    /// True if the language's jobs name no keys, and are routed by their [plan](Self::plan).
    const PLANS: bool = false;
    /// What precedes a key in the name of its record, if the language keeps no heads. The leader then prefetches those
    /// records for the keys that jobs declare.
    const KEY_PREFIX: Option<&'static [u8]> = None;

    /// Validates a job from another node: returns it with its key declared, or `None` if its body is malformed.
    fn check(&self, job: Job) -> Option<Job>;

    /// The first table that a job from another node uses. Tables take turns at a leader.
    fn table_of(&self, _job: &Job) -> Option<Arc<str>> {
        None
    }

    /// Names the keys that a job will probably read after its first, in that order. Only speed depends on it.
    fn later_keys<'a>(&self, _job: &'a Job) -> Vec<&'a [u8]> {
        Vec::new()
    }

    /// True if the job reads keys only by [`Tx::head_front`], so that no long value is prefetched for it. Only speed
    /// depends on it.
    fn reads_only_fronts(&self, _job: &Job) -> bool {
        false
    }

    /// For a split bucket: calls `visit` with the keys that each operation names, until that returns false. Returns the
    /// job up to there, if that is shorter. A transaction is one operation, and must name the keys that it
    /// [watches](Tx::is_unchanged). Only speed depends on the other keys.
    fn declare<'a>(&self, _job: &'a Job, _visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job> {
        None
    }

    /// For a job over several groups of a split bucket: true if the keys that it declares count as used, for eviction.
    fn uses_keys(&self, job: &Job) -> bool {
        !job.is_no_touch()
    }

    /// For a split bucket: divides a pipeline into jobs that may run in parallel. `part_of` gets the keys of each
    /// operation, and returns the number of its job, counted from 0 without gaps. The division ends where it returns
    /// `None`, and before an operation that may use keys which it does not name.
    fn divide<'a>(&self, _job: &'a Job, _part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job> {
        Vec::new()
    }

    /// For a split bucket: says if a job does nothing but [list](crate::kv::list) keys and read the revision. Such a
    /// job blocks no writer, and need not see a consistent snapshot.
    fn listed_page(&self, _job: &Job) -> Option<ListedPage> {
        None
    }

    /// For a split bucket: finds what a job will touch. It may read the records that all groups have, and sees the
    /// node's cached copies of them, which may be stale. Only speed depends on the plan.
    fn plan(self: Rc<Self>, _tx: Rc<Tx>, _job: &Job) -> impl Future<Output = AccessPlan> {
        std::future::ready(AccessPlan::default())
    }

    /// Shows the language what a job has written; true if its sweep should run at once. `are_adopted` says that the
    /// records were made elsewhere, by a transaction or a split.
    fn on_writes(&self, _tx: &Rc<Tx>, _writes: &[Write], _are_adopted: bool) -> bool {
        false
    }

    /// After a rescue of a split bucket: gets each page of the shared records that all groups are about to have, and
    /// may change them or add some. Any group may have missed the background work that those records called for. `id`
    /// is random.
    fn on_rescue(&self, _shared: &mut BTreeMap<Name, Bytes>, _id: u64) {}

    /// Runs a job whose call has not run before, and gives its replies to [`Tx::reply`].
    ///
    /// An error rolls back all that was done since the last [`Tx::settle`]. So does an abort by the driver, which drops
    /// the future at any `await`. The future may wait for nothing but `tx`.
    fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> impl Future<Output = Result<()>>;

    /// Appends the reply for the operations that an error or an abort has rolled back.
    fn refuse(&self, error: Error, replies: &mut Vec<u8>);

    /// Lists the language's background work. A leader runs these tasks in this order, after the expiry of keys.
    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        Vec::new()
    }

    /// Deletes some of the records of a [recorded](Tx::record_trim) trim, and stops soon after [`Tx::work_done`] has
    /// reached `work_max`. True if it must be called again. It may touch only the records under the trim's id.
    fn sweep_trim(self: Rc<Self>, _tx: Rc<Tx>, _trim: Trim, _work_max: usize) -> impl Future<Output = bool> {
        std::future::ready(false)
    }
}
