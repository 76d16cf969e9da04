//! A driver for tests: a database over a map in memory.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;

use crate::answers::CallId;
use crate::database::Database;
use crate::interpreter::Interpreter;
use crate::job::{Job, JobBuilder};
use crate::names::Name;
use crate::page::{Page, Range};
use crate::reply::Reply;
use crate::step::{Done, Ending, Given, Moment, Step};

/// A bucket in memory.
#[derive(Debug)]
pub struct Memory {
    /// All records.
    pub records: BTreeMap<Name, Bytes>,
    /// For the next job. Only the seed changes by itself.
    pub moment: Moment,
    /// Pages are cut to this length, as a store may cut them.
    pub page_records_max: u32,
    /// How many gets and scans it has served.
    pub reads: usize,
    /// How often jobs have paused.
    pub pauses: usize,
    /// The next job is aborted after so many steps.
    pub abort_after: Option<usize>,
    database: Database,
    calls: u64,
}

impl Memory {
    /// An empty bucket that takes values of 1 MiB.
    pub fn new(scripts: Option<Rc<dyn Interpreter>>) -> Self {
        Self {
            records: BTreeMap::new(),
            moment: Moment {
                time_ms: 1_000,
                wall_ms: 1_700_000_000_000,
                value_bytes_max: 1 << 20,
                ..Moment::default()
            },
            page_records_max: u32::MAX,
            reads: 0,
            pauses: 0,
            abort_after: None,
            database: Database::new(scripts),
            calls: 0,
        }
    }

    /// Another leader takes over: only the records stay.
    pub fn change_leader(&mut self, scripts: Option<Rc<dyn Interpreter>>) {
        self.database = Database::new(scripts);
    }

    /// Lets time pass.
    pub fn pass(&mut self, ms: u64) {
        self.moment.time_ms += ms;
        self.moment.wall_ms += ms;
    }

    /// Runs one command, which must not wait.
    pub fn run(&mut self, words: &[impl AsRef<[u8]>]) -> Reply {
        let mut builder = JobBuilder::pipeline();
        builder.push(words);
        self.replies(&builder.finish()).remove(0)
    }

    /// Runs a job that must not wait.
    pub fn replies(&mut self, job: &Job) -> Vec<Reply> {
        match self.call(job).ending {
            Ending::Answered(replies) | Ending::TimedOut(replies) => replies.decode().expect("replies can be decoded"),
            ending => panic!("the job has no replies: {ending:?}"),
        }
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
        self.database.begin(call, job, self.moment);
        self.drive()
    }

    /// Sweeps until nothing is due.
    pub fn sweep(&mut self) {
        while self.sweep_once().ending == (Ending::Swept { is_more: true }) {}
    }

    /// Does one piece of the expiry sweep.
    pub fn sweep_once(&mut self) -> Done {
        self.database.begin_sweep(self.moment);
        self.drive()
    }

    fn drive(&mut self) -> Done {
        self.moment.seed = self.moment.seed.wrapping_add(1);
        let (abort_after, mut steps, mut given) = (self.abort_after.take(), 0, Given::Nothing);
        let done = loop {
            if abort_after == Some(steps) {
                self.database.abort("ERR aborted");
                given = Given::Nothing;
            }
            steps += 1;
            given = match self.database.go_on(given) {
                Step::Get(name) => Given::Record(self.records.get(&name).cloned()),
                Step::Scan(range) => Given::Page(self.page(range)),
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

    fn page(&self, range: Range) -> Page {
        let mut found = self
            .records
            .range(range.start..range.end)
            .map(|(name, value)| (name.clone(), value.clone()));
        let records = found
            .by_ref()
            .take(range.records_max.min(self.page_records_max) as usize)
            .collect();
        Page {
            records,
            next: found.next().map(|(name, _)| name),
        }
    }
}
