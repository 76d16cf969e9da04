//! The clients of a consistent bucket with one Raft group, which send Redis commands. Each has one call in flight, at
//! any node, and goes on to its next call if the answer takes too long.

use std::collections::BTreeMap;

use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;

use crate::checkers::{Violation, bounds};
use crate::consistent::history::call::{Call, CallFate, Shape, Watch};
use crate::consistent::history::redis_model::{KEY_TYPES, KeyCommand, KeyType, LOCK, RENEW, UNLOCK};
use crate::consistent::whole::feed::Readers;
use crate::consistent::whole::tracker::Tracker;
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::consistent::{BUCKET, GroupPlan};
use crate::workloads::closed_loop::ClosedLoop;
use crate::world::World;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 41;
const TIMEOUT_MS: u32 = 5_000;

#[derive(Clone, Default)]
struct Client {
    watch: Option<Watch>,
    /// The fencing tokens of the locks that it has held.
    tokens: Vec<(String, i64)>,
}

pub(crate) struct WholeBucketClients {
    /// All calls so far, by number.
    pub calls: Vec<Call>,
    /// The unanswered requests, each with its index in `calls`.
    pub open: BTreeMap<RequestId, usize>,
    /// A leader that a fault has hit, to which clients send only reads.
    pub only_reads_at: Option<usize>,
    pub(super) tracker: Tracker,
    pub(super) readers: Readers,
    clients: Vec<Client>,
    closed_loop: ClosedLoop<()>,
    rng: Rng,
    /// The calls that only read, in percent.
    reads: u64,
    /// The reads that a follower may answer, in percent.
    stale_reads: u64,
    /// Counts down, so that written values are unique and negative.
    last_value: i64,
}

