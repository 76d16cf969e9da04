//! Simulation of a consistent bucket that has one group. Clients send Redis commands, and their answers are replayed
//! against a model. In some runs others watch the feed, back the bucket up, or track keys.

mod clients;
mod feed;
mod replay;
mod tracker;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::checkers::dirty_reads;
use crate::consistent::checkers::raft::Members;
use crate::consistent::history::call::{Call, Fate, JOURNAL, Shape};
use crate::consistent::history::order;
use crate::consistent::history::redis_model::{KINDS, KeyType, Order};
use crate::consistent::run::Run;
use crate::consistent::run::workload::{COPIER, TRACKER, WATCHER, Workload};
use crate::setup::consistent::GroupPlan;
use crate::world::World;

pub(super) use self::clients::Clients;

impl Workload for Clients {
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
            TRACKER => self.tracker.go_on(world),
            WATCHER | COPIER => self.readers.go_on(client, world),
            _ => self.go_on(client, wait, world),
        }
    }

    fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        members: &mut Members,
        world: &mut World,
    ) -> Result<(), Violation> {
        if self.tracker.request == Some(request) {
            return self.tracker.end(outcome, world);
        }
        if self.readers.end(request, Some(outcome), members, world)? {
            return Ok(());
        }
        let number = self.open[&request];
        self.end(request, outcome, world)?;
        dirty_reads::check_majority(&self.calls[number], members, &world.setup)?;
        dirty_reads::check_read(&self.calls[number], &mut members.records)
    }

    fn on_hung_up(&mut self, request: RequestId, members: &Members, world: &mut World) -> Result<(), Violation> {
        self.open.remove(&request);
        self.readers.end(request, None, members, world).map(drop)
    }

    fn found(run: &mut Run<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, Shape::Read, Vec::new()).map(drop)
    }

    fn judge(run: &mut Run<Self>, hosts: &[usize]) -> Result<(), Violation> {
        for &host in hosts {
            run.ask(host, Shape::Pipeline, Vec::new())?;
        }
        let reads =
            |number| KINDS.map(|KeyType { prefix, read, .. }| Order::new(read, &format!("{prefix}{number}"), 0, 0));
        let reads = (0..run.world.setup.load.keys).flat_map(reads).collect();
        run.ask(hosts[0], Shape::Read, reads)?;
        let journal = run.ask(hosts[0], Shape::Read, vec![Order::new("LRANGE K 0 -1", JOURNAL, 0, 0)]);
        let calls = &mut run.clients.calls;
        calls
            .iter_mut()
            .for_each(|call| call.orders.retain(|order| order.key != JOURNAL));
        replay::check(calls, &order::check(calls, &journal?[0])?)
    }
}

impl Run<Clients> {
    /// Makes a call, and waits for its answers.
    fn ask(&mut self, host: usize, shape: Shape, orders: Vec<Order>) -> Result<Vec<Vec<i64>>, Violation> {
        let (number, count) = (self.clients.calls.len(), orders.len());
        let request = self.clients.send(host, shape, orders, &mut self.world);
        while request.is_some_and(|request| self.clients.open.contains_key(&request)) {
            self.go_on_for(10_000)?;
        }
        match self.clients.calls.get(number).map(|call| &call.fate) {
            Some(Fate::Ran(_, answers)) if answers.len() == count => Ok(answers.clone()),
            fate => Violation::new("rest", format!("host {host} does not serve: {fate:?}")),
        }
    }
}
