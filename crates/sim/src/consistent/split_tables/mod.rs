//! Simulation of DynamoDB tables in a bucket that is split into more Raft groups as it grows. Clients append to items,
//! alone and in transactions, write items that have expired, and add and drop an index and a second table. In the end
//! the items are checked against the clients' answers, and the index, the counts, the stream and a backup against the
//! items.

mod backup;
mod clients;
mod requests;
mod rescue;
mod stream;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_txn::names::{Owner, STAMP, owner_of};
use torc_txn::{Job, Replies};

use crate::checkers::Violation;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::Call;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::at_rest::Records;
use crate::consistent::run::workload::Workload;
use crate::consistent::split_tables::requests::{EXPIRED_FROM, INDEX, Request, TABLE, answer_in, job_of, key_of};
use crate::setup::consistent::GroupPlan;
use crate::world::World;

pub(super) use self::clients::SplitTableClients;

/// Items by their keys.
type Items = BTreeMap<u64, Value>;

impl Workload for SplitTableClients {
    fn begin(plan: &GroupPlan, world: &mut World) -> Self {
        Self::new(plan, world)
    }

    fn calls(&self) -> &[Call] {
        &self.calls
    }

    fn only_read_at(&mut self, _: Option<usize>) {}

    fn on_alarm(&mut self, client: usize, _: u64, world: &mut World) {
        self.send_next(client, world);
    }

    fn on_reply(
        &mut self,
        id: RequestId,
        outcome: &Outcome,
        _: &mut RaftChecker,
        world: &mut World,
    ) -> Result<(), Violation> {
        self.end(id, Some(outcome), world)
    }

    fn on_hung_up(&mut self, request: RequestId, _: &RaftChecker, world: &mut World) -> Result<(), Violation> {
        self.end(request, None, world)
    }

    fn found(run: &mut ConsistentRun<Self>, host: usize) -> Result<(), Violation> {
        run.ask(host, "ListTables", json!({})).map(drop)
    }

    fn judge(run: &mut ConsistentRun<Self>, hosts: &[usize]) -> Result<(), Violation> {
        run.check_groups(hosts)?;
        if let Some(difference) = run.difference_in_shared_records()? {
            return Violation::new("rest", difference);
        }
        let items = run.settled_items(hosts[0])?;
        run.clients.check_items(&items, None)?;
        let due = run.check_index(hosts[0], &items)?;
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
        run.check_backup(hosts)
    }
}

impl ConsistentRun<SplitTableClients> {
    /// Gives the table its index and its expiry, drops the other table, and returns the items. Fails while an expired
    /// item or a background task is left.
    fn settled_items(&mut self, host: usize) -> Result<Items, Violation> {
        for request in [Request::Create, Request::AddIndex, Request::Expire, Request::DropOther] {
            self.request(host, &request)?;
        }
        let items = self.scan(host, None)?;
        if let Some(key) = items.keys().find(|key| **key >= EXPIRED_FROM) {
            return Violation::new("expiry", format!("item {key} is still there"));
        }
        self.await_disks()?;
        self.check_background_tasks()?;
        Ok(items)
    }

    /// Compares the index with the items, and returns its entries.
    fn check_index(&mut self, host: usize, items: &Items) -> Result<Items, Violation> {
        let indexed = items.iter().filter(|(_, item)| item.get("g").is_some());
        let due = Items::from_iter(indexed.map(|(key, item)| (*key, item.clone())));
        let entries = self.scan(host, Some(INDEX))?;
        if entries != due {
            return Violation::new("index", format!("it has {entries:?} for {due:?}"));
        }
        Ok(entries)
    }

    /// Describes a difference between the schemas and settings of two groups, which should all have the same.
    fn difference_in_shared_records(&self) -> Result<Option<String>, Violation> {
        let mut groups = self.records_at_rest()?;
        (groups.iter_mut()).for_each(|(_, records)| records.retain(|name, _| owner_of(name) == Owner::Everywhere));
        let pair = groups.windows(2).find(|pair| pair[0].1 != pair[1].1);
        Ok(pair.map(|pair| format!("two groups differ in what all should have: {pair:?}")))
    }

    /// Waits a second if groups were rescued (founded again after the loss of their majority). The checker then reads
    /// records from the disks, which its own writes reach with a delay.
    fn await_disks(&mut self) -> Result<(), Violation> {
        self.run_for(u64::from(!self.checks_raft) * 1_000_000)
    }

    /// Makes a request that is no part of the history.
    fn request(&mut self, host: usize, request: &Request) -> Result<Value, Violation> {
        let (operation, body) = request.json(u32::MAX.into());
        self.ask(host, operation, body)
    }

    /// Makes a call, and waits for its replies.
    fn call(&mut self, host: usize, job: Job, about: String) -> Result<Replies, Violation> {
        let request = self.clients.send(host, job, about, &mut self.world);
        self.clients.asked = request.map(|request| (request, None));
        while let Some((_, None)) = self.clients.asked {
            self.run_for(10_000)?;
        }
        match self.clients.asked.take() {
            Some((_, Some(Some(replies)))) => Ok(replies),
            _ => Violation::new("rest", format!("host {host} does not serve")),
        }
    }

    /// Runs an operation, and returns its answer, which may be a client error.
    fn ask(&mut self, host: usize, operation: &str, body: Value) -> Result<Value, Violation> {
        let replies = self.call(host, job_of(operation, &body, None), format!("{operation} {body}"))?;
        answer_in(&replies).map_or_else(|| Violation::new("rest", format!("{operation} gets {replies:?}")), Ok)
    }

    fn scan(&mut self, host: usize, index: Option<&str>) -> Result<Items, Violation> {
        let mut items = Items::new();
        let mut after = Value::Null;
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

    /// Checks that no background task and no queue is left, and that all records belong to the table or its index.
    fn check_background_tasks(&self) -> Result<(), Violation> {
        let groups = self.records_at_rest()?;
        let first = groups.iter().take(1).flat_map(|(_, records)| records.keys());
        // A name begins with the number of a table or index, and a letter for its kind of record. Number 0 is for the
        // group's own records, and 1 for those about tables: `O` says who owns a number, and `W` and `Y` belong to
        // background tasks. `P` and `Q` are queues of index updates.
        let numbers = Vec::from_iter(first.filter(|name| name.starts_with(b"\0\x01O")).map(|name| &name[8..]));
        for name in groups.iter().map(|(_, records)| records).flat_map(Records::keys) {
            let is_stray = match name[..3] {
                _ if *name == STAMP => false,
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
