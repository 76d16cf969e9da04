//! Simulation of a bucket that serves etcd's API. Clients put, delete, read the past, compact, hold leases and watch,
//! under the faults and checkers of any consistent bucket. Their answers are checked against the history in the
//! committed log.

mod checker;
mod clients;
mod history;
mod request;
mod watcher;

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_etcd::protocol::keys::KeyRange;

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::Call;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::{WATCHER, Workload};
use crate::setup::consistent::GroupPlan;
use crate::world::World;
pub(crate) use clients::EtcdClients;
use request::Request;

impl Workload for EtcdClients {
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
            WATCHER => self.on_watchers_alarm(world),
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
        self.checker.follow(raft, world)?;
        self.end(request, outcome, world)
    }

    fn on_hung_up(&mut self, request: RequestId, raft: &RaftChecker, world: &mut World) -> Result<(), Violation> {
        self.checker.follow(raft, world)?;
        for watcher in &mut self.watchers {
            watcher.read(&mut self.checker)?;
        }
        self.on_lost(request, world);
        Ok(())
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, everything())
    }

    /// All leases must end, each host must serve, and every watch must get all its events.
    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.clients.checker.follow(&run.first_group, &run.world)?;
        if let Some(id) = run.clients.checker.open_leases().first() {
            return Violation::new("expiry", format!("lease {id} has not ended"));
        }
        for &host in hosts {
            let put = Request::Put {
                keys: vec!["a".into()],
                lease: 0,
                if_modified_at: None,
            };
            run.ask(host, put)?;
            run.ask(host, everything())?;
        }
        (0..run.clients.watchers.len()).try_for_each(|watcher| run.drain(watcher, hosts))
    }
}

fn everything() -> Request {
    Request::Range {
        keys: KeyRange::all(),
        revision: 0,
        limit: 0,
    }
}

impl ConsistentRun<EtcdClients> {
    /// Sends a request, and waits until it has succeeded.
    fn ask(&mut self, host: usize, request: Request) -> Result<(), Violation> {
        let call = self.clients.calls.len();
        self.clients.send(host, request, &mut self.world);
        self.await_replies()?;
        if self.clients.answered == Some(call) {
            return Ok(());
        }
        Violation::new("rest", format!("host {host} does not serve"))
    }

    fn await_replies(&mut self) -> Result<(), Violation> {
        while !self.clients.open.is_empty() {
            self.run_for(10_000)?;
        }
        Ok(())
    }

    /// Drives a watcher until it has all events. Each round reads at least one.
    fn drain(&mut self, watcher: usize, hosts: &[usize]) -> Result<(), Violation> {
        const SPARE_ROUNDS: i64 = 50;
        if !hosts.contains(&self.clients.watchers[watcher].host) {
            self.clients.watchers[watcher].move_to(hosts[0]);
        }
        let mut rounds = SPARE_ROUNDS + 4 * self.clients.checker.history.revision();
        while let Some(watch) = self.clients.watchers[watcher].lagging(&self.clients.checker) {
            rounds -= 1;
            if rounds < 0 {
                return Violation::new("rest", format!("{watch} lacks events"));
            }
            self.clients.drive(watcher, &mut self.world);
            self.await_replies()?;
        }
        Ok(())
    }
}
