//! Simulation of a pool that is split as it grows. Clients append to items, alone and in transactions, write items that
//! have expired, and add and drop an index and a second table. In the end the items are checked against the clients'
//! answers, and index, counts, stream and feed against the items.

mod backup;
mod clients;
mod requests;
mod stream;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_txn::{Job, Replies};

pub(super) use self::clients::Clients;
use self::requests::{EXPIRED_FROM, INDEX, Request, TABLE, answer_in, job_of, key_of};
use crate::checkers::Violation;
use crate::consistent::Run;
use crate::consistent::call::Call;
use crate::consistent::members::Members;
use crate::consistent::plan::GroupPlan;
use crate::consistent::workload::Workload;
use crate::world::World;

/// All seeds from this one up simulate a split pool.
pub const SEEDS_FROM: u64 = 7_000_000_000;

/// By key.
type Items = BTreeMap<u64, Value>;

impl Workload for Clients {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self {
        Self::new(plan, world)
    }

    fn calls(&self) -> &[Call] {
        &self.calls
    }

    fn only_read_at(&mut self, _: Option<usize>) {}

    fn on_alarm(&mut self, client: usize, _: u64, world: &mut World) {
        self.go_on(client, world);
    }

    fn on_reply(
        &mut self,
        id: RequestId,
        outcome: &Outcome,
        _: &mut Members,
        world: &mut World,
    ) -> Result<(), Violation> {
        self.end(id, Some(outcome), world)
    }

    fn on_hung_up(&mut self, request: RequestId, _: &Members, world: &mut World) -> Result<(), Violation> {
        self.end(request, None, world)
    }

    fn found(run: &mut Run<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, "ListTables", json!({})).map(drop)
    }

    fn judge(run: &mut Run<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.check_groups(hosts)?;
        for request in [Request::Create, Request::AddIndex, Request::Expire, Request::DropOther] {
            let (operation, body) = request.json(0);
            run.ask(hosts[0], operation, body)?;
        }
        let items = run.scan(hosts[0], None)?;
        run.clients.check_items(&items)?;
        if let Some(key) = items.keys().find(|key| **key >= EXPIRED_FROM) {
            return Violation::new("expiry", format!("item {key} is still there"));
        }
        run.check_chores()?;
        let indexed = items.iter().filter(|(_, item)| item.get("g").is_some());
        let (due, entries) = (
            Items::from_iter(indexed.map(|(key, item)| (*key, item.clone()))),
            run.scan(hosts[0], Some(INDEX))?,
        );
        if entries != due {
            return Violation::new("index", format!("it has {entries:?} for {due:?}"));
        }
        let table = run.ask(hosts[0], "DescribeTable", json!({"TableName": TABLE}))?["Table"].take();
        let counts = [&table["ItemCount"], &table["GlobalSecondaryIndexes"][0]["ItemCount"]];
        if counts != [items.len(), due.len()] {
            return Violation::new(
                "counts",
                format!("{counts:?} for {} items and {} entries", items.len(), due.len()),
            );
        }
        if run.world.has_dropped_changes {
            return Ok(());
        }
        run.check_stream(hosts[0], &table["LatestStreamArn"], &items)?;
        run.check_backup(hosts[0])
    }
}

impl Run<Clients> {
    /// Makes a call, and waits for its replies.
    fn call(&mut self, host: usize, job: Job, about: String) -> Result<Replies, Violation> {
        let request = self.clients.send(host, job, about, &mut self.world);
        self.clients.asked = request.map(|request| (request, None));
        while let Some((_, None)) = self.clients.asked {
            self.go_on_for(10_000)?;
        }
        match self.clients.asked.take() {
            Some((_, Some(Some(replies)))) => Ok(replies),
            _ => Violation::new("rest", format!("host {host} does not serve")),
        }
    }

    /// The answer may be an error of the client's.
    fn ask(&mut self, host: usize, operation: &str, body: Value) -> Result<Value, Violation> {
        let replies = self.call(host, job_of(operation, &body, None), format!("{operation} {body}"))?;
        answer_in(&replies).map_or_else(|| Violation::new("rest", format!("{operation} gets {replies:?}")), Ok)
    }

    fn scan(&mut self, host: usize, index: Option<&str>) -> Result<Items, Violation> {
        let (mut items, mut after) = (Items::new(), Value::Null);
        loop {
            let scan = json!({"TableName": TABLE, "IndexName": index, "Limit": 25, "ExclusiveStartKey": after});
            let mut page = self.ask(host, "Scan", scan)?;
            let Some(found) = page["Items"].as_array() else {
                return Violation::new("rest", format!("a scan gets {page}"));
            };
            if let Some(item) = found
                .iter()
                .find(|item| items.insert(key_of(item), (*item).clone()).is_some())
            {
                return Violation::new("index", format!("a scan of {index:?} has the key of {item} twice"));
            }
            after = page["LastEvaluatedKey"].take();
            if after.is_null() {
                return Ok(items);
            }
        }
    }

    /// At rest there is no chore and no queue, and all records belong to the table or its index.
    fn check_chores(&self) -> Result<(), Violation> {
        let owners = self
            .members
            .records
            .records
            .keys()
            .filter(|name| name.starts_with(b"\0\x01O"));
        let numbers = Vec::from_iter(owners.map(|name| &name[8..]));
        for name in self.groups().flat_map(|members| members.records.records.keys()) {
            let is_stray = match name[..3] {
                [0, 0, _] => false,
                [0, 1, space] => b"WY".contains(&space),
                _ => b"PQ".contains(&name[2]) || !numbers.contains(&&name[..2]),
            };
            if is_stray || numbers.len() != 2 {
                return Violation::new("rest", format!("{name:?} is left, and the numbers {numbers:?}"));
            }
        }
        Ok(())
    }
}
