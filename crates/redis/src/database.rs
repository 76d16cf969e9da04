//! Runs one job at a time: looks for its stored answer, runs its commands, and gathers what they have written.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::answers::{Answer, CallId};
use crate::error::{Error, Result};
use crate::interpreter::Interpreter;
use crate::job::Job;
use crate::limits::{KEY_BYTES_MAX, PIPELINE_BYTES, PIPELINE_WORK};
use crate::mutants::{Mutant, active};
use crate::names::{self, Name};
use crate::reply::{Reply, TooLarge, too_large};
use crate::root::Root;
use crate::step::{Done, Ending, Given, Moment, Step};
use crate::tx::Tx;
use crate::{sweep, watch};

/// A lane that is forgotten costs one read.
const NUMBERS_MAX: usize = 1 << 16;

/// It ends with `None` if the replies are in the draft. An error aborts the job.
type Coroutine = Pin<Box<dyn Future<Output = Result<Option<Ending>>>>>;

/// The commands of one bucket, for one reign of its leader. It remembers what it has written: the driver must log every
/// [`Done`], or drop the database.
pub struct Database {
    tx: Rc<Tx>,
    running: Option<Coroutine>,
    /// The running call; `None` for the expiry sweep.
    call: Option<CallId>,
    /// The number of the stored answer for each caller and lane. A higher one is new, and needs no read.
    numbers: BTreeMap<(u64, u32), u64>,
}

impl Database {
    /// Without an interpreter, scripts are refused.
    pub fn new(scripts: Option<Rc<dyn Interpreter>>) -> Self {
        Self {
            tx: Rc::new(Tx::new(scripts)),
            running: None,
            call: None,
            numbers: BTreeMap::new(),
        }
    }

    /// Begins a job. `go_on(Given::Nothing)` follows.
    pub fn begin(&mut self, call: CallId, job: &Job, moment: Moment) {
        self.start(Some(call), moment, Box::pin(run(self.tx.clone(), call, job.clone())));
        let draft = &mut self.tx.state().draft;
        draft.may_write = job.may_write();
        draft.is_new = !job.may_write()
            || self
                .numbers
                .get(&(call.caller, call.lane))
                .is_some_and(|&last| last < call.number);
    }

    /// Begins a bounded piece of the expiry sweep. It reads and writes nothing while it knows that nothing is due.
    pub fn begin_sweep(&mut self, moment: Moment) {
        self.start(None, moment, Box::pin(sweep(self.tx.clone())));
    }

    /// Runs the job until it needs something, or is done.
    pub fn go_on(&mut self, given: Given) -> Step {
        let running = self.running.as_mut().expect("a job has begun");
        self.tx.given.set(given);
        let result = match running.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => match self.tx.wanted.take().expect("a coroutine says why it stops") {
                Ok(step) => return step,
                Err(error) => Err(error),
            },
        };
        self.running = None;
        let ending = result.unwrap_or_else(|error| {
            self.tx.state().abort(error);
            None
        });
        Step::Done(self.finish(ending))
    }

    /// Ends the job: the running command, or the whole transaction, writes nothing and answers this error.
    /// `go_on(Given::Nothing)` follows.
    pub fn abort(&mut self, error: &str) {
        if let Some(running) = &mut self.running {
            *running = Box::pin(std::future::ready(Err(Error::new(error.to_owned()))));
        }
    }

    /// The name of the key's head, to load it early. It is a guess until the first job has run.
    pub fn name_of(&self, key: &[u8]) -> Name {
        Bytes::copy_from_slice(&self.tx.state().root.head_name(&key[..key.len().min(KEY_BYTES_MAX)]))
    }

    fn start(&mut self, call: Option<CallId>, moment: Moment, coroutine: Coroutine) {
        assert!(self.running.is_none(), "one job runs at a time");
        (self.call, self.running) = (call, Some(coroutine));
        self.tx.state().moment = moment;
    }

    fn finish(&mut self, ending: Option<Ending>) -> Done {
        let mut state = self.tx.state();
        let signals = state.take_signals();
        let draft = std::mem::take(&mut state.draft);
        let mut writes = draft.writes.finish();
        if state.stored_root.is_some_and(|stored| stored != state.root) {
            state.stored_root = Some(state.root);
            writes.push((names::ROOT, Some(state.root.encode())));
        }
        let is_timed_out = !draft.waits.is_empty();
        let ending = match (ending, self.call) {
            (Some(ending), _) => ending,
            (None, None) => Ending::Swept { is_more: false },
            (None, Some(_)) if !draft.is_new => Ending::Stale,
            (None, Some(_)) if is_timed_out && state.moment.may_wait => Ending::Waits(draft.waits),
            (None, Some(CallId { caller, lane, number })) => {
                let answer = Answer {
                    number,
                    time_ms: state.moment.time_ms,
                    is_timed_out,
                    replies: draft.replies.finish(),
                };
                if draft.may_write {
                    if self.numbers.len() >= NUMBERS_MAX {
                        self.numbers.clear();
                    }
                    self.numbers.insert((caller, lane), number);
                    writes.push((names::answer(caller, lane), Some(answer.encode())));
                }
                answer.ending()
            }
        };
        Done {
            ending,
            writes,
            signals,
            published: draft.published,
        }
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Database")
            .field("call", &self.call)
            .finish_non_exhaustive()
    }
}

