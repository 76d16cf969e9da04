//! The clients of a split bucket, whose keys are shared out among several Raft groups. They send transactions of
//! [`Step`]s on lists and leases (keys with a ttl and a fencing token). Each has one call in flight, at any node, and
//! goes on to its next call if the answer takes too long.

use std::collections::BTreeMap;

use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::{Certainty, Outcome};

use crate::checkers::{Violation, bounds};
use crate::consistent::history::call::{Call, CallFate, Shape};
use crate::consistent::split::history::entries_in;
use crate::consistent::split::queues::Queues;
use crate::consistent::split::readers::Readers;
use crate::consistent::split::renames::Renames;
use crate::consistent::split::scans::Scans;
use crate::consistent::split::tracker::Tracker;
use crate::coverage::SplitEvent;
use crate::excuses::Excuse;
use crate::languages::lists::{LEASE_MS_MAX, MOVING_LEASE, Script, Step, answers_in};
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::consistent::{BUCKET, GroupPlan};
use crate::setup::kinds::RunKind;
use crate::workloads::closed_loop::ClosedLoop;
use crate::world::World;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_045;
pub(super) const TIMEOUT_MS: u32 = 5_000;
/// A job's time limit of four seconds, less the drift and the rounding of a clock.
const STOPPED_AFTER_US_MIN: u64 = 3_995_000;
/// A loose key is one that a single call writes, for flushes to delete. With more of them, the final listing of all
/// keys would exceed its time limit.
const LOOSE_KEYS_MAX: usize = 200;

/// The list that a client has read last, which its next transaction may watch.
#[derive(Clone)]
struct LastRead {
    list: u8,
    revision: u64,
    length: usize,
}

#[derive(Clone, Default)]
struct Client {
    watch: Option<LastRead>,
    /// If its call is conditional on a list (`Step::Unchanged`): the length that the list must still have if it runs.
    watched: Option<usize>,
}

pub(in crate::consistent) struct ListClients {
    /// All calls so far, by number.
    pub calls: Vec<Call>,
    /// The transaction of each call.
    pub(super) jobs: Vec<Script>,
    /// The unanswered requests, each with its index in `calls`.
    pub open: BTreeMap<RequestId, usize>,
    /// A leader that a fault has hit, to which clients send only reads.
    pub only_reads_at: Option<usize>,
    pub(super) readers: Readers,
    pub(super) scans: Scans,
    pub(super) renames: Renames,
    pub(super) queues: Queues,
    pub(super) tracker: Tracker,
    /// The checker's own command, and its outcome once it has ended.
    pub(super) asked: Option<(RequestId, Option<Outcome>)>,
    clients: Vec<Client>,
    closed_loop: ClosedLoop<()>,
    rng: Rng,
    /// The calls that only read, in percent.
    reads: u64,
    /// The calls that have written loose keys, or tried to.
    puts: Vec<u64>,
}

