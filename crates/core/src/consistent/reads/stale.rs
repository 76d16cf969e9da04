//! Stale reads: a follower runs read-only jobs (batches of commands) on its own records, with bounded staleness and
//! without contacting the leader.
//!
//! No entry is applied while a job runs, so it sees the bucket as of one committed entry. The follower must lack no
//! records, and must have applied a commit index that a leader reported at most [`STALE_MS_MAX`] ago. Whatever it can't
//! answer goes to the leader like any other call. So does a job that meets an expired key: an entry that is yet to be
//! applied may have renewed it.
//! etcd's serializable reads promise no such bound, so they are served at any age while no leader is known.

use torc_txn::{CallId, Database, Direction, Done, Ending, Error, Given, JobContext, Languages, Step};

use crate::base::id::Token;
use crate::base::limits::{JOB_MS_MAX, STALE_MS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::calls::Calls;
use crate::consistent::job_context::{database_of, job_context};
use crate::consistent::raft_log::RaftLog;
use crate::consistent::reads::stalls::Stalls;
use crate::consistent::settings::TURN_STEPS;
use crate::consistent::{lost_ranges, records};
use crate::model::key::RecordKey;
use crate::model::outcome::Answered;
use crate::model::storage::{StoreError, StoreReply};
use crate::protocol::consistent::Answer;
use crate::raft::ELECTION_TIMEOUT_MS;
use crate::site::Site;

#[derive(Debug)]
struct Running {
    call: CallId,
    deadline: Time,
    state: State,
}

#[derive(Debug)]
enum State {
    Ready(Given),
    Getting(Token, RecordKey),
    Scanning(Token, Direction),
    /// The store could not read something.
    Failed,
}

#[derive(Debug)]
pub(crate) struct StaleReader {
    /// The records may have any age.
    pub is_unbounded: bool,
    /// All reads go to the leader until then.
    pub paused_until: Time,
    /// The member's records are recent enough for stale reads until then.
    serves_until: Time,
    /// A commit index of the leader that the records have yet to reach, and what `serves_until` becomes once they have.
    goal: Option<(u64, Time)>,
    /// Detects that this process was paused, after which the leader's messages may be old.
    stalls: Stalls,
    /// The state machine, with the last entry that was stored when it was opened. It caches the bucket's root record
    /// (its bookkeeping), so it is reopened after any further entry.
    database: Option<(u64, Database)>,
    running: Option<Running>,
    /// How many more steps of the state machine may run in this *turn*, which lasts until the node's next tick.
    steps_left: usize,
}

impl StaleReader {
    /// A reader that serves nothing until it has heard from a leader.
    pub(crate) fn new(raft_log: &mut RaftLog) -> Self {
        raft_log.is_read = false;
        Self {
            is_unbounded: false,
            paused_until: Time(0),
            serves_until: Time(0),
            goal: None,
            stalls: Stalls::default(),
            database: None,
            running: None,
            steps_left: TURN_STEPS,
        }
    }

    /// A message of the leader says how far the log is committed.
    pub(crate) fn on_leader_commit(&mut self, index: u64, now: Time) {
        self.aim_at(index, now.plus_ms(STALE_MS_MAX), now);
    }

    /// Records the commit index while this member leads. It may have lost its majority up to an election timeout ago,
    /// so the index counts as that old.
    pub(crate) fn on_own_commit(&mut self, index: u64, now: Time) {
        self.aim_at(index, now.plus_ms(STALE_MS_MAX - ELECTION_TIMEOUT_MS), now);
    }

    /// Extends the time for stale reads: this member is quiescent (idle, without heartbeats), and so was its leader at
    /// `at`. Their logs were equal, and fully applied.
    pub(crate) fn on_quiescent(&mut self, at: Time) {
        self.serves_until = self.serves_until.max(at.plus_ms(STALE_MS_MAX));
    }

    fn aim_at(&mut self, index: u64, until: Time, now: Time) {
        self.stalls.record_awake(now);
        // Under steady writes the records never reach the newest index, so an older goal is kept until it expires.
        if !self.stalls.is_in_doubt(now) && self.goal.is_none_or(|(_, until)| until <= now) {
            self.goal = Some((index, until));
        }
    }

    /// True if this member can serve stale reads now. A leader does not: it runs them as linearizable reads.
    pub(crate) fn serves(&self, raft_log: &RaftLog, now: Time) -> bool {
        let is_recent = now < self.serves_until || (active(Mutant::StaleForEver) && self.serves_until > Time(0));
        let is_caught_up = raft_log.missing.is_none() || active(Mutant::StaleWhileLacking);
        // No entry is applied during a read, so a follower that lags leaves reads to the leader.
        let keeps_up = self.running.is_some() || !raft_log.is_overdue(now);
        let is_fresh = (is_recent || self.is_unbounded) && now >= self.paused_until;
        is_fresh && is_caught_up && keeps_up && raft_log.is_member() && !raft_log.is_leading()
    }

    /// Runs the stale reads among the calls until one needs the store, or the turn's work is done.
    pub(crate) fn run(
        &mut self,
        calls: &mut Calls,
        raft_log: &mut RaftLog,
        languages: &Languages,
        n: u8,
        site: &mut Site,
    ) {
        self.stalls.record_awake(site.now.time);
        if raft_log.raft.is_quiescent() {
            // The group is idle, without heartbeats. Its leader resumes them before it knows whether it still has a
            // majority, so the first ones are distrusted, as after a stall of this process.
            self.stalls.begin();
        }
        if let Some((_, until)) = self.goal.take_if(|(index, _)| *index <= raft_log.stored()) {
            self.serves_until = until;
        }
        while self.steps_left > 0 && (self.running.is_some() || calls.next_local().is_some()) {
            if !self.serves(raft_log, site.now.time) || lost_ranges::exist(raft_log.bucket(), site) {
                self.running = None;
                self.database = None;
                calls.send_local_to_leader();
                break;
            }
            if self.running.is_none() && !self.begin(calls, raft_log, languages, site) {
                return;
            }
            let (Some(running), Some((_, database))) = (&mut self.running, &mut self.database) else {
                unreachable!("a job runs in a database");
            };
            let mut given = match &mut running.state {
                State::Ready(given) => std::mem::take(given),
                State::Getting(..) | State::Scanning(..) => return,
                State::Failed => {
                    self.give_up(calls);
                    raft_log.end_read(site);
                    continue;
                }
            };
            if site.now.time >= running.deadline {
                given = Given::Nothing;
                running.deadline = Time::NEVER;
                database.abort(Error::Stopped { after_ms: JOB_MS_MAX });
            }
            self.steps_left -= 1;
            match database.advance(given) {
                Step::Get(name) => {
                    let key = records::key_of(raft_log.bucket(), &name);
                    let token = records::get_to(records::wanted_depth(database), key.clone(), site);
                    running.state = State::Getting(token, key);
                }
                Step::Scan(range) => {
                    self.steps_left = self.steps_left.saturating_sub(range.records_max as usize);
                    let token = records::scan_names(raft_log.bucket(), &range, database, site);
                    running.state = State::Scanning(token, range.direction);
                }
                Step::Pause => self.steps_left = 0,
                Step::Done(done) => {
                    self.end(done, calls, n, site);
                    raft_log.end_read(site);
                }
            }
        }
        if self.running.is_none() && raft_log.is_read {
            raft_log.end_read(site);
        }
    }

    /// Begins the next stale read; false if none can begin now.
    fn begin(&mut self, calls: &mut Calls, raft_log: &mut RaftLog, languages: &Languages, site: &mut Site) -> bool {
        if !raft_log.begin_read(site) {
            return false;
        }
        let (Some(context), Some((call, job))) = (job_context(raft_log, site), calls.next_local()) else {
            calls.send_local_to_leader();
            raft_log.end_read(site);
            return false;
        };
        self.database.take_if(|(index, _)| *index != raft_log.stored());
        let open = || (raft_log.stored(), database_of(raft_log, languages, site));
        let context = JobContext {
            is_unlogged: true,
            time_ms: if active(Mutant::StaleReadShowsExpired) {
                0
            } else {
                context.time_ms
            },
            ..context
        };
        self.database.get_or_insert_with(open).1.begin(call, job, context);
        self.running = Some(Running {
            call,
            deadline: site.now.time.plus_ms(JOB_MS_MAX),
            state: State::Ready(Given::Nothing),
        });
        true
    }

    fn end(&mut self, done: Done, calls: &mut Calls, n: u8, site: &mut Site) {
        let is_pure = (done.writes.is_empty() && done.published.is_empty()) || active(Mutant::StaleReadExpires);
        match (done.ending, &self.running) {
            (Ending::Answered(replies), Some(running)) if is_pure => {
                let answered = Answered {
                    answered: 1,
                    n,
                    ..Answered::default()
                };
                calls.on_answer(running.call, Answer::Done(replies), answered, site);
                site.stats.stale_reads += 1;
                self.running = None;
            }
            _ => self.give_up(calls),
        }
    }

    /// Sends the running job to the leader instead. The state machine may remember what the job wrote, so it is
    /// dropped.
    fn give_up(&mut self, calls: &mut Calls) {
        self.database = None;
        if let Some(running) = self.running.take() {
            calls.send_to_leader(running.call);
        }
    }

    /// True if the job that runs waits for this answer of the store.
    pub(crate) fn awaits(&self, token: Token) -> bool {
        let state = self.running.as_ref().map(|running| &running.state);
        matches!(state, Some(State::Getting(asked, _) | State::Scanning(asked, _)) if *asked == token)
    }

    /// The store has answered the job that runs.
    pub(crate) fn on_stored(&mut self, reply: StoreReply, site: &mut Site) {
        let Some(running) = &mut self.running else { return };
        let given = match (&running.state, reply) {
            (_, StoreReply::Record(record)) => Some(Given::Record(record.as_deref().map(records::value_of))),
            (State::Getting(_, key), StoreReply::Failed(StoreError::Damaged)) => {
                site.record_damage(key);
                None
            }
            (State::Scanning(_, direction), reply) => records::checked_page_in(reply, site)
                .filter(|page| page.damaged.is_empty())
                .map(|page| Given::Page(records::named(&page, *direction))),
            (State::Getting(..) | State::Ready(_) | State::Failed, _) => None,
        };
        running.state = given.map_or(State::Failed, State::Ready);
    }

    /// Renews the allowance of steps for the node's next turn.
    pub(crate) fn end_turn(&mut self) {
        self.steps_left = TURN_STEPS;
    }

    /// When the reader next needs a turn: at once if it has run out of steps.
    pub(crate) fn due(&self, now: Time) -> Time {
        if self.steps_left == 0 { now } else { Time::NEVER }
    }
}
