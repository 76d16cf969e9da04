//! Simulation of a *split bucket*: a consistent bucket whose keys are shared out among several Raft groups, which split
//! as they grow. It has the faults, ring changes and Raft checkers of any consistent bucket.
//!
//! Clients append to lists and take leases in transactions. Others scan, rename, wait at queues, watch and back up.
//! Runs about flushes (FLUSHDB) also have stale reads, CLIENT TRACKING and a restore. Runs about pipelines use only the
//! clients in `pipelines`.

mod clients;
mod commands;
mod flushes;
mod growth;
mod history;
mod keys;
mod leases;
mod pipelines;
mod queues;
mod readers;
mod renames;
mod rescue;
mod restore;
mod scans;
mod stale_reads;
mod tracker;

use std::collections::BTreeSet;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::{Call, CallFate};
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::{TRACKER, Workload};
use crate::consistent::split::flushes::Flushes;
use crate::consistent::split::history::Versions;
use crate::consistent::split::queues::{QUEUE_CLIENTS, QUEUES};
use crate::consistent::split::renames::RENAMER;
use crate::consistent::split::scans::SCANNER;
use crate::excuses::Excuse;
use crate::languages::lists::Step;
use crate::setup::consistent::GroupPlan;
use crate::setup::kinds::RunKind;
use crate::world::World;

pub(super) use self::clients::ListClients;
pub(super) use self::growth::Growth;
pub(super) use self::pipelines::Pipelines;

impl Workload for ListClients {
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
        if client == SCANNER {
            self.scans.send_next(world);
        } else if client == TRACKER {
            self.tracker.send_next(wait as u16, world);
        } else if client == RENAMER {
            self.renames.send_next(world);
        } else if QUEUE_CLIENTS.contains(&client) {
            self.queues.send_next(client, world);
        } else if !self.readers.send_next(client, world) {
            self.send_next(client, wait, world);
        }
    }

    fn on_reply(
        &mut self,
        id: RequestId,
        outcome: &Outcome,
        _: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation> {
        if let Some((_, ended)) = self.asked.as_mut().filter(|(request, _)| *request == id) {
            *ended = Some(outcome.clone());
        } else if !self.end_of_others(id, Some(outcome), world)? {
            self.end(id, outcome, world)?;
        }
        Ok(())
    }

    fn on_hung_up(&mut self, request: RequestId, _: &RaftChecker, world: &mut World) -> Result<(), Violation> {
        self.open.remove(&request);
        self.asked.take_if(|(asked, _)| *asked == request);
        self.end_of_others(request, None, world).map(drop)
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, vec![Step::Read(0)]).map(drop)
    }

    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.check_groups(hosts)?;
        run.check_generations()?;
        let last = run.append_to_all(hosts)?;
        let calls = &run.clients.calls;
        let jobs = &run.clients.jobs;
        let versions = history::versions_in(&calls[last]);
        history::check(calls, jobs, &versions)?;
        leases::check(calls, jobs, run.world.setup.is_calm())?;
        run.clients.readers.check(&versions, calls)?;
        run.clients.scans.check(&versions, calls)?;
        let flushes = Flushes::new(calls, jobs, &versions);
        flushes.check_calls()?;
        if flushes.has_found_bucket_empty() {
            run.world.coverage.excuse(Excuse::FlushOfEmptyBucket);
        }
        let applied = history::applied(calls, jobs, &versions);
        run.clients.tracker.check(calls, &flushes, &versions, &applied)?;
        stale_reads::check(calls, &versions, &applied, &mut run.world)?;
        let left = QUEUES.map(|queue| run.command(hosts[0], &format!("LRANGE {queue} 0 -1")));
        let left = left.into_iter().collect::<Result<Vec<_>, _>>()?;
        run.clients.queues.check(&left.concat(), &run.world.setup)?;
        run.check_keys(hosts[0], &versions, left.iter().filter(|left| !left.is_empty()).count())?;
        if run.world.setup.kind == RunKind::Flushes {
            run.check_restore(hosts, &versions)?;
        }
        Ok(())
    }
}

