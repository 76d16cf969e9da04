//! The simulated clients of DynamoDB tables. Each has one request in flight and retries it as an SDK does: at any node,
//! with the same invocation id or `ClientRequestToken`. Some attempts are held up on their way to a node, and some
//! answers are lost.

use std::collections::BTreeMap;

use torc_core::base::id::RequestId;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_dynamodb::{Caller, Operation, RequestPlan, Response};

use crate::checkers::{Violation, bounds};
use crate::consistent::history::call::{Call, CallFate, Shape};
use crate::consistent::tables::draw::Draw;
use crate::consistent::tables::request::{Answer, Request};
use crate::languages::journal;
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::consistent::GroupPlan;
use crate::workloads::closed_loop::ClosedLoop;
use crate::world::World;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 50;
const TIMEOUT_MS: u32 = 5_000;
const ATTEMPTS_MAX: u32 = 4;
const ACCESS_KEY: &str = "simulator";

/// A request, with all its attempts.
pub(super) struct Invocation {
    pub request: Request,
    /// Its attempts carry an invocation id and their number.
    pub has_id: bool,
}

#[derive(Clone)]
pub(super) struct Attempt {
    pub invocation: usize,
    /// The number of the attempt, from 1 on.
    pub number: u32,
    /// `None` while it is unknown, and after a server error.
    pub answer: Option<Answer>,
}

#[derive(Clone, Default)]
struct Client {
    /// The attempt whose answer the client waits for, or which it will repeat.
    attempt: Option<Attempt>,
    /// The request that follows from its last answer, such as the next page of a query.
    sequel: Option<Request>,
}

pub(crate) struct TableClients {
    /// The attempts that have reached a node.
    pub(super) calls: Vec<Call>,
    /// The attempt behind each call.
    pub(super) attempts: Vec<Attempt>,
    pub(super) invocations: Vec<Invocation>,
    /// The unanswered requests, each with its index in `calls`.
    pub(super) open: BTreeMap<RequestId, usize>,
    /// A leader that a fault has hit, to which clients send only reads.
    pub(super) only_reads_at: Option<usize>,
    /// Attempts that are still on their way to a node.
    late: Vec<Attempt>,
    clients: Vec<Client>,
    closed_loop: ClosedLoop<()>,
    draw: Draw,
    rng: Rng,
    /// Reads that need not be consistent may go to followers, as with the setting `dynamodb.stale_reads`.
    has_stale_reads: bool,
    /// Attempts that are held up, and answers that are lost, in percent.
    mishaps: u64,
}

