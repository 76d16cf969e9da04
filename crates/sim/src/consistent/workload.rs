//! What a run about a consistent bucket needs of its clients, and how those that speak Redis provide it.

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::call::{Call, Fate, JOURNAL, Shape};
use crate::consistent::clients::Clients;
use crate::consistent::feed::{COPIER, WATCHER};
use crate::consistent::members::Members;
use crate::consistent::model::{KINDS, Order};
use crate::consistent::plan::GroupPlan;
use crate::consistent::tracker::TRACKER;
use crate::consistent::{Run, order, replay, shown};
use crate::world::World;

pub(super) trait Workload: Sized {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self;

    /// By number.
    fn calls(&self) -> &[Call];

    /// A fault has hit this leader. A write that it can't commit would keep it from answering stale reads.
    fn only_read_at(&mut self, host: Option<usize>);

    fn on_alarm(&mut self, client: usize, wait: u64, world: &mut World);

    fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        members: &mut Members,
        world: &mut World,
    ) -> Result<(), Violation>;

    fn on_hung_up(&mut self, request: RequestId, members: &Members, world: &mut World) -> Result<(), Violation>;

    /// Makes a call, since none has founded the group so far.
    fn found(run: &mut Run<Self>, host: usize) -> Result<(), Violation>;

    /// The group is at rest: writes at each of these hosts, reads everything, and checks the history.
    fn judge(run: &mut Run<Self>, hosts: &[usize]) -> Result<(), Violation>;
}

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
        shown::check_majority(&self.calls[number], members, &world.setup)?;
        shown::check_read(&self.calls[number], &mut members.records)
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
        let reads = |number| KINDS.map(|(kind, read, _)| Order::new(read, &format!("{kind}{number}"), 0, 0));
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