impl ListClients {
    /// Hands an outcome to the special clients; it is `None` if the node has died. False if the request is about lists
    /// and leases.
    fn end_of_others(
        &mut self,
        id: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        Ok(self.readers.end(id, outcome, world)?
            || self.scans.end(id, outcome, world)?
            || self.renames.end(id, outcome, world)?
            || self.tracker.end(id, outcome, world)
            || self.queues.end(id, outcome, world)?)
    }
}

impl ConsistentRun<ListClients> {
    /// Reads all lists at each host, and then appends to all in one call. Returns the number of that call.
    fn append_to_all(&mut self, hosts: &[usize]) -> Result<usize, Violation> {
        // Lift the limit on the pages of disk scans: with short pages, a read of all lists would exceed its time limit.
        for host in &mut self.world.hosts {
            host.disk.page_records_max = u32::MAX;
        }
        let lists = 0..self.world.setup.load.keys as u8;
        for &host in hosts {
            self.ask(host, lists.clone().map(Step::Read).collect())?;
        }
        self.ask(hosts[0], lists.map(Step::Append).collect())
    }

    /// Checks that the bucket has exactly the keys that [`keys`] expects, and `others` more.
    fn check_keys(&mut self, host: usize, versions: &Versions, others: usize) -> Result<(), Violation> {
        let keys = self.ask(host, vec![Step::Keys])?;
        let CallFate::Ran(_, answers) = &self.clients.calls[keys].fate else {
            unreachable!("it was answered");
        };
        let loose = keys::check(&answers[0], versions, others)?;
        Flushes::new(&self.clients.calls, &self.clients.jobs, versions).check_left(&loose, u64::MAX)
    }

    /// Checks that no group still has records that a flush has deleted. A flush begins a new generation, whose number
    /// is the first two bytes of a record's name; generation 0 is for the group's own records, and the stamp has none.
    fn check_generations(&self) -> Result<(), Violation> {
        let names = self.groups().flat_map(|raft| raft.records.records.keys());
        let names = names.filter(|name| **name != torc_txn::names::STAMP);
        let generations = BTreeSet::from_iter(names.map(|name| &name[..2]).filter(|it| **it != [0, 0]));
        if generations.len() > 1 {
            return Violation::new("rest", format!("the groups have the generations {generations:?}"));
        }
        Ok(())
    }

    /// Waits for the outcome of the checker's own request; `None` if its node is down.
    fn await_outcome(&mut self) -> Result<Option<Outcome>, Violation> {
        while let Some((_, None)) = self.clients.asked {
            self.run_for(10_000)?;
        }
        Ok(self.clients.asked.take().and_then(|(_, outcome)| outcome))
    }

    /// Runs one of Redis's commands, and gives the strings in its reply.
    fn command(&mut self, host: usize, command: &str) -> Result<Vec<String>, Violation> {
        self.clients.asked = commands::send(host, command, 0, &mut self.world).map(|request| (request, None));
        let outcome = self.await_outcome()?;
        match commands::reply_in(outcome.as_ref(), host, &self.world)? {
            Some(reply) => Ok(commands::words_in(&reply)),
            None => Violation::new("rest", format!("host {host} does not serve: {outcome:?}")),
        }
    }

    /// Makes a call, waits for its answer, and gives its number.
    fn ask(&mut self, host: usize, steps: Vec<Step>) -> Result<usize, Violation> {
        let number = self.clients.calls.len();
        let request = self.clients.send(host, steps, &mut self.world);
        while request.is_some_and(|request| self.clients.open.contains_key(&request)) {
            self.run_for(10_000)?;
        }
        match self.clients.calls.get(number).map(|call| &call.fate) {
            Some(CallFate::Ran(..)) => Ok(number),
            fate => Violation::new("rest", format!("host {host} does not serve: {fate:?}")),
        }
    }
}