impl TableClients {
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let count = world.setup.load.clients;
        let mut rng = Rng::new(world.setup.seed, STREAM);
        let closed_loop = ClosedLoop::calling_from(plan.first_call_us, world);
        Self {
            calls: Vec::new(),
            attempts: Vec::new(),
            invocations: Vec::new(),
            open: BTreeMap::new(),
            only_reads_at: None,
            late: Vec::new(),
            clients: vec![Client::default(); count],
            closed_loop,
            draw: Draw::new(plan, &world.setup),
            has_stale_reads: rng.percent(50),
            mishaps: rng.pick(&[0, 5, 20]),
            rng,
        }
    }

    /// A client makes its next attempt. The answer to its last one is still judged if it comes.
    pub(super) fn send_next(&mut self, client: usize, wait: u64, world: &mut World) {
        if !self.closed_loop.is_call_due(client, wait, world) {
            return;
        }
        if !self.late.is_empty() && self.rng.percent(10) {
            let attempt = self.late.remove(0);
            let host = self.rng.index(world.hosts.len());
            self.send(host, attempt, world);
        }
        let host = self.rng.index(world.hosts.len());
        let attempt = self.next_attempt(client, host);
        self.clients[client].attempt = Some(attempt.clone());
        let request = if self.rng.percent(self.mishaps) {
            self.late.push(attempt);
            None
        } else {
            self.send(host, attempt, world)
        };
        self.closed_loop.await_answer(client, request, &mut self.rng, world);
    }

    fn next_attempt(&mut self, client: usize, host: usize) -> Attempt {
        let last = self.clients[client].attempt.take();
        if let Some(last) =
            last.filter(|last| last.number < ATTEMPTS_MAX && self.invocations[last.invocation].may_repeat())
        {
            return Attempt {
                number: last.number + 1,
                ..last
            };
        }
        let request = if self.only_reads_at == Some(host) {
            self.draw.read()
        } else {
            let sequel = self.clients[client].sequel.take();
            sequel.unwrap_or_else(|| self.draw.request(self.invocations.len()))
        };
        let has_id = self.rng.percent(if request.has_token() { 30 } else { 90 });
        self.invoke(request, has_id)
    }

    pub(super) fn invoke(&mut self, request: Request, has_id: bool) -> Attempt {
        self.invocations.push(Invocation { request, has_id });
        Attempt {
            invocation: self.invocations.len() - 1,
            number: 1,
            answer: None,
        }
    }

    /// Sends an attempt; `None` if nobody listens at that host.
    pub(super) fn send(&mut self, host: usize, attempt: Attempt, world: &mut World) -> Option<RequestId> {
        let number = self.calls.len();
        let invocation = &self.invocations[attempt.invocation];
        let planned = invocation.plan(&attempt);
        let command = Command::Call(command::Call {
            bucket: TABLES_BUCKET_ID,
            job: journal::wrapped(number, &planned.job),
            wait_ms: 0,
            options: Options {
                timeout_ms: Some(TIMEOUT_MS),
                stale: planned.may_be_stale && self.has_stale_reads,
                ..Options::default()
            },
        });
        let id = world.request(host, command)?;
        let request = &invocation.request;
        let shape = match (request.is_read(), request.allows_stale() && self.has_stale_reads) {
            (true, true) => Shape::Stale,
            (true, false) => Shape::Read,
            (false, _) => Shape::Transaction(None),
        };
        self.calls.push(Call {
            about: format!("attempt {} of {}: {request:?}", attempt.number, attempt.invocation),
            ..Call::new(number, host, shape, world.now_us)
        });
        self.attempts.push(attempt);
        self.open.insert(id, number);
        Some(id)
    }

    /// Judges an outcome, and returns the number of the call that has ended.
    pub(super) fn end(&mut self, request: RequestId, outcome: &Outcome, world: &mut World) -> Result<usize, Violation> {
        let number = self.open.remove(&request).expect("only these clients ask");
        let call = &mut self.calls[number];
        let is_explained = match outcome {
            Outcome::Replies(replies, _) => {
                let (response, position) = journal::read_reply(replies);
                call.fate = position.map_or(CallFate::NotApplied, |position| CallFate::Ran(position, Vec::new()));
                self.note(number, &response);
                is_explained(response.status, position.is_none(), world)
            }
            Outcome::Failed(failure) => {
                if failure.certainty == Certainty::NotApplied {
                    call.fate = CallFate::NotApplied;
                }
                !world.setup.is_calm() || world.is_removed(call.host)
            }
            other => panic!("a call is answered with {other:?}"),
        };
        let call = &mut self.calls[number];
        if call.fate != CallFate::Unknown {
            call.ended_us = world.now_us;
        }
        if !is_explained {
            return Violation::new("availability", format!("no fault explains {outcome:?}: {call}"));
        }
        bounds::check_time(call.host, call.began_us, TIMEOUT_MS.into(), world)?;
        if let Some(client) = self.closed_loop.client_of(request) {
            let Attempt { invocation, answer, .. } = &self.attempts[number];
            if let Some(answer) = answer.as_ref()
                && !self.rng.percent(self.mishaps)
            {
                self.clients[client].attempt = None;
                self.clients[client].sequel = self.draw.sequel(&self.invocations[*invocation].request, answer);
            }
            self.closed_loop.think(client, &mut self.rng, world);
        }
        Ok(number)
    }

    /// Keeps the first response that is known of a call.
    pub(super) fn note(&mut self, number: usize, response: &Response) {
        if self.attempts[number].answer.is_none() && response.status < 500 {
            let answer = Answer::of(response);
            self.calls[number].about += &format!(" => {answer:?}");
            self.attempts[number].answer = Some(answer);
        }
    }
}

impl Invocation {
    /// False if a repeat would be a new request.
    fn may_repeat(&self) -> bool {
        self.has_id || self.request.has_token()
    }

    /// Turns an attempt into a call to the bucket, as the server's DynamoDB port does.
    fn plan(&self, attempt: &Attempt) -> torc_dynamodb::Call {
        let (name, json) = self.request.json();
        let body = json.to_string().into_bytes();
        let id = attempt.invocation.to_be_bytes();
        let of_sdk = || torc_dynamodb::Attempt::new(ACCESS_KEY, &id, &name, &body, attempt.number);
        let caller = Caller {
            access_key: ACCESS_KEY,
            region: "us-east-1",
            attempt: self.has_id.then(of_sdk),
            ..Caller::default()
        };
        match Operation::of_target(&format!("DynamoDB_20120810.{name}")).and_then(|it| it.plan(&body, &caller)) {
            Ok(RequestPlan::Call(call)) => call,
            other => panic!("{name} {json} is planned as {other:?}"),
        }
    }
}

/// True if this HTTP status is a regular answer, or a failure that a fault of this run may cause. `is_taken_back` means
/// that the request ended with an error that undid its writes.
fn is_explained(status: u16, is_taken_back: bool, world: &World) -> bool {
    let explains = |fault: &FaultKind| match fault {
        FaultKind::DiskFull => status == 503,
        // A scan can't say which file is damaged, so the leader serves on until a scrub has found that.
        FaultKind::BitFlip => is_taken_back && world.hosts.iter().any(|host| host.disk.was_damaged),
        FaultKind::FailingReads | FaultKind::FailingSync | FaultKind::Pause => is_taken_back,
        _ => false,
    };
    (status < 500 && !is_taken_back) || world.setup.faults.iter().any(explains)
}
