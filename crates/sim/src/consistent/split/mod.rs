//! Simulation of a split bucket, with the faults, ring changes and Raft checkers of a consistent one. Clients append to
//! lists and take leases in transactions, while groups split, a watcher follows the feed and backups are made.

mod clients;
mod history;
mod language;
mod leases;
mod readers;

use std::collections::BTreeSet;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_txn::names::{Home, home_of};
use torc_txn::slots::SlotRange;

pub(super) use self::clients::Clients;
pub(crate) use self::language::Lists;
use self::language::{Step, token_of};
use crate::checkers::Violation;
use crate::consistent::call::{Call, Fate};
use crate::consistent::members::Members;
use crate::consistent::plan::GroupPlan;
use crate::consistent::workload::Workload;
use crate::consistent::{Run, views};
use crate::world::World;

/// All seeds from this one up to those about a split pool simulate a split bucket.
pub const SEEDS_FROM: u64 = 6_000_000_000;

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
        if !self.readers.go_on(client, world) {
            self.go_on(client, wait, world);
        }
    }

    fn on_reply(
        &mut self,
        id: RequestId,
        outcome: &Outcome,
        _: &mut Members,
        world: &mut World,
    ) -> Result<(), Violation> {
        match self.readers.end(id, Some(outcome), world)? {
            true => Ok(()),
            false => self.end(id, outcome, world),
        }
    }

    fn on_hung_up(&mut self, request: RequestId, _: &Members, world: &mut World) -> Result<(), Violation> {
        self.open.remove(&request);
        self.readers.end(request, None, world).map(drop)
    }

    fn found(run: &mut Run<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, vec![Step::Read(0)]).map(drop)
    }

    fn judge(run: &mut Run<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.check_groups(hosts)?;
        // In short pages, a read of everything takes more round trips than a job has time for.
        for host in &mut run.world.hosts {
            host.disk.page_records_max = u32::MAX;
        }
        let lists = 0..run.world.setup.load.keys as u8;
        for &host in hosts {
            run.ask(host, lists.clone().map(Step::Read).collect())?;
        }
        let last = run.ask(hosts[0], lists.clone().map(Step::Append).collect())?;
        let versions = history::check(&run.clients.calls, &run.clients.jobs, last)?;
        leases::check(&run.clients.calls, &run.clients.jobs, run.world.setup.is_calm())?;
        run.clients.readers.check(&versions, &run.clients.calls)?;
        let keys = run.ask(hosts[0], vec![Step::Keys])?;
        let Fate::Ran(_, answers) = &run.clients.calls[keys].fate else {
            unreachable!("it was answered");
        };
        let (count, tokens) = (answers[0][0], BTreeSet::from_iter(answers[0][1..].iter().copied()));
        let expected = BTreeSet::from_iter(lists.map(|list| token_of(list, versions[usize::from(list)].len())));
        if tokens != expected {
            return Violation::new("keys", format!("the tokens are {tokens:?}, and should be {expected:?}"));
        } else if count != 2 * expected.len() as i64 {
            return Violation::new(
                "expiry",
                format!("{count} keys are counted for {} lists", expected.len()),
            );
        }
        Ok(())
    }
}

impl Run<Clients> {
    /// Makes a call, waits for its answer, and gives its number.
    fn ask(&mut self, host: usize, steps: Vec<Step>) -> Result<usize, Violation> {
        let number = self.clients.calls.len();
        let request = self.clients.send(host, steps, &mut self.world);
        while request.is_some_and(|request| self.clients.open.contains_key(&request)) {
            self.go_on_for(10_000)?;
        }
        match self.clients.calls.get(number).map(|call| &call.fate) {
            Some(Fate::Ran(..)) => Ok(number),
            fate => Violation::new("rest", format!("host {host} does not serve: {fate:?}")),
        }
    }
}

impl<W: Workload> Run<W> {
    /// At rest no split is under way and nothing is locked. A group has no ledger, and only the records of its slots.
    pub(super) fn check_groups(&self, hosts: &[usize]) -> Result<(), Violation> {
        let cluster = self.world.ring.cluster();
        let mut all = hosts.iter().flat_map(|host| views(*host, &self.world));
        if let Some(view) = all.find(|view| view.is_filling || view.locks > 0) {
            return Violation::new("rest", format!("{view:?} is still being split, or has locks"));
        }
        for members in self.groups() {
            // The pool may have stayed whole.
            let slots = cluster
                .slot_group(members.group())
                .map_or(SlotRange::ALL, |group| group.slots);
            let is_foreign = |name: &[u8]| matches!(home_of(name), Home::Slot(slot) if !slots.contains(slot));
            let mut names = members.records.records.keys();
            if let Some(name) = names.find(|name| name.starts_with(b"\0\0B") || is_foreign(name)) {
                return Violation::new("rest", format!("the group of {slots} still has {name:?}"));
            }
        }
        Ok(())
    }
}