impl ListClients {
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let count = world.setup.load.clients;
        let closed_loop = ClosedLoop::calling_from(plan.first_call_us, world);
        let has_queues = !world.setup.kind.has_rescue() && world.setup.kind != RunKind::Flushes;
        Self {
            calls: Vec::new(),
            jobs: Vec::new(),
            open: BTreeMap::new(),
            only_reads_at: None,
            readers: Readers::new(plan, world),
            scans: Scans::new(plan.first_call_us, world),
            renames: Renames::new(plan, world),
            queues: Queues::new(has_queues, plan.first_call_us, world),
            tracker: Tracker::new(plan.first_call_us, world),
            asked: None,
            clients: vec![Client::default(); count],
            closed_loop,
            rng: Rng::new(world.setup.seed, STREAM),
            reads: plan.reads,
            puts: Vec::new(),
        }
    }

    /// A client makes its next call. The answer to its last one is still judged if it comes.
    pub(super) fn send_next(&mut self, client: usize, wait: u64, world: &mut World) {
        if !self.closed_loop.is_call_due(client, wait, world) {
            return;
        }
        let host = self.rng.index(world.hosts.len());
        let steps = self.draw(client, host, world.setup.load.keys as u8);
        let request = match world.setup.group.as_ref() {
            Some(plan) if world.setup.kind == RunKind::Flushes => {
                let (steps, is_stale) = self.vary(client, steps, plan, world.setup.load.keys as u8);
                self.send_as(host, steps, is_stale, world)
            }
            _ => self.send(host, steps, world),
        };
        if request.is_some() && world.setup.is_calm() {
            // Impatient clients may send more transactions than a hot key can serve.
            self.closed_loop.note_sent(client, request, ());
            self.closed_loop
                .wake_on_tick(client, u64::from(TIMEOUT_MS) * 1_000, world);
        } else {
            self.closed_loop.await_answer(client, request, &mut self.rng, world);
        }
    }

    /// Sends a transaction; `None` if nobody listens at that host.
    pub(super) fn send(&mut self, host: usize, steps: Vec<Step>, world: &mut World) -> Option<RequestId> {
        self.send_as(host, steps, false, world)
    }

    fn send_as(&mut self, host: usize, steps: Vec<Step>, is_stale: bool, world: &mut World) -> Option<RequestId> {
        let number = self.calls.len() as u64;
        let script = Script { number, steps };
        let call = command::Call {
            bucket: BUCKET,
            job: script.job(),
            wait_ms: 0,
            options: Options {
                timeout_ms: Some(TIMEOUT_MS),
                stale: is_stale,
                ..Options::default()
            },
        };
        let began_us = world.now_us;
        let request = world.request(host, Command::Call(call))?;
        let shape = if script.may_write() {
            Shape::Transaction(None)
        } else if is_stale {
            world.split_meets(SplitEvent::StaleRead);
            Shape::Stale
        } else {
            Shape::Read
        };
        self.puts
            .extend(matches!(script.steps[0], Step::Put(_)).then_some(number));
        self.open.insert(request, self.calls.len());
        self.calls.push(Call {
            about: format!("{:?}", script.steps),
            ..Call::new(self.calls.len(), host, shape, began_us)
        });
        self.jobs.push(script);
        Some(request)
    }

    pub(super) fn end(&mut self, request: RequestId, outcome: &Outcome, world: &mut World) -> Result<(), Violation> {
        let call = &mut self.calls[self.open.remove(&request).expect("only these clients ask")];
        let must_serve = world.setup.is_calm() && !world.is_removed(call.host);
        let (fate, is_explained) = match outcome {
            Outcome::Replies(replies, _) => match answers_in(replies) {
                Ok(answers) if answers.is_empty() => (CallFate::Nil, true),
                Ok(answers) => (CallFate::Ran(0, answers), true),
                Err(error) => (CallFate::NotApplied, is_explained(&error, call.began_us, world)),
            },
            Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied => {
                (CallFate::NotApplied, !must_serve)
            }
            _ => (CallFate::Unknown, !must_serve),
        };
        call.ended_us = if fate == CallFate::Unknown {
            u64::MAX
        } else {
            world.now_us
        };
        call.fate = fate;
        if !is_explained {
            return Violation::new("availability", format!("no fault explains {outcome:?}: {call}"));
        }
        if self.jobs[call.number].is_flush() && matches!(call.fate, CallFate::Ran(..)) {
            world.split_meets(SplitEvent::Flush);
        }
        bounds::check_time(call.host, call.began_us, TIMEOUT_MS.into(), world)?;
        if let Some(client) = self.closed_loop.client_of(request) {
            self.clients[client].learn(call, &self.jobs[call.number].steps, world)?;
            self.closed_loop.think(client, &mut self.rng, world);
        }
        Ok(())
    }

    /// Adapts a call to a run about flushes. Calls about loose keys, and flushes, take the place of those about leases,
    /// which a flush would end early. Also returns whether the call may be stale.
    fn vary(&mut self, client: usize, steps: Vec<Step>, plan: &GroupPlan, lists: u8) -> (Vec<Step>, bool) {
        let has_lease = matches!(steps[0], Step::Lease(..) | Step::Extend(..));
        if !has_lease && self.rng.percent(75) {
            let only_reads = steps.iter().all(|step| matches!(step, Step::Read(_)));
            return (steps, only_reads && self.rng.percent(plan.stale_reads));
        }
        self.clients[client].watched = None;
        let steps = if self.rng.percent(plan.flushes) {
            [Step::Flush].into_iter().chain((0..lists).map(Step::Append)).collect()
        } else if self.puts.is_empty() || (self.puts.len() < LOOSE_KEYS_MAX && self.rng.percent(55)) {
            vec![Step::Put(self.calls.len() as u64)]
        } else {
            let age = self.rng.log_between(1, self.puts.len() as u64) as usize;
            vec![Step::Get(self.puts[self.puts.len() - age])]
        };
        (steps, false)
    }

    fn draw(&mut self, client: usize, host: usize, count: u8) -> Vec<Step> {
        let mut lists = Vec::from_iter(0..count);
        let rng = &mut self.rng;
        (1..lists.len()).for_each(|last| lists.swap(last, rng.index(last + 1)));
        lists.truncate(rng.pick(&[1, 1, 2, 2, 2, 3, 8]));
        let watch = self.clients[client].watch.take();
        let client = &mut self.clients[client];
        client.watched = None;
        if self.only_reads_at == Some(host) || rng.percent(self.reads) {
            return lists.into_iter().map(Step::Read).collect();
        } else if let Some(LastRead { list, revision, length }) = watch
            && rng.percent(30)
        {
            client.watched = Some(length);
            let other = (list + 1) % count;
            return vec![Step::Unchanged(list, revision), Step::Read(list), Step::Append(other)];
        }
        let leases = [0, if self.renames.is_calling { MOVING_LEASE } else { 1 }];
        let lease = leases[rng.below(2) as usize];
        let ms = rng.log_between(20, LEASE_MS_MAX);
        match rng.below(10) {
            0 | 1 => vec![Step::Chase(lists[0], count)],
            2 => vec![rng.pick(&[Step::Lease(lease, ms), Step::Extend(lease, ms)])],
            3 | 4 => vec![
                rng.pick(&[Step::Lease(lease, ms), Step::Extend(lease, ms)]),
                Step::Append(lists[0]),
            ],
            _ => {
                let step = |(position, list)| {
                    if position == 0 || rng.percent(60) {
                        Step::Append(list)
                    } else {
                        Step::Read(list)
                    }
                };
                lists.into_iter().enumerate().map(step).collect()
            }
        }
    }
}

