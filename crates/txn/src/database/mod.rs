//! The executor. It runs one job at a time: looks for the job's stored answer, lets the job's language run it, and
//! collects its writes.

pub(crate) mod claims;
pub(crate) mod frozen;
pub(crate) mod languages;
pub(crate) mod memory;
pub(crate) mod run;
pub(crate) mod status;
pub(crate) mod sweep;

use std::cell::RefMut;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use crate::database::languages::Languages;
use crate::database::run::Coroutine;
use crate::database::sweep::Sweep;
use crate::model::answers::{Answer, AnswerKind, CallId};
use crate::model::context::{Blocking, JobContext};
use crate::model::error::Error;
use crate::model::feed::records::FEED_SIGNAL;
use crate::model::job::{FEED_LANGUAGE, GROUP_LANGUAGE, Job, LanguageId, Replies};
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::name_hasher::NameHasher;
use crate::model::names::{self, Name};
use crate::model::page::Fronts;
use crate::model::redirect::{Obstacle, Redirect};
use crate::model::role::Role;
use crate::model::step::{Done, Ending, Given, Step};
use crate::mutants::{Mutant, active};
use crate::participant::checkpoints;
use crate::state::group::recovery_action::RecoveryAction;
use crate::state::table::Table;
use crate::tx::Tx;
use crate::tx::changed_keys::CHANGED_KEYS_SIGNAL;

/// The size limit of the cache `Database::numbers`. A lane (a caller's sequence of calls, one in flight at a time) that
/// is dropped from it costs one read.
const NUMBERS_MAX: usize = 1 << 16;
/// A job begins with room for at most this many bytes of replies. No budget counts the room that it leaves unused.
const RESERVED_REPLIES_BYTES_MAX: usize = 2 << 10;

/// Runs the jobs of one group, for one term of its leader. The database assumes that its writes take effect, so the
/// driver must log every [`Done`], or drop the database.
pub struct Database {
    languages: Languages,
    /// Built at the first sweep, since each transaction has a temporary database that never sweeps.
    sweep: Option<Rc<Sweep>>,
    pub(crate) tx: Rc<Tx>,
    running: Option<Coroutine>,
    /// The running call and its language; `None` for the expiry sweep.
    call: Option<RunningCall>,
    /// The running job, if it is a client's that blocks to take an element.
    blocking: Option<Job>,
    /// Caches the call number of the stored answer, by lane. A call with a higher number is new, so its answer need
    /// not be read.
    numbers: BTreeMap<LaneId, u64>,
    /// The length of the last job's replies. The next job's are probably as long.
    last_replies_bytes: usize,
}

/// Identifies a lane among those of all callers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LaneId {
    /// One boot of one node.
    caller: u64,
    /// One of the caller's lanes.
    lane: u32,
}

#[derive(Clone, Copy, Debug)]
struct RunningCall {
    id: CallId,
    language: LanguageId,
}

impl Database {
    /// Reads nothing yet: the first job loads the root, the record with the bucket's counters.
    pub fn new(languages: Languages) -> Self {
        Self {
            tx: Tx::new(languages.trim_sweepers()),
            sweep: None,
            languages: languages.with_builtin(),
            running: None,
            call: None,
            blocking: None,
            numbers: BTreeMap::new(),
            last_replies_bytes: 0,
        }
    }

    /// Makes this a leader's database, whose jobs find records in `table`. The driver must add the writes of each
    /// [`Done`] to it.
    #[must_use]
    pub fn with_table(self, table: Table) -> Self {
        self.tx.state().table = Some(table);
        self
    }

    /// Makes a bucket that has no records yet begin above this revision.
    #[must_use]
    pub fn with_base_revision(self, revision: u64) -> Self {
        self.tx.state().base_revision = revision;
        self
    }

    /// Gives a bucket that has no records yet names with slots, so that it can be split later. `salt` must be the one
    /// that its [groups](crate::Split::salt) will have.
    #[must_use]
    pub fn with_slot_names(self, salt: Option<u64>) -> Self {
        self.tx.state().salt_of_slots = salt;
        self
    }