impl WholeBucketClients {
    pub(crate) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let count = world.setup.load.clients;
        let closed_loop = ClosedLoop::calling_from(plan.first_call_us, world);
        Self {
            calls: Vec::new(),
            open: BTreeMap::new(),
            clients: vec![Client::default(); count],
            closed_loop,
            rng: Rng::new(world.setup.seed, STREAM),
            reads: plan.reads,
            stale_reads: plan.stale_reads,
            last_value: 0,
            only_reads_at: None,
            tracker: Tracker::new(plan.first_call_us, world),
            readers: Readers::new(plan.first_call_us, world),
        }
    }

    /// A client makes its next call. The answer to its last one is still judged if it comes.
    pub(crate) fn send_next(&mut self, client: usize, wait: u64, world: &mut World) {
        if !self.closed_loop.is_call_due(client, wait, world) {
            return;
        }
        if let Some(request) = self.closed_loop.request_of(client)
            && !world.setup.is_calm()
            && self.rng.percent(50)
            && let Some(number) = self.open.get(&request)
        {
            world.step(self.calls[*number].host, Input::Abandon(request));
        }
        let host = self.rng.index(world.hosts.len());
        let (shape, commands) = self.draw(client, host, world);
        let request = self.send(host, shape, commands, world);
        self.closed_loop.await_answer(client, request, &mut self.rng, world);
    }

    /// Sends a call; `None` if nobody listens at that host.
    pub(crate) fn send(
        &mut self,
        host: usize,
        shape: Shape,
        commands: Vec<KeyCommand>,
        world: &mut World,
    ) -> Option<RequestId> {
        let number = self.calls.len();
        let wait_ms = wait_ms(&shape);
        let call = Call {
            commands,
            ..Call::new(number, host, shape, world.now_us)
        };
        let options = Options {
            timeout_ms: Some(TIMEOUT_MS),
            stale: matches!(call.shape, Shape::Stale),
            ..Options::default()
        };
        let request = world.request(
            host,
            Command::Call(command::Call {
                bucket: BUCKET,
                job: call.job(),
                wait_ms,
                options,
            }),
        )?;
        self.calls.push(call);
        self.open.insert(request, number);
        Some(request)
    }

    pub(crate) fn end(&mut self, request: RequestId, outcome: &Outcome, world: &mut World) -> Result<(), Violation> {
        let call = &mut self.calls[self.open.remove(&request).expect("only these clients ask")];
        let error = call.end(outcome, world.now_us);
        let is_unexplained = error.is_some_and(|error| !is_explained(&error, call.began_us, world));
        let is_early = call.fate == CallFate::Nil && call.ended_us < call.began_us + wait_ms(&call.shape) * 999;
        let must_serve = world.setup.is_calm() && !world.is_removed(call.host);
        if is_unexplained || is_early || (must_serve && matches!(outcome, Outcome::Failed(_))) {
            return Violation::new("availability", format!("no fault explains {outcome:?}: {call}"));
        }
        bounds::check_time(
            call.host,
            call.began_us,
            u64::from(TIMEOUT_MS) + wait_ms(&call.shape),
            world,
        )?;
        if let Some(client) = self.closed_loop.client_of(request) {
            self.clients[client].learn(call);
            self.closed_loop.think(client, &mut self.rng, world);
        }
        Ok(())
    }

    fn draw(&mut self, client: usize, host: usize, world: &World) -> (Shape, Vec<KeyCommand>) {
        // Every write begins by appending to the journal, the list that records their order. A full disk would refuse
        // that command of a pipeline, and still run its deletions. So runs with full disks send transactions instead.
        let may_be_full = world.setup.faults.contains(&FaultKind::DiskFull);
        let shape = match (self.clients[client].watch.take(), self.rng.below(100)) {
            _ if self.only_reads_at == Some(host) => Shape::Read,
            (Some(watch), _) => Shape::Transaction(Some(watch)),
            _ if self.rng.percent(self.reads) => {
                if self.stale_reads > 0 && self.rng.percent(self.stale_reads) {
                    Shape::Stale
                } else {
                    Shape::Read
                }
            }
            (_, 0..10) => Shape::Watch,
            (_, 10) => return (Shape::Pop(12_000), Vec::new()),
            (_, 10..25) => return (Shape::Pop(self.rng.pick(&[10, 250, 1_500])), Vec::new()),
            (_, 45..) if !may_be_full => Shape::Pipeline,
            _ => Shape::Transaction(None),
        };
        let is_read = matches!(shape, Shape::Read | Shape::Stale | Shape::Watch);
        let commands = (0..self.rng.between(1, 4))
            .map(|_| self.draw_command(client, is_read, world))
            .collect();
        (shape, commands)
    }

    fn draw_command(&mut self, client: usize, is_read: bool, world: &World) -> KeyCommand {
        let KeyType { prefix, read, writes } = self.rng.pick(&KEY_TYPES);
        let key = format!("{prefix}{}", self.rng.index(world.setup.load.keys));
        let form = if is_read || self.rng.percent(10) {
            read
        } else {
            self.rng.pick(writes)
        };
        self.last_value -= 1;
        let mut tokens = self.clients[client].tokens.iter().rev().filter(|held| held.0 == key);
        let number = match (prefix, form) {
            (_, LOCK) => client as i64,
            (_, RENEW | UNLOCK) => tokens.nth(self.rng.pick(&[0, 0, 0, 1])).map_or(0, |held| held.1),
            ("set" | "sorted", _) => self.rng.below(8) as i64,
            _ => self.last_value,
        };
        KeyCommand::new(form, &key, number, self.rng.log_between(5, 4_000) as i64)
    }
}

impl Client {
    fn learn(&mut self, call: &Call) {
        let CallFate::Ran(position, answers) = &call.fate else {
            return;
        };
        for (command, answer) in call.commands.iter().zip(answers).filter(|pair| pair.0.form == LOCK) {
            self.tokens
                .extend(answer.first().map(|token| (command.key.clone(), *token)));
        }
        self.watch = answers.get(call.commands.len()).map(|revision| Watch {
            key: call.commands[0].key.clone(),
            revision: revision[0] as u64,
            position: *position,
        });
    }
}

fn wait_ms(shape: &Shape) -> u64 {
    if let Shape::Pop(ms) = shape { *ms } else { 0 }
}

/// True if a fault of this run may end a job with this error.
fn is_explained(error: &str, began_us: u64, world: &World) -> bool {
    world.setup.faults.iter().any(|fault| match fault {
        FaultKind::DiskFull => error.contains("DISKFULL"),
        FaultKind::FailingReads | FaultKind::FailingSync => error.contains("IOERR"),
        FaultKind::BitFlip => error.contains("IOERR") && world.failed_pulls.may_affect(began_us),
        FaultKind::Pause => error.contains("was stopped after"),
        _ => false,
    })
}
