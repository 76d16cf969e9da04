//! The languages that a node knows, as trait objects.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use crate::database::run::{self, Coroutine};
use crate::feed::language::FeedLanguage;
use crate::follow::language::FollowLanguage;
use crate::language::{Language, ListedPage};
use crate::model::access_plan::AccessPlan;
use crate::model::answers::CallId;
use crate::model::cleanups::Trim;
use crate::model::error::Error;
use crate::model::job::{FEED_LANGUAGE, Job, LanguageId};
use crate::model::names::Name;
use crate::model::page::Write;
use crate::participant::language::GroupLanguage;
use crate::tx::sweep_tasks::SweepTask;
use crate::tx::{TrimSweeper, Tx};

/// The languages of a node.
#[derive(Clone, Default)]
pub struct Languages(Vec<Registered>);

#[derive(Clone)]
struct Registered {
    id: LanguageId,
    key_prefix: Option<&'static [u8]>,
    language: Rc<dyn DynLanguage>,
}

impl Languages {
    pub fn with<L: Language>(mut self, language: L) -> Self {
        assert!(self.find(L::ID).is_none(), "each language has an id of its own");
        self.0.push(Registered {
            id: L::ID,
            key_prefix: L::KEY_PREFIX,
            language: Rc::new(language),
        });
        self
    }

    /// Adds the languages that every database has.
    pub(crate) fn with_builtin(self) -> Self {
        if self.has(FEED_LANGUAGE) {
            self
        } else {
            self.with(FeedLanguage).with(GroupLanguage).with(FollowLanguage)
        }
    }

    /// Validates a job from another node; `None` if it is malformed, or in an unknown language.
    pub fn check(&self, job: Job) -> Option<Job> {
        let language = self.find(job.language())?;
        if job.body().is_empty() {
            Some(job)
        } else {
            language.check(job)
        }
    }

    /// See [`Language::table_of`].
    pub fn table_of(&self, job: &Job) -> Option<Arc<str>> {
        self.find(job.language())?.table_of(job)
    }

    pub fn has(&self, id: LanguageId) -> bool {
        self.find(id).is_some()
    }

    /// Keeps only one language. A group gets just that one, because no other understands its records.
    pub fn only(&self, id: LanguageId) -> Self {
        Self(self.0.iter().filter(|known| known.id == id).cloned().collect())
    }

    /// The [`Language::KEY_PREFIX`] of a group's language, which is its first.
    pub(crate) fn key_prefix(&self) -> Option<&'static [u8]> {
        self.0.first()?.key_prefix
    }

    pub(crate) fn sweep_tasks(&self) -> Vec<SweepTask> {
        let of_clients = self.0.iter().filter(|known| known.id.is_of_clients());
        of_clients
            .flat_map(|known| known.language.clone().sweep_tasks())
            .collect()
    }

    pub(crate) fn trim_sweepers(&self) -> Vec<Rc<dyn TrimSweeper>> {
        self.0
            .iter()
            .map(|known| known.language.clone() as Rc<dyn TrimSweeper>)
            .collect()
    }

    pub(crate) fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool {
        let wakes = self
            .0
            .iter()
            .map(|known| known.language.on_writes(tx, writes, are_adopted));
        wakes.filter(|wakes| *wakes).count() > 0
    }

    pub(crate) fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64) {
        self.0.iter().for_each(|known| known.language.on_rescue(shared, id));
    }

    pub(crate) fn find(&self, id: LanguageId) -> Option<&Rc<dyn DynLanguage>> {
        self.0.iter().find(|known| known.id == id).map(|known| &known.language)
    }
}

impl fmt::Debug for Languages {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_list()
            .entries(self.0.iter().map(|known| known.id))
            .finish()
    }
}

/// A language as a trait object. Its future and the database's own work share one allocation for each job.
pub(crate) trait DynLanguage: TrimSweeper {
    fn check(&self, job: Job) -> Option<Job>;
    fn table_of(&self, job: &Job) -> Option<Arc<str>>;
    fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]>;
    fn reads_only_fronts(&self, job: &Job) -> bool;
    fn uses_keys(&self, job: &Job) -> bool;
    fn declare<'a>(&self, job: &'a Job, visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job>;
    fn divide<'a>(&self, job: &'a Job, part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job>;
    fn listed_page(&self, job: &Job) -> Option<ListedPage>;
    fn plans(&self) -> bool;
    fn plan(self: Rc<Self>, tx: Rc<Tx>, job: Job) -> Pin<Box<dyn Future<Output = AccessPlan>>>;
    fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool;
    fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64);
    fn begin(self: Rc<Self>, tx: Rc<Tx>, call: CallId, job: Job) -> Coroutine;
    fn refuse(&self, error: Error, replies: &mut Vec<u8>);
    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask>;
}

impl<L: Language> DynLanguage for L {
    fn check(&self, job: Job) -> Option<Job> {
        Language::check(self, job)
    }

    fn table_of(&self, job: &Job) -> Option<Arc<str>> {
        Language::table_of(self, job)
    }

    fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]> {
        Language::later_keys(self, job)
    }

    fn reads_only_fronts(&self, job: &Job) -> bool {
        Language::reads_only_fronts(self, job)
    }

    fn uses_keys(&self, job: &Job) -> bool {
        Language::uses_keys(self, job)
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

    fn plan(self: Rc<Self>, tx: Rc<Tx>, job: Job) -> Pin<Box<dyn Future<Output = AccessPlan>>> {
        Box::pin(async move { Language::plan(self, tx, &job).await })
    }

    fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool {
        Language::on_writes(self, tx, writes, are_adopted)
    }

    fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64) {
        Language::on_rescue(self, shared, id);
    }

    fn begin(self: Rc<Self>, tx: Rc<Tx>, call: CallId, job: Job) -> Coroutine {
        Box::pin(run::run(self, tx, call, job))
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        Language::refuse(self, error, replies);
    }

    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        Language::sweep_tasks(self)
    }
}

impl<L: Language> TrimSweeper for L {
    fn sweep_trim(self: Rc<Self>, tx: Rc<Tx>, trim: Trim, work_max: usize) -> Pin<Box<dyn Future<Output = bool>>> {
        Box::pin(Language::sweep_trim(self, tx, trim, work_max))
    }
}