    /// `Some` if the [`Step::Scan`] or [`Step::Get`] that the driver has just got needs less than all records whole.
    pub fn wanted_fronts(&self) -> Option<Fronts> {
        self.tx.wanted_fronts.borrow().clone()
    }

    /// The table that [`Self::with_table`] was given.
    #[inline]
    pub fn table(&self) -> RefMut<'_, Table> {
        RefMut::map(self.tx.state(), |state| state.table.as_mut().expect("it is a leader's"))
    }

    pub fn languages(&self) -> &Languages {
        &self.languages
    }

    /// Begins a job that this node has made or checked. The driver then calls `advance(Given::Nothing)`.
    pub fn begin(&mut self, call: CallId, job: &Job, context: JobContext) {
        let language = self
            .languages
            .find(job.language())
            .expect("a node makes and takes jobs only in its languages");
        let coroutine = language.clone().begin(self.tx.clone(), call, job.clone());
        let running = RunningCall {
            id: call,
            language: job.language(),
        };
        self.start(Some(running), context, coroutine);
        let is_blocking = context.asker.blocking != Blocking::No && job.may_write() && job.language() != GROUP_LANGUAGE;
        self.blocking = is_blocking.then(|| job.clone());
        let write_set = &mut self.tx.state().write_set;
        write_set.may_write = job.may_write();
        write_set.room.is_no_touch = job.is_no_touch();
        write_set
            .replies
            .reserve(self.last_replies_bytes.min(RESERVED_REPLIES_BYTES_MAX));
        write_set.replies_bytes_max = job.replies_bytes_max();
        let lane = LaneId {
            caller: call.caller,
            lane: call.lane,
        };
        write_set.is_new = !job.may_write() || self.numbers.get(&lane).is_some_and(|&last| last < call.number);
    }

    /// Begins a bounded step of the expiry sweep. It reads and writes nothing while it knows that nothing is due.
    pub fn begin_sweep(&mut self, context: JobContext) {
        let sweep = self.sweep.get_or_insert_with(|| Rc::new(Sweep::new(&self.languages)));
        let step = Rc::clone(sweep).step(self.tx.clone());
        self.start(None, context, Box::pin(step));
        sweep::on_begin(&self.tx);
        self.tx.state().write_set.access.is_unchecked = true;
    }

    /// In a split bucket: takes the recovery actions that the group's leader should run.
    pub fn take_recovery_actions(&mut self) -> Vec<RecoveryAction> {
        self.tx.state().take_recovery_actions()
    }

    /// The size of the group's own records, without those that it retains for new groups. `None` if it is not counted,
    /// or while the records of slots that have moved to another group are being deleted.
    pub fn group_bytes(&self) -> Option<u64> {
        let state = self.tx.state();
        match state.scope.group() {
            Some(group) if group.stored.has_orphaned_range => None,
            None if !state.counts_bytes() => state.estimated_bytes,
            Some(_) | None => Some(state.root.bytes?.saturating_sub(state.retained_bytes())),
        }
    }

    /// In a split bucket: how many transactions hold or wait for locks in the group.
    pub fn lock_count(&self) -> usize {
        self.tx.state().scope.group().map_or(0, |group| group.locks.len())
    }

    /// Runs the job until it needs something, or is done.
    pub fn advance(&mut self, given: Given) -> Step {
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
        self.tx.passed_lost.take();
        let is_stopped = self.tx.state().write_set.access.obstacle.is_some();
        let result = if is_stopped { Err(Error::OutOfReach) } else { result };
        Step::Done(match result {
            Ok(ending) => self.finish(ending),
            Err(error) => self.finish_aborted(error),
        })
    }

    /// Ends the job: what it has not settled is rolled back, and answered with this error. The driver then calls
    /// `advance(Given::Nothing)`.
    pub fn abort(&mut self, error: Error) {
        if let Some(running) = &mut self.running {
            *running = Box::pin(std::future::ready(Err(error)));
        }
    }

    /// Reports that the store has found this record corrupt. The driver calls it before it aborts the job.
    pub fn record_corrupt(&mut self, name: Name) {
        self.tx.state().trims.on_corrupt(name);
    }

    /// Reports records of a [`Step::Scan`] of which no replica has a good copy. True if the job takes the page without
    /// them.
    pub fn pass_lost(&mut self, names: impl Iterator<Item = Name>) -> bool {
        let mut passed = self.tx.passed_lost.borrow_mut();
        passed.as_mut().map(|passed| passed.names.extend(names)).is_some()
    }

    /// Like [`Self::pass_lost`], for records whose names nobody knows.
    pub fn pass_gap(&mut self) -> bool {
        let mut passed = self.tx.passed_lost.borrow_mut();
        passed.as_mut().map(|passed| passed.has_gap = true).is_some()
    }

    /// Brings the heads (main records) of these keys from the table into the processor's cache, and returns the names
    /// of those that the table lacks. Names depend on the root, so they are only guesses until the first job has run.
    pub fn prefetch(&self, keys: &[impl AsRef<[u8]>]) -> Vec<Name> {
        let state = self.tx.state();
        let Some(table) = state.table.as_ref() else {
            return Vec::new();
        };
        if keys.is_empty() {
            return Vec::new();
        }
        let key_prefix = self.languages.key_prefix();
        let name_of = |key: &[u8]| {
            let key = &key[..key.len().min(KEY_BYTES_MAX)];
            match key_prefix {
                None => state.root.head_name(key),
                Some(prefix) => [prefix, key].concat().into(),
            }
        };
        let lacking = match key_prefix {
            None => table.prefetch_heads(state.root.generation(), keys.iter().map(AsRef::as_ref)),
            Some(_) => table.prefetch(keys.iter().map(|key| name_of(key.as_ref()))),
        };
        (lacking
            .into_iter()
            .map(|at| Name::copy_from_slice(&name_of(keys[at].as_ref()))))
        .collect()
    }

    /// See [`Language::later_keys`](crate::Language::later_keys).
    pub fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]> {
        let language = self.languages.find(job.language());
        language.map(|language| language.later_keys(job)).unwrap_or_default()
    }

    /// See [`Language::reads_only_fronts`](crate::Language::reads_only_fronts).
    pub fn reads_only_fronts(&self, job: &Job) -> bool {
        let language = self.languages.find(job.language());
        !job.may_write() && language.is_some_and(|language| language.reads_only_fronts(job))
    }

    fn start(&mut self, call: Option<RunningCall>, context: JobContext, coroutine: Coroutine) {
        assert!(self.running.is_none(), "one job runs at a time");
        self.call = call;
        self.running = Some(coroutine);
        let mut state = self.tx.state();
        state.context = context;
        let hasher = (state.table.as_ref()).map_or(NameHasher { seed: context.seed }, Table::hasher);
        state.write_set.writes.begin(hasher);
        state.scratch.renew();
    }

    fn finish_aborted(&mut self, error: Error) -> Done {
        self.refuse(error);
        if self.call.is_some() {
            return self.finish(None);
        }
        // Earlier tasks of the sweep may have deleted keys, of which the language has yet to notify clients.
        let events = std::mem::take(&mut self.tx.state().write_set.events);
        let ending = sweep::on_abort(&self.tx, error);
        let done = self.finish(Some(ending));
        self.tx.state().write_set.events = events;
        done
    }

    fn refuse(&self, error: Error) {
        let mut state = self.tx.state();
        state.abort();
        let language = self.call.and_then(|call| self.languages.find(call.language));
        if let Some(language) = language
            && !matches!(error, Error::OverReplyLimit | Error::OutOfReach)
        {
            language.refuse(error, &mut state.write_set.replies);
        }
    }

    fn finish(&mut self, ending: Option<Ending>) -> Done {
        let mut state = self.tx.state();
        if state.root.role == Role::Standby && self.call.is_some_and(|call| call.language.is_of_clients()) {
            state.forget_changes();
        }
        let mut signals = state.take_signals();
        if state.write_set.feed_buffer.is_on {
            state.keep_all();
        }
        state.update_size();
        let mut writes = state.write_set.writes.finish();
        let write_set = std::mem::take(&mut state.write_set);
        // The next job reuses the memory.
        state.write_set.writes = write_set.writes;
        state.write_set.room.lengths = write_set.room.lengths.cleared();
        if let Some(slots) = write_set.sampled_slots {
            let now_ms = state.context.time_ms;
            state.workload.record(slots, write_set.work.done, now_ms);
        }
        if write_set.may_write {
            state.trims.writers_work = state.trims.writers_work.saturating_add(write_set.work.done);
            state.backlog.on_writer(write_set.work.done);
        } else if self.call.is_none() {
            let root = state.root;
            state.backlog.on_step(write_set.work.done, &root);
        }
        signals.extend(write_set.signals.plain);
        let is_coordinated = state.scope.held_locks().is_some();
        if is_coordinated {
            // The groups apply a transaction's writes, and put them into their feeds, in the order of their names.
            writes.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        }
        state.record_for_copy(&writes);
        state.strays.on_writes(&writes);
        if state.list_changes(&writes) {
            signals.push(CHANGED_KEYS_SIGNAL);
        }
        if state.write_feed(write_set.feed_buffer, &mut writes) {
            signals.push(FEED_SIGNAL);
        }
        if state.stored_root.is_some_and(|stored| stored != state.root) && !is_coordinated {
            state.stored_root = Some(state.root);
            writes.push((names::ROOT, Some(state.root.encode())));
        }
        let is_timed_out = !write_set.signals.waits.is_empty();
        // A pipeline that has some replies just ends early. Only a job without any is blocked or redirected.
        let obstacle = if write_set.replies.is_empty() {
            write_set.access.obstacle
        } else {
            None
        };
        let ending = match (ending, self.call) {
            (Some(ending), _) => ending,
            (None, None) => Ending::Swept { is_more: false },
            (None, Some(_)) if !write_set.is_new => Ending::Stale,
            (None, Some(_)) if let Some(Obstacle::Locked(slot)) = obstacle => Ending::Blocked(state.await_slot(slot)),
            (None, Some(_)) if is_timed_out && state.context.may_wait => Ending::Waits(write_set.signals.waits),
            (None, Some(call)) => {
                let CallId { caller, lane, number } = call.id;
                self.last_replies_bytes = write_set.replies.len();
                let (kind, replies) = match obstacle {
                    Some(Obstacle::Needs(need)) => {
                        let end = state.scope.group().map_or(0, |group| group.slots().end);
                        (AnswerKind::Redirected, Redirect { need, end }.to_bytes())
                    }
                    _ if is_timed_out => (AnswerKind::TimedOut, write_set.replies.into()),
                    _ => (AnswerKind::Done, write_set.replies.into()),
                };
                let answer = Answer {
                    number,
                    time_ms: state.context.time_ms,
                    kind,
                    replies: Replies(replies),
                };
                let is_unstored = obstacle.is_some() && active(Mutant::RedirectUnstored);
                if write_set.may_write && !is_coordinated && !is_unstored {
                    if self.numbers.len() >= NUMBERS_MAX {
                        self.numbers.clear();
                    }
                    self.numbers.insert(LaneId { caller, lane }, number);
                    writes.push((names::answer(caller, lane), Some(answer.encode())));
                }
                answer.ending()
            }
        };
        if let Some((call, job)) = self.call.zip(self.blocking.take()) {
            state.keep_queue_position(call.id, &job, &ending, &self.languages, &mut signals);
        }
        let are_adopted = self.call.is_some_and(|call| call.language == GROUP_LANGUAGE);
        // Only the bucket's language can notify clients of deleted keys, so jobs in other languages pass the events on.
        let is_of_feed = self.call.is_some_and(|call| call.language == FEED_LANGUAGE);
        let has_untold = (are_adopted || is_of_feed) && !write_set.events.is_empty();
        if has_untold {
            state.write_set.events = write_set.events;
        }
        drop(state);
        let wakes_sweep = !writes.is_empty()
            && (self.languages.on_writes(&self.tx, &writes, are_adopted) || checkpoints::wants_checkpoint(&self.tx));
        let wakes_sweep = wakes_sweep || has_untold;
        Done {
            wakes_sweep,
            ending,
            writes,
            signals,
            published: write_set.signals.published,
            deleted: write_set.deleted,
            is_provisional: write_set.is_provisional,
            wakes_all: write_set.signals.wakes_all,
            jobs: write_set.jobs,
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
