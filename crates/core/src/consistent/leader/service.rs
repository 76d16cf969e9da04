//! The leader's request path: runs *jobs* (batches of commands, each brought by a *call*) on the state machine,
//! proposes their writes and releases their answers. A service lives for one term.
//!
//! Jobs run one at a time on the latest records, committed or not. The jobs between two ticks of the node (a *turn*)
//! form a *round*. Its writes become one entry, and its answers are sent when that is committed. A round without writes
//! waits until all earlier entries are committed and a majority has acknowledged a new heartbeat ([`ReadIndex`]).
//! Either way a majority followed this leader after the jobs had begun. A read whose call proves that joins no round.

mod ending;
mod prefetch;
mod store_reads;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use torc_txn::feed::Write;
use torc_txn::groups::GROUP_LANGUAGE;
use torc_txn::{CallId, Database, Done, Error, Given, Job, JobContext, Range, Step};

use crate::base::id::{BucketId, NodeId, Token};
use crate::base::limits::{JOB_MS_MAX, RAFT_APPEND_BYTES_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::budget::{BudgetShare, Held};
use crate::consistent::job_context::job_context;
use crate::consistent::leader::disk_shortage::DiskShortage;
use crate::consistent::leader::job_queue::Queue;
use crate::consistent::leader::queued_call::QueuedCall;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::reads::read_index::ReadIndex;
use crate::consistent::settings::TURN_STEPS;
use crate::model::key::RecordKey;
use crate::model::storage::CachedRecords;
use crate::protocol::consistent::{Answer, CallRequest};
use crate::site::Site;

/// The most rounds in flight. Meanwhile the next one is batched.
const ROUNDS_MAX: usize = 2;
/// While a job waits for the disk, up to this many of its later records are prefetched, and the first records of as
/// many later jobs.
const LOOK_AHEAD: usize = 64;
/// So many writes of a finished job enter the open entry in one turn.
const SLICE_WRITES: usize = 4_096;
/// The least steps that one of a bucket's many groups gets in a turn.
const GROUP_STEPS_MIN: usize = 250;
/// Balancing does not restart a job at another leader once it has run for this many milliseconds.
const LONG_JOB_MS: u64 = 100;
/// While the log has too many entries ([`BudgetShare::is_long`]), new ones are proposed at least this many milliseconds
/// apart, so that each holds more commands.
const LONG_LOG_GAP_MS: u64 = 10;
/// When writers outrun the expiry sweep, it does extra steps before their next job. No further step begins
/// once they have held up the next job for this many milliseconds.
const OWED_MS_MAX: u64 = 20;
/// After an outage, clients wait up to this many milliseconds while the sweep deletes what has expired. Counts of keys
/// and DynamoDB's reads would show it.
pub(crate) const CATCH_UP_MS: u64 = 2_000;

/// The results of a batch of jobs, which are released together.
#[derive(Debug, Default)]
pub(crate) struct Round {
    pub answers: Vec<(NodeId, CallId, Answer)>,
    /// The Pub/Sub messages that the jobs have published, each after its channel.
    pub published: Vec<(Bytes, Bytes)>,
    /// See [`Done::jobs`].
    pub jobs: Vec<Job>,
    bytes: usize,
    /// The round waits for this entry to be committed.
    index: u64,
    /// The round also waits for this heartbeat to be confirmed; 0 if it has an entry of its own.
    heartbeat: u64,
    /// See [`Running::may_end_wide_lock`].
    may_end_wide_lock: bool,
    /// One of the jobs has more than [`SLICE_WRITES`] writes.
    is_large: bool,
}

impl Round {
    fn is_over(&self, raft_log: &RaftLog, read_index: &ReadIndex) -> bool {
        self.index <= raft_log.raft.committed() && read_index.is_confirmed(self.heartbeat)
    }
}

/// The running job.
#[derive(Debug)]
struct Running {
    /// `None` for the expiry sweep.
    queued: Option<QueuedCall>,
    /// When the job is stopped, unless it has claimed more time.
    deadline: Time,
    state: State,
    /// The records that the job will probably read, that the table lacks, and that the store is not loading yet.
    ahead: Vec<RecordKey>,
    /// The store has been asked to prefetch the records in `ahead`.
    has_told: bool,
    /// The record that the store has just loaded. It goes into the table, so the store need not keep it.
    loaded: Option<RecordKey>,
    /// The job may prepare or end a transaction with a wide lock (on a range of slots), for which a transfer of
    /// leadership waits.
    may_end_wide_lock: bool,
    /// The call [is confirmed](QueuedCall::is_confirmed), and all that the job can read is committed.
    needs_no_round: bool,
}

#[derive(Debug)]
enum State {
    Ready(Given),
    Getting(Token, RecordKey),
    Scanning(Token, Range),
    /// The scan has met a corrupt block of the only copy, and is repeated past it.
    ScanningIntact(Token, Range),
    /// The job is over, and these of its many writes have yet to enter the open entry.
    Writing(Box<Done>, std::vec::IntoIter<Write>),
}

#[derive(Debug)]
pub(crate) struct Service {
    pub term: u64,
    pub queue: Queue,
    pub read_index: ReadIndex,
    /// The sweep, which deletes expired keys and does other upkeep, has work or is due to check for some.
    pub is_sweep_due: bool,
    /// How many entries this service has proposed.
    pub proposals: u64,
    /// The nodes whose calls this service has taken.
    pub callers: BTreeSet<NodeId>,
    pub disk_shortage: DiskShortage,
    /// In a split bucket: the log index of this term's first round in which the group owned its slots (its share of the
    /// keys). A member that has the log up to there knows that the group owns them.
    pub filled_at: Option<u64>,
    bucket: BucketId,
    /// No job runs before the store has applied this entry. At first it is the log's last, since earlier terms may
    /// have committed all entries up to it. Later it is the last large one: a scan would otherwise sort all its names
    /// in one turn.
    awaited: u64,
    pub database: Database,
    running: Option<Running>,
    /// How many more steps of the state machine this turn allows.
    steps_left: usize,
    /// The sweep has done a step since clients were last answered.
    has_swept: bool,
    /// Until when the sweep may do extra work ahead of the next job; see [`OWED_MS_MAX`].
    owed_until: Time,
    /// See [`CATCH_UP_MS`]. It is `Time::NEVER` before the first step, and 0 once a client's job has begun.
    catch_up_until: Time,
    /// The arrival number of the last queued job whose first record was loaded into the store's cache.
    looked_ahead: u64,
    /// The arrival number of the last queued job whose first record was prefetched into the processor's cache.
    prefetched: u64,
    /// The round to which jobs are being added.
    gathering: Round,
    /// Answers that wait for no entry or heartbeat: those of confirmed reads, and provisional ones, which their callers
    /// check later.
    immediate: Round,
    /// Closed rounds that wait for their entry or heartbeat, oldest first.
    rounds: VecDeque<Round>,
    /// The next entry is not proposed before then.
    next_entry_at: Time,
}

impl Service {
    /// `database` must have a record table.
    pub(crate) fn new(database: Database, raft_log: &RaftLog, follows_outage: bool) -> Self {
        Self {
            term: raft_log.raft.term(),
            queue: Queue::default(),
            read_index: ReadIndex::default(),
            is_sweep_due: true,
            proposals: 0,
            callers: BTreeSet::new(),
            disk_shortage: DiskShortage::default(),
            filled_at: None,
            bucket: raft_log.bucket(),
            awaited: raft_log.raft.last().index,
            database,
            running: None,
            steps_left: TURN_STEPS,
            has_swept: false,
            owed_until: Time::NEVER,
            catch_up_until: if follows_outage { Time::NEVER } else { Time(0) },
            looked_ahead: 0,
            prefetched: 0,
            gathering: Round::default(),
            immediate: Round::default(),
            rounds: VecDeque::new(),
            next_entry_at: Time(0),
        }
    }

    /// Queues a call. Another node's job is dropped if the group's language can't read it.
    pub(crate) fn take(
        &mut self,
        from: NodeId,
        mut request: CallRequest,
        is_confirmed: bool,
        share: &BudgetShare,
        site: &Site,
    ) {
        if from != site.id {
            let Some(job) = self.database.languages().check(request.job) else {
                return;
            };
            request.job = job;
        }
        self.callers.insert(from);
        // Finding the table of another node's job takes time, and matters only if the job has to wait.
        let table = match request.job.tables().first() {
            Some(table) => Some(table.name.clone()),
            None if from != site.id && self.queue.has_work() => self.database.languages().table_of(&request.job),
            None => None,
        };
        self.queue.push(from, request, table, is_confirmed, share, site);
    }

    /// The client of a blocking call has gone.
    pub(crate) fn cancel(&mut self, call: CallId) {
        self.queue.close(call);
        self.is_sweep_due |= self.database.on_cancelled(call);
    }

    /// The memory that the service holds beside the log. The size of the running job is the estimate for what it will
    /// write.
    pub(crate) fn held(&self) -> Held {
        let queued = self.running.as_ref().and_then(|running| running.queued.as_ref());
        let job_bytes = queued.map_or(0, |queued| queued.job.as_bytes().len());
        Held {
            undecided: (self.open_bytes() + job_bytes) as u64,
            ..self.queue.held()
        }
    }

    /// About how many bytes of records the next entry has so far.
    fn open_bytes(&self) -> usize {
        self.database.table().open_bytes()
    }

    /// The memory that this leader's writes hold until they are applied.
    fn backlog_bytes(&self, raft_log: &RaftLog) -> u64 {
        let held = self.held().plus(raft_log.held());
        held.unstored + held.undecided
    }

    fn may_write(&self, raft_log: &RaftLog) -> bool {
        let is_admitted = raft_log.share.for_writes().admits(self.backlog_bytes(raft_log));
        (is_admitted && !raft_log.share.is_overlong(raft_log.raft.unloaded_bytes()))
            || active(Mutant::IgnoresBackpressure)
    }

    /// True if this group's jobs wait because other groups hold the backlog budget.
    pub(crate) fn is_starved(&self, raft_log: &RaftLog) -> bool {
        let budget = raft_log.share.for_writes();
        let own = self.backlog_bytes(raft_log);
        self.queue.has_work() && self.running.is_none() && budget.is_little(own) && !budget.admits(own)
    }

    /// True if the running job began at least [`LONG_JOB_MS`] ago.
    pub(crate) fn is_in_long_job(&self, now: Time) -> bool {
        let is_long = |running: &Running| running.deadline <= now.plus_ms(JOB_MS_MAX - LONG_JOB_MS);
        self.running.as_ref().is_some_and(is_long)
    }

    /// True if a transfer of leadership would abort a transaction with a wide lock, which covers a range of slots. That
    /// holds beyond the job that prepares or ends the lock, until its round is over: a leader that hands over begins no
    /// further round.
    pub(crate) fn has_wide_transaction(&self, raft_log: &RaftLog) -> bool {
        let is_awaited = |round: &Round| round.may_end_wide_lock && !round.is_over(raft_log, &self.read_index);
        self.database.holds_wide_lock()
            || self.running.as_ref().is_some_and(|running| running.may_end_wide_lock)
            || self.gathering.may_end_wide_lock
            || self.rounds.iter().any(is_awaited)
    }

    /// Runs jobs until one must wait for the store, or the turn's work is done.
    pub(crate) fn run(
        &mut self,
        raft_log: &mut RaftLog,
        mut storage: Option<&mut (dyn CachedRecords + '_)>,
        site: &mut Site,
    ) {
        // Jobs wait for an entry, or for the memory that applying frees.
        if raft_log.applied() < self.awaited || !self.may_write(raft_log) {
            raft_log.apply_now(site);
        }
        while self.steps_left > 0 {
            if self.running.is_none() {
                self.running = self.begin(raft_log, site);
            }
            if let Some(storage) = &storage {
                self.prefetch(&**storage);
            }
            if !self.step(&raft_log.share, storage.as_deref_mut(), site) {
                return;
            }
        }
    }

    /// One step of the job that runs; false if there is none, or it waits for the store.
    fn step(
        &mut self,
        share: &BudgetShare,
        mut storage: Option<&mut (dyn CachedRecords + '_)>,
        site: &mut Site,
    ) -> bool {
        let Some(running) = &mut self.running else { return false };
        let given = match &mut running.state {
            State::Ready(given) => given,
            State::Writing(..) => return self.write_slice(share, site),
            State::Getting(..) | State::Scanning(..) | State::ScanningIntact(..) => return false,
        };
        let mut given = std::mem::take(given);
        let extra_ms = || u64::from(self.database.extra_ms());
        if site.now.time >= running.deadline && site.now.time >= running.deadline.plus_ms(extra_ms()) {
            given = Given::Nothing;
            running.deadline = Time::NEVER;
            let after_ms = JOB_MS_MAX + extra_ms();
            self.database.abort(Error::Stopped { after_ms });
        }
        if let Some((key, storage)) = running.loaded.take().zip(storage.as_deref_mut()) {
            storage.forget(&key);
        }
        let hits = self.database.table().hits();
        let step = self.database.advance(given);
        // A read from the table counts as a step too.
        let steps = 1 + (self.database.table().hits() - hits) as usize;
        self.steps_left = self.steps_left.saturating_sub(steps);
        let steps = match &step {
            Step::Pause => TURN_STEPS,
            Step::Scan(range) => range.records_max as usize,
            Step::Get(_) | Step::Done(_) => steps,
        };
        running
            .queued
            .iter()
            .for_each(|queued| self.queue.charge(queued, steps));
        let state = match step {
            Step::Get(name) => self.get(&name, storage, site),
            Step::Scan(range) => self.scan(range, site),
            Step::Pause => {
                self.steps_left = 0;
                State::Ready(Given::Nothing)
            }
            Step::Done(mut done) if done.writes.len() > SLICE_WRITES => {
                self.database.table().reserve(&done.writes);
                let writes = std::mem::take(&mut done.writes);
                State::Writing(Box::new(done), writes.into_iter())
            }
            Step::Done(done) => {
                self.finish(done, share, site);
                return true;
            }
        };
        self.set_state(state);
        true
    }

    /// True if the round that is being gathered takes no further job.
    fn is_full(&self) -> bool {
        let gathered = (self.open_bytes() + self.gathering.bytes + self.immediate.bytes) as u64;
        gathered >= RAFT_APPEND_BYTES_MAX || self.gathering.is_large
    }

    fn may_begin(&self, raft_log: &RaftLog) -> bool {
        !self.is_full() && (raft_log.stored() >= self.awaited || active(Mutant::ServesEarly))
    }

    /// True if a step of the sweep goes before the next client's job.
    fn sweeps_first(&self, now: Time) -> bool {
        !self.has_swept
            || (now < self.owed_until && self.database.is_sweep_owed())
            || (now < self.catch_up_until && self.database.has_expired_left() && !active(Mutant::ServesBeforeSweep))
    }

    fn begin(&mut self, raft_log: &RaftLog, site: &mut Site) -> Option<Running> {
        self.database.table().on_stored(if active(Mutant::UnpinnedEarly) {
            raft_log.applied()
        } else {
            raft_log.stored()
        });
        if !self.may_begin(raft_log) {
            return None;
        }
        let now = site.now.time;
        // The expiry sweep does one step in each round, extra steps when writers outrun it, and more while no
        // client waits.
        let queued = if !self.may_write(raft_log) {
            // Reads add nothing to the log, so they continue while writes wait for memory.
            Some(self.queue.pop_read(now)?)
        } else if self.is_sweep_due && self.sweeps_first(now) {
            None
        } else {
            self.queue.pop(now)
        };
        if queued.is_none() && !self.is_sweep_due {
            return None;
        }
        self.owed_until = match queued {
            Some(_) => Time::NEVER,
            None => self.owed_until.min(now.plus_ms(OWED_MS_MAX)),
        };
        self.catch_up_until = match queued {
            Some(_) => Time(0),
            None => self.catch_up_until.min(now.plus_ms(CATCH_UP_MS)),
        };
        let context = JobContext {
            may_wait: queued.as_ref().is_some_and(|queued| now < queued.wait_ends),
            asker: queued.as_ref().map(QueuedCall::asker).unwrap_or_default(),
            majority_has_room: !self.disk_shortage.has_lasted(now),
            ..job_context(raft_log, site)?
        };
        let is_of_coordinator = queued
            .as_ref()
            .is_some_and(|queued| queued.job.language() == GROUP_LANGUAGE);
        let may_end_wide_lock = is_of_coordinator && self.database.holds_wide_lock();
        match &queued {
            Some(queued) if active(Mutant::LeaderForgetsAnswers) => {
                let caller = queued.call.caller ^ self.term;
                self.database
                    .begin(CallId { caller, ..queued.call }, &queued.job, context);
            }
            Some(queued) => self.database.begin(queued.call, &queued.job, context),
            None => self.database.begin_sweep(context),
        }
        let keys = queued.as_ref().map(|queued| self.database.later_keys(&queued.job));
        let is_committed = self.open_bytes() == 0 && raft_log.raft.committed() == raft_log.raft.last().index;
        let is_confirmed = queued.as_ref().is_some_and(|queued| queued.is_confirmed);
        let awaits_round = self.filled_at.is_none() && self.database.group_slots().is_some();
        Some(Running {
            needs_no_round: is_confirmed
                && !awaits_round
                && (is_committed || active(Mutant::ConfirmedReadShowsUncommitted)),
            ahead: self.prefetch_heads(&keys.unwrap_or_default()),
            has_told: false,
            loaded: None,
            may_end_wide_lock,
            queued,
            // A prepared transaction must be applied, however long that takes.
            deadline: if is_of_coordinator {
                Time::NEVER
            } else {
                now.plus_ms(JOB_MS_MAX)
            },
            state: State::Ready(Given::Nothing),
        })
    }

    fn has_round(&self, raft_log: &RaftLog) -> bool {
        let Round { answers, jobs, .. } = &self.gathering;
        let has_gathered = self.open_bytes() > 0 || !answers.is_empty() || !jobs.is_empty();
        has_gathered && !self.is_writing() && self.may_overlap() && raft_log.raft.may_propose()
    }

    /// A round costs each member a sync and two messages, however few jobs it has. So a smaller one does not follow on
    /// the heels of a larger one, but goes on gathering until that is over.
    fn may_overlap(&self) -> bool {
        let is_no_smaller = |last: &Round| self.gathering.answers.len() >= last.answers.len() || self.is_full();
        self.rounds.len() < ROUNDS_MAX && self.rounds.back().is_none_or(is_no_smaller)
    }

    /// Renews the allowance of steps for a new turn of the node. So many groups of this bucket share it.
    pub(crate) fn renew_steps(&mut self, groups: usize) {
        self.steps_left = (TURN_STEPS / groups.max(1)).max(GROUP_STEPS_MIN);
    }

    /// Ends the node's turn: closes the gathered round, and proposes its entry or sends its heartbeat.
    pub(crate) fn end_turn(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        self.look_ahead(site);
        self.read_index.ask_all_if_late(raft_log, site);
        if !self.has_round(raft_log) || site.now.time < self.next_entry_at {
            return;
        }
        assert_eq!(
            self.term,
            raft_log.raft.term(),
            "jobs are logged in the term in which they ran"
        );
        let mut round = std::mem::take(&mut self.gathering);
        if self.open_bytes() > 0 {
            self.database.table().log(|entry| {
                let proposed = raft_log.act(site, |raft, _, out| raft.propose(entry, out));
                proposed.expect("it may propose")
            });
            self.proposals += 1;
            if raft_log.share.is_long(raft_log.raft.unloaded_bytes()) {
                self.next_entry_at = site.now.time.plus_ms(LONG_LOG_GAP_MS);
            }
        } else {
            // No entry will prove that this member still led when the jobs ran, so a heartbeat must.
            round.heartbeat = self.read_index.send_heartbeat(raft_log, site);
        }
        // The expiry sweep goes before clients again once some of them have had their turn.
        self.has_swept &= round.answers.is_empty();
        round.index = raft_log.raft.last().index;
        if round.is_large {
            self.awaited = round.index;
        }
        self.filled_at = self
            .filled_at
            .or_else(|| self.database.group_slots().map(|_| round.index));
        if active(Mutant::ReadUnconfirmed) {
            round.heartbeat = 0;
        } else if active(Mutant::EarlierHeartbeatConfirms) {
            round.heartbeat = round.heartbeat.saturating_sub(1);
        } else if active(Mutant::UncommittedShown) && round.heartbeat > 0 {
            return self.rounds.push_front(Round { index: 0, ..round });
        }
        self.rounds.push_back(round);
    }

    /// True if messages wait for their round to be committed.
    pub(crate) fn has_unpublished(&self) -> bool {
        self.rounds.iter().any(|round| !round.published.is_empty())
    }

    /// The next round whose answers may be sent.
    pub(crate) fn take_round(&mut self, raft_log: &RaftLog) -> Option<Round> {
        if active(Mutant::FollowUpBeforeCommit) && !self.gathering.jobs.is_empty() {
            return Some(Round {
                jobs: std::mem::take(&mut self.gathering.jobs),
                ..Round::default()
            });
        }
        let is_over = |round: &mut Round| round.is_over(raft_log, &self.read_index);
        let round = match self.rounds.pop_front_if(is_over) {
            Some(round) => round,
            None if self.immediate.answers.is_empty() => return None,
            None => {
                self.has_swept = false;
                std::mem::take(&mut self.immediate)
            }
        };
        // In a later term, another entry may have been committed at the round's index.
        assert_eq!(
            self.term,
            raft_log.raft.term(),
            "jobs are answered in the term in which they ran"
        );
        round.answers.iter().for_each(|(_, call, _)| self.queue.close(*call));
        Some(round)
    }

    /// When the service next needs a turn.
    pub(crate) fn due(&self, raft_log: &RaftLog, now: Time) -> Time {
        let may_run_job = self.running.is_none() && self.may_begin(raft_log) && self.may_write(raft_log);
        // Jobs can be ready although steps are left: immediate answers may have filled the round, and have left
        // since.
        let of_jobs = if self.steps_left == 0 || (may_run_job && self.queue.has_work()) {
            now
        } else if self.has_round(raft_log) {
            now.max(self.next_entry_at)
        } else if may_run_job {
            self.queue.blocked.due()
        } else {
            Time::NEVER
        };
        of_jobs.min(self.read_index.due())
    }
}
