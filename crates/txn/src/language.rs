//! The interface between the database and the client protocols. A node is given its languages, and each job names one
//! of them.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;

use crate::coordinator::routing::directory::Plan;
use crate::database::{self, Coroutine};
use crate::expiry::trims::Trim;
use crate::feed::language::{FEED_LANGUAGE, FeedLanguage};
use crate::kv::ListedPage;
use crate::model::answers::CallId;
use crate::model::error::{Error, Result};
use crate::model::feed::entries::Write;
use crate::model::job::Job;
use crate::model::names::Name;
use crate::participant::language::{GROUP_LANGUAGE, GroupLanguage};
use crate::tx::Tx;

/// Names a language in its jobs. A job may be sent in a new language only once all members of the cluster have that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LanguageId(pub u8);

/// Gives the bodies of jobs a meaning. One value serves all groups of a node.
pub trait Language: 'static {
    /// No other language has it.
    const ID: LanguageId;
    /// Its jobs have no keys, but a [plan](Self::plan).
    const PLANS: bool = false;

    /// Takes a job from another node: gives it back with its key declared, or `None` if its body is malformed.
    fn check(&self, job: Job) -> Option<Job>;

    /// Names the keys that a job will probably read after its first, in that order. Only speed depends on it.
    fn later_keys<'a>(&self, _job: &'a Job) -> Vec<&'a [u8]> {
        Vec::new()
    }

    /// For a split bucket: calls `visit` with the keys that each operation names, until that answers false. Answers the
    /// job up to there, if that is shorter. A transaction is one operation, and must name the keys that it
    /// [watches](Tx::is_unchanged). Only speed depends on the other keys.
    fn declare<'a>(&self, _job: &'a Job, _visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job> {
        None
    }

    /// For a split bucket: divides a pipeline into jobs that may run side by side. `part_of` gets the keys of each
    /// operation, and numbers its job from 0 on without gaps. They end where it answers `None`, and before an operation
    /// that may use keys which it does not name.
    fn divide<'a>(&self, _job: &'a Job, _part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job> {
        Vec::new()
    }

    /// For a split bucket: says if a job does nothing but [list](crate::kv::list) keys, and read the revision. It then
    /// holds up no writer, and need not show one moment.
    fn listed_page(&self, _job: &Job) -> Option<ListedPage> {
        None
    }

    /// For a split bucket: finds what a job will touch. It may get records that lie in all groups, and sees the node's
    /// copies of them, which may be old. Only speed depends on the plan.
    fn plan(self: Rc<Self>, _tx: Rc<Tx>, _job: &Job) -> impl Future<Output = Plan> {
        std::future::ready(Plan::default())
    }

    /// Hears of the records that a job has written, for its sweep; true if that should run at once. `are_adopted` if
    /// the job has not made them: they come from a transaction or a split.
    fn on_writes(&self, _tx: &Rc<Tx>, _writes: &[Write], _are_adopted: bool) -> bool {
        false
    }

    /// After a rescue of a split bucket: gets each page of the records that all groups are about to have, and may
    /// change them or add some. Any group may have missed the background work that those called for. `id` is random.
    fn on_rescue(&self, _shared: &mut BTreeMap<Name, Bytes>, _id: u64) {}

    /// Runs a job whose call has not run before, and gives its replies to [`Tx::reply`].
    ///
    /// An error takes back all that was done since the last [`Tx::settle`]. So does an abort by the driver, which drops
    /// the future at any `await`. The future may wait for nothing but `tx`.
    fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> impl Future<Output = Result<()>>;

    /// Appends the reply that stands for what an error or an abort has taken back.
    fn refuse(&self, error: Error, replies: &mut Vec<u8>);

    /// Does a bounded piece of its background work, after each piece of the expiry sweep; true if more is due at once.
    /// It should read nothing while nothing is due, and keeps its progress in [`Tx::memo`].
    fn sweep(self: Rc<Self>, _tx: Rc<Tx>) -> impl Future<Output = bool> {
        std::future::ready(false)
    }

    /// Deletes some of the records that it has [noted](Tx::note_trim), and stops soon after [`Tx::work_done`] has
    /// reached `work_max`. True if it must be called again. It may touch only the records under the trim's id.
    fn sweep_trim(self: Rc<Self>, _tx: Rc<Tx>, _trim: Trim, _work_max: usize) -> impl Future<Output = bool> {
        std::future::ready(false)
    }
}

/// The languages of a node.
#[derive(Clone, Default)]
pub struct Languages(Vec<(LanguageId, Rc<dyn DynLanguage>)>);

impl Languages {
    pub fn with<L: Language>(mut self, language: L) -> Self {
        assert!(self.find(L::ID).is_none(), "each language has an id of its own");
        self.0.push((L::ID, Rc::new(language)));
        self
    }

