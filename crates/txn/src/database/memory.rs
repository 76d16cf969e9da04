//! A driver for tests: a database over a map in memory.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::database::Database;
use crate::database::languages::Languages;
use crate::model::answers::CallId;
use crate::model::context::JobContext;
use crate::model::error::Error;
use crate::model::job::Job;
use crate::model::limits::FRONT_BYTES;
use crate::model::names::Name;
use crate::model::page::{Fronts, Page, Range};
use crate::model::step::{Done, Ending, Given, Step};

/// A group whose records are a map in memory.
#[derive(Debug)]
pub struct Memory {
    pub records: BTreeMap<Name, Bytes>,
    /// The context of the next job. Only the seed changes by itself.
    pub context: JobContext,
    /// Pages are cut to this length, as a store may cut them.
    pub page_records_max: u32,
    /// How many gets and scans have been served.
    pub reads: usize,
    /// How often jobs have paused.
    pub pauses: usize,
    /// The next job is aborted after this many steps, with [`Memory::ABORT`].
    pub abort_after: Option<usize>,
    /// A get of one of these records aborts its job.
    pub corrupt: BTreeSet<Name>,
    /// A scan whose range includes one of these names aborts its job.
    pub(crate) unscannable: BTreeSet<Name>,
    /// These records may be lost, and nobody knows whether they existed.
    pub(crate) gaps: BTreeSet<Name>,
    /// Scans find these records lost.
    pub(crate) lost: BTreeSet<Name>,
    pub(crate) database: Database,
    calls: u64,
}

impl Memory {
    /// What `abort_after` ends a job with.
    pub const ABORT: Error = Error::Stopped { after_ms: 0 };

    /// An empty group of the present release, which takes values of 1 MiB.
    pub fn new(languages: Languages) -> Self {
        let context = JobContext {
            time_ms: 1_000,
            wall_ms: 1_700_000_000_000,
            value_bytes_max: 1 << 20,
            has_release_0_6: true,
            ..JobContext::default()
        };
        Self {
            records: BTreeMap::new(),
            context,
            page_records_max: u32::MAX,
            reads: 0,
            pauses: 0,
            abort_after: None,
            corrupt: BTreeSet::new(),
            unscannable: BTreeSet::new(),
            gaps: BTreeSet::new(),
            lost: BTreeSet::new(),
            database: Database::new(languages),
            calls: 0,
        }
    }

    /// Makes an empty bucket one that begins whole and can be split, with groups that have this salt.
    pub fn let_split(&mut self, salt: u64) {
        self.context.may_split = true;
        self.database.tx.state().salt_of_slots = Some(salt);
    }

    /// Another leader takes over: only the records stay.
    pub fn change_leader(&mut self) {
        self.database = Database::new(self.database.languages().clone());
    }

    /// Lets time pass.
    pub fn pass(&mut self, ms: u64) {
        self.context.time_ms += ms;
        self.context.wall_ms += ms;
    }

    /// Runs a job as the next call of caller 0.
    pub fn call(&mut self, job: &Job) -> Done {
        self.calls += 1;
        self.submit(
            CallId {
                number: self.calls,
                ..CallId::default()
            },
            job,
        )
    }

    /// Runs a job and stores its writes.
    pub fn submit(&mut self, call: CallId, job: &Job) -> Done {
        self.database.begin(call, job, self.context);
        self.drive()
    }

    /// Sweeps until nothing is due.
    pub fn sweep(&mut self) {
        while self.sweep_once().ending == (Ending::Swept { is_more: true }) {}
    }

    /// Does one step of the expiry sweep.
    pub fn sweep_once(&mut self) -> Done {
        self.database.begin_sweep(self.context);
        self.drive()
    }

    /// The database, for its reports on the sweep and on locks.
    pub fn database(&self) -> &Database {
        &self.database
    }

    fn drive(&mut self) -> Done {
        self.context.seed = self.context.seed.wrapping_add(1);
        let abort_after = self.abort_after.take();
        let mut steps = 0;
        let mut given = Given::Nothing;
        let done = loop {
            if abort_after == Some(steps) {
                self.database.abort(Self::ABORT);
                given = Given::Nothing;
            }
            steps += 1;
            given = match self.database.advance(given) {
                Step::Get(name) if self.corrupt.contains(&name) => {
                    self.database.record_corrupt(name);
                    self.database.abort(Error::Unreadable);
                    Given::Nothing
                }
                Step::Get(name) if self.gaps.contains(&name) && !self.database.pass_gap() => {
                    self.database.abort(Error::Unreadable);
                    Given::Nothing
                }
                Step::Scan(range) if !self.passes_losses_in(&range) => {
                    self.database.abort(Error::Unreadable);
                    Given::Nothing
                }
                Step::Scan(range) if self.unscannable.range::<Name, _>(range.names()).next().is_some() => {
                    self.database.abort(Error::Unreadable);
                    Given::Nothing
                }
                Step::Get(name) => {
                    let mut record = self.records.get(&name).cloned();
                    if self.database.wanted_fronts().is_some() {
                        record.iter_mut().for_each(|record| record.truncate(FRONT_BYTES));
                    }
                    Given::Record(record)
                }
                Step::Scan(range) => {
                    let mut page = self.page(&range);
                    if let Some(Fronts { infix }) = self.database.wanted_fronts() {
                        let has_infix = |name: &Name| (0..=name.len()).any(|at| name[at..].starts_with(&infix));
                        page.records.retain(|(name, _)| has_infix(name));
                        (page.records.iter_mut()).for_each(|(_, record)| record.truncate(FRONT_BYTES));
                    }
                    Given::Page(page)
                }
                Step::Pause => Given::Nothing,
                Step::Done(done) => break done,
            };
            *(if given == Given::Nothing {
                &mut self.pauses
            } else {
                &mut self.reads
            }) += 1;
        };
        for (name, value) in &done.writes {
            assert!((8..=4096).contains(&name.len()), "the store takes the name {name:?}");
            match value {
                Some(value) => self.records.insert(name.clone(), value.clone()),
                None => self.records.remove(name),
            };
        }
        done
    }

    /// False if the range has a gap or a lost record, and the job does not allow for that.
    fn passes_losses_in(&mut self, range: &Range) -> bool {
        let has_gap = self.gaps.range::<Name, _>(range.names()).next().is_some();
        let lost = Vec::from_iter(self.lost.range::<Name, _>(range.names()).cloned());
        (!has_gap || self.database.pass_gap()) && (lost.is_empty() || self.database.pass_lost(lost.into_iter()))
    }

    fn page(&self, range: &Range) -> Page {
        let found = range.direction.over(self.records.range::<Name, _>(range.names()));
        let found = found.map(|(name, value)| (name.clone(), value.clone()));
        Page::first(found, range.records_max.min(self.page_records_max), range.direction)
    }
}