async fn sweep(tx: Rc<Tx>) -> Result<Option<Ending>> {
    open(&tx).await?;
    tx.state().settle();
    let is_more = sweep::sweep(&tx).await;
    Ok(Some(Ending::Swept { is_more }))
}

async fn run(tx: Rc<Tx>, call: CallId, job: Job) -> Result<Option<Ending>> {
    if !tx.state().draft.is_new {
        if let Some(record) = tx.get(&names::answer(call.caller, call.lane)).await {
            match Answer::decode(&record) {
                Some(answer) if answer.number < call.number => {}
                Some(answer) if answer.number == call.number => return Ok(Some(answer.ending())),
                Some(_) if active(Mutant::ForgottenRunsAgain) => {}
                Some(_) | None => return Ok(Some(Ending::Stale)),
            }
        }
        tx.state().draft.is_new = true;
    }
    open(&tx).await?;
    if job.is_transaction() {
        transaction(&tx, &job).await?;
    } else {
        pipeline(&tx, &job).await?;
    }
    Ok(None)
}

/// Reads the root, once in a reign.
async fn open(tx: &Tx) -> Result<()> {
    if tx.state().stored_root.is_none() {
        let root = match tx.get(&names::ROOT).await {
            Some(record) => Root::decode(&record).ok_or(Error::DAMAGED)?,
            None => Root {
                salt: tx.random(),
                ..Root::default()
            },
        };
        let mut state = tx.state();
        state.root = root;
        state.deletions.any = root.revision;
    }
    let mut state = tx.state();
    state.root.revision = state.root.revision.max(state.moment.revision_min);
    state.stored_root = Some(state.root);
    Ok(())
}

async fn pipeline(tx: &Tx, job: &Job) -> Result<()> {
    let mut commands = job.commands().enumerate().peekable();
    while let Some((place, words)) = commands.next() {
        tx.state().draft.is_single = place == 0 && commands.peek().is_none();
        tx.state().settle();
        answer(tx, job, &tx.call(&words).await, 0)?;
        let draft = &tx.state().draft;
        if draft.replies.bytes() + draft.written_bytes() >= PIPELINE_BYTES || draft.work >= PIPELINE_WORK {
            break;
        }
    }
    Ok(())
}

async fn transaction(tx: &Tx, job: &Job) -> Result<()> {
    tx.state().settle();
    for (key, revision) in job.watched() {
        if !watch::is_unchanged(tx, &key, revision).await? {
            return answer(tx, job, &Reply::NilArray, 0);
        }
    }
    // A full disk refuses the whole. Otherwise a transaction that moves something would only take it away.
    if tx.moment().is_full {
        for words in job.commands() {
            tx.work(1 + words.len() / 16).await;
            if tx.admit(&words).is_err_and(|error| error == Error::FULL) {
                return Err(Error::FULL);
            }
        }
    }
    tx.state().draft.replies.begin_array(job.count());
    for words in job.commands() {
        answer(tx, job, &tx.call(&words).await, 1)?;
    }
    Ok(())
}

fn answer(tx: &Tx, job: &Job, reply: &Reply, depth: usize) -> Result<()> {
    tx.check_writes()?;
    let limits = tx.state().moment.limits;
    let draft = &mut tx.state().draft;
    let bytes_max = limits.replies_bytes.min(limits.done_bytes - draft.written_bytes());
    let pushed = draft.replies.push(reply, depth, bytes_max.min(job.replies_bytes_max()));
    if draft.replies.bytes() > job.replies_bytes_max() && job.replies_bytes_max() < bytes_max {
        return Err(Error::OVER_REPLY_LIMIT);
    }
    pushed.map_err(|TooLarge| too_large(limits))
}