    /// Every database has the feed's, and that in which groups are coordinated.
    pub(crate) fn with_builtin(self) -> Self {
        if self.has(FEED_LANGUAGE) && self.has(GROUP_LANGUAGE) {
            self
        } else {
            self.with(FeedLanguage).with(GroupLanguage)
        }
    }

    /// Takes a job from another node; `None` if it is malformed, or in an unknown language.
    pub fn check(&self, job: Job) -> Option<Job> {
        let language = self.find(job.language())?;
        if job.body().is_empty() {
            Some(job)
        } else {
            language.check(job)
        }
    }

    pub fn has(&self, id: LanguageId) -> bool {
        self.find(id).is_some()
    }

    /// The languages of a group, whose records only one of them understands.
    pub fn only(&self, id: LanguageId) -> Self {
        Self(self.0.iter().filter(|known| known.0 == id).cloned().collect())
    }

    pub(crate) async fn sweep(&self, tx: &Rc<Tx>) -> bool {
        let mut is_more = false;
        for (_, language) in &self.0 {
            tx.settle();
            is_more |= language.clone().sweep(tx.clone()).await;
        }
        is_more
    }

    pub(crate) async fn sweep_trim(&self, tx: &Rc<Tx>, trim: Trim, work_max: usize) -> bool {
        let mut is_more = false;
        for (_, language) in &self.0 {
            is_more |= language.clone().sweep_trim(tx.clone(), trim, work_max).await;
        }
        is_more
    }

    pub(crate) fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool {
        let wakes = self.0.iter().map(|known| known.1.on_writes(tx, writes, are_adopted));
        wakes.filter(|wakes| *wakes).count() > 0
    }

    pub(crate) fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64) {
        self.0.iter().for_each(|known| known.1.on_rescue(shared, id));
    }

    pub(crate) fn find(&self, id: LanguageId) -> Option<&Rc<dyn DynLanguage>> {
        self.0.iter().find(|known| known.0 == id).map(|known| &known.1)
    }
}

impl fmt::Debug for Languages {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_list()
            .entries(self.0.iter().map(|known| known.0))
            .finish()
    }
}

/// A language as a trait object. Its future and the database's own work share one allocation for each job.
pub(crate) trait DynLanguage {
    fn check(&self, job: Job) -> Option<Job>;
    fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]>;
    fn declare<'a>(&self, job: &'a Job, visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job>;
    fn divide<'a>(&self, job: &'a Job, part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job>;
    fn listed_page(&self, job: &Job) -> Option<ListedPage>;
    fn plans(&self) -> bool;
    fn plan(self: Rc<Self>, tx: Rc<Tx>, job: Job) -> Pin<Box<dyn Future<Output = Plan>>>;
    fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool;
    fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64);
    fn begin(self: Rc<Self>, tx: Rc<Tx>, call: CallId, job: Job) -> Coroutine;
    fn refuse(&self, error: Error, replies: &mut Vec<u8>);
    fn sweep(self: Rc<Self>, tx: Rc<Tx>) -> Pin<Box<dyn Future<Output = bool>>>;
    fn sweep_trim(self: Rc<Self>, tx: Rc<Tx>, trim: Trim, work_max: usize) -> Pin<Box<dyn Future<Output = bool>>>;
}

impl<L: Language> DynLanguage for L {
    fn check(&self, job: Job) -> Option<Job> {
        Language::check(self, job)
    }

    fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]> {
        Language::later_keys(self, job)
    }

    fn declare<'a>(&self, job: &'a Job, visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job> {
        Language::declare(self, job, visit)
    }

    fn divide<'a>(&self, job: &'a Job, part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job> {
        Language::divide(self, job, part_of)
    }

    fn listed_page(&self, job: &Job) -> Option<ListedPage> {
        Language::listed_page(self, job)
    }

    fn plans(&self) -> bool {
        L::PLANS
    }

    fn plan(self: Rc<Self>, tx: Rc<Tx>, job: Job) -> Pin<Box<dyn Future<Output = Plan>>> {
        Box::pin(async move { Language::plan(self, tx, &job).await })
    }

    fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool {
        Language::on_writes(self, tx, writes, are_adopted)
    }

    fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64) {
        Language::on_rescue(self, shared, id);
    }

    fn begin(self: Rc<Self>, tx: Rc<Tx>, call: CallId, job: Job) -> Coroutine {
        Box::pin(database::run(self, tx, call, job))
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        Language::refuse(self, error, replies);
    }

    fn sweep(self: Rc<Self>, tx: Rc<Tx>) -> Pin<Box<dyn Future<Output = bool>>> {
        Box::pin(Language::sweep(self, tx))
    }

    fn sweep_trim(self: Rc<Self>, tx: Rc<Tx>, trim: Trim, work_max: usize) -> Pin<Box<dyn Future<Output = bool>>> {
        Box::pin(Language::sweep_trim(self, tx, trim, work_max))
    }
}
