//! Simulation of a consistent bucket that is *whole*: it has one Raft group. Clients send Redis commands, and their
//! answers are replayed against a model. In some runs others watch the change feed, back the bucket up, or follow
//! changed keys for CLIENT TRACKING.

mod clients;
mod feed;
mod replay;
mod tracker;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::checkers::dirty_reads;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::{Call, CallFate, JOURNAL, Shape};
use crate::consistent::history::order;
use crate::consistent::history::redis_model::{KEY_TYPES, KeyCommand, KeyType};
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::{COPIER, TRACKER, WATCHER, Workload};
use crate::setup::consistent::GroupPlan;
use crate::world::World;

pub(super) use self::clients::WholeBucketClients;

impl Workload for WholeBucketClients {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self {
        Self::new(plan, world)
    }

    fn calls(&self) -> &[Call] {
        &self.calls
    }

    fn only_read_at(&mut self, host: Option<usize>) {
        self.only_reads_at = host;
    }

    fn on_alarm(&mut self, client: usize, wait: u64, world: &mut World) {
        match client {
            TRACKER => self.tracker.send_next(world),
            WATCHER | COPIER => self.readers.send_next(client, world),
            _ => self.send_next(client, wait, world),
        }
    }

    fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        raft: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation> {
        if self.tracker.request == Some(request) {
            return self.tracker.end(outcome, world);
        }
        if self.readers.end(request, Some(outcome), raft, world)? {
            return Ok(());
        }
        let number = self.open[&request];
        self.end(request, outcome, world)?;
        dirty_reads::check_majority(&self.calls[number], raft, &world.setup)?;
        dirty_reads::check_read(&self.calls[number], &mut raft.records)
    }

    fn on_hung_up(&mut self, request: RequestId, raft: &RaftChecker, world: &mut World) -> Result<(), Violation> {
        self.open.remove(&request);
        self.readers.end(request, None, raft, world).map(drop)
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, Shape::Read, Vec::new()).map(drop)
    }

    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        for &host in hosts {
            run.ask(host, Shape::Pipeline, Vec::new())?;
        }
        let reads = |number| {
            KEY_TYPES.map(|KeyType { prefix, read, .. }| KeyCommand::new(read, &format!("{prefix}{number}"), 0, 0))
        };
        let reads = (0..run.world.setup.load.keys).flat_map(reads).collect();
        run.ask(hosts[0], Shape::Read, reads)?;
        let journal = run.ask(
            hosts[0],
            Shape::Read,
            vec![KeyCommand::new("LRANGE K 0 -1", JOURNAL, 0, 0)],
        );
        let calls = &mut run.clients.calls;
        calls
            .iter_mut()
            .for_each(|call| call.commands.retain(|command| command.key != JOURNAL));
        replay::check(calls, &order::check(calls, &journal?[0])?)
    }
}

impl ConsistentRun<WholeBucketClients> {
    /// Makes a call, and waits for its answers.
    fn ask(&mut self, host: usize, shape: Shape, commands: Vec<KeyCommand>) -> Result<Vec<Vec<i64>>, Violation> {
        let number = self.clients.calls.len();
        let count = commands.len();
        let request = self.clients.send(host, shape, commands, &mut self.world);
        while request.is_some_and(|request| self.clients.open.contains_key(&request)) {
            self.run_for(10_000)?;
        }
        match self.clients.calls.get(number).map(|call| &call.fate) {
            Some(CallFate::Ran(_, answers)) if answers.len() == count => Ok(answers.clone()),
            fate => Violation::new("rest", format!("host {host} does not serve: {fate:?}")),
        }
    }
}
