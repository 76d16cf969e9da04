//! TransactGetItems and TransactWriteItems. A transaction is one job, and jobs wait for one another, so none is ever
//! cancelled for a conflict.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::idempotency::token::ClientRequestToken;
use crate::items::action::{Failure, Write};
use crate::items::capacity::{CapacityUse, ReturnCapacity, read_units};
use crate::items::get::{Fetched, Read, fetch};
use crate::items::single::Verb;
use crate::items::usage::{ReturnUsage, Usage};
use crate::items::{keys, messages};
use crate::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_ITEMS_MAX};
use crate::mutants::{Mutant, active};
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::{Error, ErrorKind, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;
use crate::value::{StoredItem, item_from_json, item_size};

const VERBS: [(&str, Verb); 4] = [
    ("Put", Verb::Put),
    ("Update", Verb::Update),
    ("Delete", Verb::Delete),
    ("ConditionCheck", Verb::Check),
];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TransactGet {
    reads: Vec<Read>,
    capacity: ReturnCapacity,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TransactWrite {
    writes: Vec<Write>,
    wanted: ReturnUsage,
    token: Option<ClientRequestToken>,
}

pub(super) fn compile_reads(request: &Json<'_>) -> Result<TransactGet> {
    let actions = request.list("TransactItems").unwrap_or_default().iter();
    let reads = actions.map(|action| Read::of(action.get("Get").unwrap_or(&Json::Null)));
    let reads = reads.collect::<Result<_>>()?;
    let capacity = ReturnCapacity::of(request);
    Ok(TransactGet { reads, capacity })
}

pub(super) fn compile_writes(request: &Json<'_>, caller: &Caller<'_>) -> Result<TransactWrite> {
    let mut writes = Vec::new();
    let mut bytes = 0;
    for action in request.list("TransactItems").unwrap_or_default() {
        let mut given = VERBS.iter().filter_map(|(name, verb)| Some((action.get(name)?, verb)));
        let (action, verb) = given.next().ok_or_else(messages::no_action)?;
        if given.next().is_some() {
            return Err(messages::several_actions());
        }
        let write = verb.read_action(action)?;
        // AWS measures the request, and not the items that result from it.
        let values = action
            .get("ExpressionAttributeValues")
            .map(item_from_json)
            .transpose()?;
        bytes += write.action.size() + values.as_ref().map_or(0, item_size);
        writes.push(write);
    }
    if bytes > TRANSACTION_BYTES_MAX {
        return Err(messages::transaction_too_large(bytes));
    }
    let wanted = ReturnUsage::of(request);
    let token = ClientRequestToken::of(request, caller, &(&writes, wanted));
    Ok(TransactWrite { writes, wanted, token })
}

/// Runs a transaction's reads, and replies with their items and `ConsumedCapacity`. `keeps_empty` decides about an item
/// of which the projection leaves nothing: TransactGetItems omits it, and ExecuteTransaction keeps it.
pub(crate) async fn read(
    bucket: &Bucket,
    reads: &[Read],
    capacity: ReturnCapacity,
    keeps_empty: bool,
) -> Result<Reply> {
    let tables = tables(bucket, reads.iter().map(|read| &*read.table.name)).await?;
    let names = (reads.iter().zip(&tables)).map(|(read, table)| keys::name_of_key(table, &read.key));
    let names = distinct(names.collect())?;
    (reads.iter().zip(&tables)).for_each(|(read, table)| bucket.sample_key(table, &read.key));
    let mut responses = Vec::new();
    let mut usage = Usage::default();
    let mut bytes = 0;
    for (read, name) in reads.iter().zip(&names) {
        let Fetched { size, item } = fetch(bucket, name, read.projection.as_ref()).await?;
        bucket.check_work()?;
        usage.consumed(&read.table).add(None, read_units(size, true));
        bytes += item.as_ref().map_or(0, StoredItem::size);
        if bytes > TRANSACTION_BYTES_MAX {
            return Err(messages::transaction_reads_too_much());
        }
        responses.push(Reply::new().with_some("Item", item.filter(|item| keeps_empty || item.size() > 0)));
    }
    Ok(usage
        .reply(capacity, Some(CapacityUse::Read))
        .with("Responses", responses))
}

/// Runs a transaction's writes. After an error the caller must roll all writes back, as happens for every [`Command`].
pub(crate) async fn write(
    bucket: &Bucket,
    writes: &[Write],
    token: Option<&ClientRequestToken>,
    wanted: ReturnUsage,
) -> Result<Reply> {
    if let Some(token) = token
        && let Some(reply) = token.recall(bucket).await?
    {
        return Ok(reply);
    }
    let tables = tables(bucket, writes.iter().map(|write| &*write.table.name)).await?;
    let mut names = Vec::new();
    for (write, table) in writes.iter().zip(&tables) {
        names.push(write.check(bucket, table).await);
    }
    let mut errors = names.iter().filter_map(|name| name.as_ref().err());
    if let Some(error) = errors.find(|error| messages::is_of_empty_key(error)) {
        return Err(error.clone());
    }
    let names = distinct(names)?;
    // A repeat under the same token is charged for reading the items.
    let mut usage = Usage::default();
    let mut repeat = Usage::default();
    let mut failures = Vec::new();
    for ((write, table), name) in writes.iter().zip(&tables).zip(&names) {
        let written = write.apply(bucket, table, name, usage.consumed(&write.table)).await;
        bucket.check_work()?;
        let written = match written {
            Ok(written) => written,
            Err(failure)
                if matches!(
                    failure.error.kind,
                    ErrorKind::ServiceUnavailable | ErrorKind::Throttling
                ) =>
            {
                return Err(failure.error);
            }
            Err(_) if write.is_check() && active(Mutant::FailedCheckIgnored) => continue,
            Err(failure) => {
                failures.push(Some(failure));
                continue;
            }
        };
        failures.push(None);
        let size = written.old.iter().chain(&written.new).map(StoredItem::size).max();
        (repeat.consumed(&write.table)).add(None, read_units(size.unwrap_or(0), true));
        usage.add_metrics(&write.table, write.metrics(bucket, table, wanted).await?);
    }
    if failures.iter().any(Option::is_some) {
        return Err(cancelled(&failures));
    }
    if let Some(token) = token
        && mode(writes) == Mode::Write
    {
        token.remember(bucket, &repeat.reply(wanted.capacity, Some(CapacityUse::Read)));
    }
    Ok(usage.reply(wanted.capacity, Some(CapacityUse::Write)))
}

/// A transaction of only condition checks is a read. The grant to read allows it, so it must not store a reply.
fn mode(writes: &[Write]) -> Mode {
    if writes.iter().all(Write::is_check) {
        Mode::ConsistentRead
    } else {
        Mode::Write
    }
}

/// The `TransactionCanceledException`, with a reason for each action.
pub(crate) fn cancelled(failures: &[Option<Failure>]) -> Error {
    let code = |failure: &Option<Failure>| match failure.as_ref().map(|failure| failure.error.kind) {
        None => "None",
        Some(ErrorKind::ConditionalCheckFailed) => "ConditionalCheckFailed",
        Some(ErrorKind::DuplicateItem) => "DuplicateItem",
        Some(ErrorKind::ResourceNotFound) => "ResourceNotFound",
        Some(_) => "ValidationError",
    };
    let reason = |failure: &Option<Failure>| {
        (Reply::new().with("Code", code(failure)))
            .with_some("Item", failure.as_ref().and_then(|failure| failure.item.as_ref()))
            .with_some("Message", failure.as_ref().map(|failure| &failure.error.message))
    };
    let reasons = Reply::new().with("CancellationReasons", Vec::from_iter(failures.iter().map(reason)));
    messages::transaction_cancelled(&Vec::from_iter(failures.iter().map(code))).with(reasons)
}

async fn tables(bucket: &Bucket, names: impl ExactSizeIterator<Item = &str>) -> Result<Vec<Rc<Table>>> {
    if names.len() > TRANSACTION_ITEMS_MAX {
        return Err(messages::batch_too_long("transaction"));
    }
    let mut tables = Vec::new();
    for name in names {
        tables.push(bucket.table(name).await?);
    }
    Ok(tables)
}

/// The names of the actions' items. Fails if a key is invalid, or if two actions name the same item.
fn distinct(names: Vec<Result<Name>>) -> Result<Vec<Name>> {
    if names.iter().any(Result::is_err) {
        let failures = names.into_iter().map(|name| name.err().map(Failure::from));
        return Err(cancelled(&Vec::from_iter(failures)));
    }
    let names = Vec::from_iter(names.into_iter().flatten());
    if BTreeSet::from_iter(&names).len() < names.len() {
        return Err(messages::transaction_repeats_item());
    }
    Ok(names)
}

impl Command for TransactGet {
    fn needs(&self) -> Vec<Need> {
        self.reads.iter().map(|read| read.table.need(Access::Read)).collect()
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        for read in &self.reads {
            read.plan(bucket, plan).await;
        }
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        read(bucket, &self.reads, self.capacity, false).await
    }
}

impl Command for TransactWrite {
    fn adds_to(&self, table: &str) -> bool {
        self.writes.iter().any(|write| write.adds_to(table))
    }

    fn needs(&self) -> Vec<Need> {
        self.writes.iter().map(Write::need).collect()
    }

    fn mode(&self) -> Mode {
        mode(&self.writes)
    }

    async fn hash_prefix(&self, bucket: &Bucket) -> HashPrefix {
        match self.writes.first() {
            Some(write) => write.hash_prefix(bucket).await.unwrap_or_default(),
            None => HashPrefix::default(),
        }
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        for write in &self.writes {
            write.plan(bucket, plan).await;
        }
        plan.read(self.token?.name());
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        write(bucket, &self.writes, self.token.as_ref(), self.wanted).await
    }
}