impl Client {
    fn learn(&mut self, call: &Call, steps: &[Step], world: &World) -> Result<(), Violation> {
        let CallFate::Ran(_, answers) = &call.fate else {
            return Ok(());
        };
        let length = |answer: &[i64]| answer.len() / 2 - 1;
        if self.watched.is_some_and(|watched| watched != length(&answers[1])) {
            return Violation::new("watch", format!("its list has changed since it was watched: {call}"));
        }
        if let Some((&Step::Read(list), answer)) = steps.iter().zip(answers).next_back() {
            // A real WATCH is never stale. A follower does not know which keys are locked, so its revision (write
            // counter) may be above that of a transaction which has yet to write the list. So after a stale read the
            // client watches from the list's own revision, as with an `ETag`.
            let revision = match call.shape {
                Shape::Stale => {
                    world.coverage.excuse(Excuse::WatchAfterStaleRead);
                    entries_in(answer).last().map_or(0, |last| last.revision)
                }
                _ => answer[1] as u64,
            };
            self.watch = Some(LastRead {
                list,
                revision,
                length: length(answer),
            });
        }
        Ok(())
    }
}

/// True if a fault of this run may end a job with this error.
fn is_explained(error: &str, began_us: u64, world: &World) -> bool {
    if world.setup.kind.has_rescue() && error == "Damaged" {
        // A rescue founds a group again from a surviving member, which may lack records. If no survivor does, the final
        // calls still report such an error.
        return true;
    }
    if error.starts_with("Stopped") {
        // A job's reads wait for other nodes, so a delay during this very call can use up the job's time.
        let was_held_up = world.held_up_until_us > began_us || world.hosts.iter().any(|host| host.is_paused);
        let is_excused = was_held_up && world.now_us - began_us >= STOPPED_AFTER_US_MIN;
        if is_excused {
            world.coverage.excuse(Excuse::StoppedTransaction);
        }
        return is_excused;
    }
    let fails_reads = |fault: &FaultKind| {
        matches!(
            fault,
            FaultKind::FailingReads | FaultKind::FailingSync | FaultKind::BitFlip
        )
    };
    error == "Unreadable" && world.setup.faults.iter().any(fails_reads)
}
