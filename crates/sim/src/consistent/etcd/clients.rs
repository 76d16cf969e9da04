//! The simulated clients of an etcd bucket. Each has one request under way, and sends its jobs as a node's port does.

use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};

use prost::Message;
use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_etcd::client::{self, Deleting, Ranging, RangingStep};
use torc_etcd::protocol::keys::successor;
use torc_etcd::protocol::messages::kv::RangeResponse;
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Code, Error, Reply};
use torc_txn::Job;

use crate::checkers::Violation;
use crate::consistent::etcd::checker::Checker;
use crate::consistent::etcd::request::{Request, draw_key, draw_range, is_in_steps};
use crate::consistent::etcd::watcher::{Purpose, Watcher};
use crate::consistent::history::call::{Call, Shape};
use crate::consistent::run::workload::WATCHER;
use crate::rng::Rng;
use crate::setup::consistent::{BUCKET, GroupPlan};
use crate::workloads::closed_loop::ClosedLoop;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 59_000;
const TIMEOUT_MS: u32 = 5_000;
const WATCHERS: usize = 2;
/// How long the shared job of a hub waits for events.
const WAIT_MS: u64 = 500;

/// A job that is under way.
pub(super) enum Open {
    Call {
        call: usize,
        jobs: Jobs,
    },
    Watch {
        watcher: usize,
        connection: u64,
        purpose: Purpose,
    },
}

/// What makes the jobs of a request.
pub(super) enum Jobs {
    One,
    Range(Ranging),
    Deletion(Deleting),
}

pub(crate) struct EtcdClients {
    /// The requests, for the trace. They have the same numbers in the checker.
    pub(super) calls: Vec<Call>,
    pub(super) checker: Checker,
    pub(super) watchers: Vec<Watcher>,
    pub(super) open: BTreeMap<RequestId, Open>,
    /// A leader that a fault has hit, to which clients send only reads.
    pub(super) only_reads_at: Option<usize>,
    /// The last call that has succeeded.
    pub(super) answered: Option<usize>,
    /// The pages that follow those that clients have read.
    next_pages: Vec<Request>,
    closed_loop: ClosedLoop<()>,
    reads: u64,
    rng: Rng,
}

