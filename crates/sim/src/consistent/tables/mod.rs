//! Simulation of the consistent bucket that holds DynamoDB's tables, with one Raft group. Clients send DynamoDB's JSON,
//! and create, fill, index and drop two tables, under the faults and checkers of any consistent bucket. Their first
//! call creates the bucket. Each write is also appended to a list, the *journal*, from which the checker learns the
//! order of the writes.

mod clients;
mod draw;
mod model;
mod replay;
mod request;

use request::{Answer, Index, Query, Request, Source, TABLES};
use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;

use crate::checkers::Violation;
use crate::consistent::checkers::dirty_reads;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::{Call, CallFate};
use crate::consistent::history::order;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::Workload;
use crate::languages::journal;
use crate::setup::consistent::GroupPlan;
use crate::world::World;

pub(crate) use clients::TableClients;

impl Workload for TableClients {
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
        self.send_next(client, wait, world);
    }

    fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        raft: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation> {
        let number = self.end(request, outcome, world)?;
        let call = &self.calls[number];
        let length = journal::length(&raft.records.records);
        dirty_reads::check_majority(call, raft, &world.setup)?;
        if matches!(call.fate, CallFate::Ran(position, _) if position > length) {
            return Violation::new("durable reads", format!("only {length} writes are committed: {call}"));
        }
        Ok(())
    }

    fn on_hung_up(&mut self, request: RequestId, _: &RaftChecker, _: &mut World) -> Result<(), Violation> {
        self.open.remove(&request);
        Ok(())
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.ask(
            host,
            Request::TransactGet(vec![request::Key {
                table: TABLES[0],
                p: 0,
                s: 0,
            }]),
        )
        .map(drop)
    }

    /// Creates both tables and their global indexes if they are missing, reads everything, and replays the history.
    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        for (&host, table) in hosts.iter().flat_map(|host| TABLES.map(|table| (host, table))) {
            run.ask(
                host,
                Request::Create {
                    table,
                    has_index: false,
                },
            )?;
            run.ask(host, Request::AddIndex(table))?;
        }
        for (table, index) in TABLES
            .into_iter()
            .flat_map(|table| Index::ALL.map(|index| (table, index)))
        {
            let source = Source {
                table,
                index,
                is_consistent: index != Index::Global,
            };
            if !run.ask(hosts[0], Request::Scan(source.clone()))?.error.is_empty() {
                return Violation::new("rest", format!("{source:?} is not served"));
            }
            for (partition, is_forwards) in (0..draw::PARTITIONS).flat_map(|at| [(at, true), (at, false)]) {
                let source = source.clone();
                let limit = 100;
                let after = None;
                run.ask(
                    hosts[0],
                    Request::Query(Query {
                        source,
                        partition,
                        is_forwards,
                        limit,
                        after,
                    }),
                )?;
            }
        }
        let clients = &mut run.clients;
        let mut journal = Vec::new();
        for (number, response) in journal::entries(&run.first_group.records.records) {
            clients.note(number, &response);
            journal.push(number as i64);
        }
        replay::check(
            &order::check(&clients.calls, &journal)?,
            &clients.attempts,
            &clients.invocations,
        )
    }
}

impl ConsistentRun<TableClients> {
    /// Sends a request, and waits for its answer.
    fn ask(&mut self, host: usize, request: Request) -> Result<Answer, Violation> {
        let number = self.clients.calls.len();
        let attempt = self.clients.invoke(request, false);
        let request = self.clients.send(host, attempt, &mut self.world);
        while request.is_some_and(|request| self.clients.open.contains_key(&request)) {
            self.run_for(10_000)?;
        }
        match self
            .clients
            .attempts
            .get(number)
            .and_then(|attempt| attempt.answer.clone())
        {
            Some(answer) => Ok(answer),
            None => Violation::new("rest", format!("host {host} does not serve")),
        }
    }
}