impl EtcdClients {
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        let closed_loop = ClosedLoop::calling_from(plan.first_call_us, world);
        world.schedule(plan.first_call_us, Event::Outside(Alarm::Client(WATCHER, 0)));
        Self {
            calls: Vec::new(),
            checker: Checker::new(),
            watchers: Vec::from_iter((0..WATCHERS).map(|_| Watcher::new(rng.index(world.hosts.len())))),
            open: BTreeMap::new(),
            only_reads_at: None,
            answered: None,
            next_pages: Vec::new(),
            closed_loop,
            reads: plan.reads / 2,
            rng,
        }
    }

    /// A client sends its next request. The answer to its last one is still judged if it comes.
    pub(super) fn send_next(&mut self, client: usize, wait: u64, world: &mut World) {
        if !self.closed_loop.is_call_due(client, wait, world) {
            return;
        }
        let host = self.rng.index(world.hosts.len());
        let request = if self.only_reads_at == Some(host) || self.rng.percent(self.reads) {
            self.draw_read()
        } else {
            self.draw_write()
        };
        let id = self.send(host, request, world);
        self.closed_loop.await_answer(client, id, &mut self.rng, world);
    }

    fn draw_read(&mut self) -> Request {
        self.next_pages.pop().unwrap_or_else(|| {
            let past = self.rng.between(1, self.checker.told as u64) as i64;
            Request::Range {
                keys: draw_range(&mut self.rng),
                revision: self.rng.pick(&[0, 0, past, self.checker.compacted]),
                limit: self.rng.pick(&[0, 0, 1, 3]),
            }
        })
    }

    fn draw_write(&mut self) -> Request {
        let rng = &mut self.rng;
        let checker = &self.checker;
        let leases = checker.open_leases();
        let lease = if leases.is_empty() { 0 } else { rng.pick(&leases) };
        match rng.below(100) {
            0..8 => Request::Delete(draw_range(rng)),
            8..12 => Request::Compact(rng.between(1, checker.told as u64) as i64),
            12..20 if leases.len() < 3 => Request::Grant {
                id: checker.sent.len() as i64 + 1,
                ttl: rng.pick(&[2, 3]),
            },
            12..32 if lease != 0 => Request::Renew(lease),
            32..34 if lease != 0 => Request::Revoke(lease),
            _ => {
                let mut keys = Vec::from_iter((0..rng.pick(&[1, 1, 1, 5])).map(|_| draw_key(rng)));
                keys.sort();
                keys.dedup();
                let known = checker.history.keys_at(checker.told).get(&keys[0]);
                Request::Put {
                    lease: rng.pick(&[0, 0, lease]),
                    if_modified_at: rng.percent(30).then(|| known.map_or(0, |kv| kv.mod_revision)),
                    keys,
                }
            }
        }
    }

    /// Sends a request; `None` if nobody listens at that host.
    pub(super) fn send(&mut self, host: usize, request: Request, world: &mut World) -> Option<RequestId> {
        let call = self.checker.begin(request.clone(), world.now_us);
        let (method, bytes) = request.encode(call);
        let (job, jobs) = match method {
            Method::Range => {
                let mut ranging = Ranging::new(&bytes).expect("it is valid");
                if is_in_steps(call) {
                    ranging.measure_above(0);
                }
                (ranging.call().job, Jobs::Range(ranging))
            }
            Method::DeleteRange if let Some(mut deleting) = Deleting::new(&bytes).expect("it is valid") => {
                deleting.set_step_keys(1);
                (deleting.call().job, Jobs::Deletion(deleting))
            }
            _ => (client::Call::of(method, &bytes).expect("it is valid").job, Jobs::One),
        };
        let shape = if job.may_write() {
            Shape::Transaction(None)
        } else {
            Shape::Read
        };
        self.calls.push(Call {
            about: format!("{request:?}"),
            ..Call::new(call, host, shape, world.now_us)
        });
        let id = submit(host, job, 0, world)?;
        self.open.insert(id, Open::Call { call, jobs });
        Some(id)
    }

    /// The watchers act, and set their next alarm.
    pub(super) fn on_watchers_alarm(&mut self, world: &mut World) {
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        for watcher in 0..WATCHERS {
            if self.rng.percent(1) {
                self.watchers[watcher].move_to(self.rng.index(world.hosts.len()));
            }
            self.watchers[watcher].act(&self.checker, &mut self.rng, world.now_us);
            self.drive(watcher, world);
        }
        let at_us = world.now_us + self.rng.between(10_000, 300_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(WATCHER, 0)));
    }

    /// Sends the jobs that a watcher's node has ready.
    pub(super) fn drive(&mut self, watcher: usize, world: &mut World) {
        while let Some((purpose, job)) = self.watchers[watcher].next_job(self.rng.percent(20), world.now_us) {
            if !self.send_for(watcher, purpose, job, world) {
                return;
            }
        }
    }

    /// False if the watcher's node is down, so that its client moves on.
    fn send_for(&mut self, watcher: usize, purpose: Purpose, job: Job, world: &mut World) -> bool {
        let Watcher { host, connection, .. } = self.watchers[watcher];
        let wait_ms = if matches!(purpose, Purpose::Shared) { WAIT_MS } else { 0 };
        let Some(id) = submit(host, job, wait_ms, world) else {
            self.watchers[watcher].move_to(self.rng.index(world.hosts.len()));
            return false;
        };
        let open = Open::Watch {
            watcher,
            connection,
            purpose,
        };
        self.open.insert(id, open);
        true
    }

    pub(super) fn end(&mut self, id: RequestId, outcome: &Outcome, world: &mut World) -> Result<(), Violation> {
        let (reply, is_unknown) = match outcome {
            Outcome::Replies(replies, _) => (Reply::of(replies), false),
            Outcome::Failed(failure) => (Err(Error::NO_LEADER), failure.certainty == Certainty::Unknown),
            other => panic!("a call is answered with {other:?}"),
        };
        match self.open.remove(&id).expect("only these clients ask") {
            Open::Call { call, jobs } => self.end_call(id, call, jobs, reply, is_unknown, world),
            Open::Watch {
                watcher,
                connection,
                purpose,
            } if connection == self.watchers[watcher].connection => {
                let has_failed = reply.is_err();
                if let Some(mut catch_up) = self.watchers[watcher].on_reply(purpose, reply.ok()) {
                    let job = catch_up.job();
                    self.watchers[watcher].read_unless_stalled(&mut self.checker, world.now_us)?;
                    self.send_for(watcher, Purpose::CatchUp(catch_up), job, world);
                }
                self.watchers[watcher].read_unless_stalled(&mut self.checker, world.now_us)?;
                if !has_failed && world.now_us < world.setup.hostile_us {
                    self.drive(watcher, world);
                }
                Ok(())
            }
            Open::Watch { .. } => Ok(()),
        }
    }

    fn end_call(
        &mut self,
        id: RequestId,
        call: usize,
        mut jobs: Jobs,
        reply: Result<Reply, Error>,
        is_unknown: bool,
        world: &mut World,
    ) -> Result<(), Violation> {
        let host = self.calls[call].host;
        let next = match &mut jobs {
            Jobs::One => reply.map(Break),
            Jobs::Deletion(deleting) => {
                (deleting.on_reply(reply)).map(|end| end.map_or(Continue(deleting.call()), Break))
            }
            Jobs::Range(ranging) => match ranging.on_reply(reply) {
                Ok(RangingStep::Continue) => Ok(Continue(ranging.call())),
                Ok(RangingStep::Done { revision, response }) => {
                    let measured = ranging.measured().map(|(_, bytes)| bytes);
                    if measured.is_some_and(|bytes| bytes != response.encoded_len() as u64) {
                        return Violation::new("ranges", format!("{response:?} was measured as {measured:?} bytes"));
                    }
                    self.note_page(call, revision, &response);
                    Ok(Break(Reply::new(revision, &response)))
                }
                Err(error) => Err(error),
            },
        };
        let reply = match next {
            Ok(Continue(next)) => {
                let id = submit(host, next.job, 0, world);
                self.open.extend(id.map(|id| (id, Open::Call { call, jobs })));
                return Ok(());
            }
            Ok(Break(reply)) => Ok(reply),
            Err(error) => Err(error),
        };
        self.calls[call].about += &format!(" => {reply:?}");
        match reply {
            Ok(reply) => {
                self.checker.on_reply(call, &reply)?;
                self.answered = Some(call);
            }
            Err(error) => {
                let is_of_fault = matches!(error.code, Code::Unavailable | Code::ResourceExhausted | Code::DataLoss)
                    && (!world.setup.is_calm() || world.is_removed(host));
                if !is_of_fault && !self.checker.expects(call, &error) {
                    return Violation::new("availability", format!("nothing explains {}", self.calls[call]));
                } else if !is_unknown && error != Error::TIMED_OUT {
                    self.checker.on_refused(call)?;
                }
            }
        }
        if let Some(client) = self.closed_loop.client_of(id) {
            self.closed_loop.think(client, &mut self.rng, world);
        }
        Ok(())
    }

    /// Asks for the page after this one, as Kubernetes does.
    fn note_page(&mut self, call: usize, at: i64, response: &RangeResponse) {
        let mut next = self.checker.sent[call].request.clone();
        if let (Request::Range { keys, revision, .. }, Some(last), true) =
            (&mut next, response.kvs.last(), response.more)
        {
            keys.start = successor(&last.key);
            *revision = if *revision > 0 { *revision } else { at };
            self.next_pages.push(next);
        }
    }

    pub(super) fn on_lost(&mut self, id: RequestId, world: &World) {
        if let Some(Open::Watch {
            watcher, connection, ..
        }) = self.open.remove(&id)
            && connection == self.watchers[watcher].connection
        {
            self.watchers[watcher].move_to(self.rng.index(world.hosts.len()));
        }
    }
}

fn submit(host: usize, job: Job, wait_ms: u64, world: &mut World) -> Option<RequestId> {
    let options = Options {
        timeout_ms: Some(TIMEOUT_MS),
        ..Options::default()
    };
    let call = command::Call {
        bucket: BUCKET,
        job,
        wait_ms,
        options,
    };
    world.request(host, Command::Call(call))
}
