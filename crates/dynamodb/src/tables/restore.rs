//! Restores tables from a copy of another bucket of DynamoDB tables. Each table is *staged* under new numbers (the ids
//! that begin record names), where no request finds it. The rest of each name stays valid, since the table keeps its
//! hash salt and `first_number`. One job then installs all schemas, which makes the tables visible.
//!
//! ```text
//! SYSTEM | 'R' | prefix 0                        the restore's number and stage, as JSON
//! SYSTEM | 'R' | prefix 0 | former number (2)    the new number, and for a table its new schema, as JSON
//! ```

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use torc_txn::feed::writes_in;
use torc_txn::groups::AccessPlan;
use torc_txn::{Name, Walk};

use crate::command::{Command, Mode};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::reply::Reply;
use crate::protocol::table_names::is_table_name;
use crate::storage::bucket::Bucket;
use crate::storage::counts::Counts;
use crate::storage::names::{self, HashPrefix, Slot, TableNumber};
use crate::storage::schema::{Scope, Table};
use crate::streams;
use crate::sweep::tasks;
use crate::tables::definition::check_schema;
use crate::tables::settings::Settings;
use crate::tables::{delete, messages, numbers};

/// The schemas among the records of a bucket of DynamoDB tables, by table name.
#[derive(Clone, Debug, Default)]
pub struct Schemas(pub BTreeMap<String, Bytes>);

/// One step of the restore with this number. Each restore has a higher number than the last, and a step of an earlier
/// restore is refused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Restore {
    pub number: u64,
    pub step: RestoreStep,
}

/// What a step of a restore does. Every step is idempotent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// Stages the table that this schema describes, under the given name.
    Stage {
        schema: Vec<u8>,
        name: String,
        replaces: bool,
    },
    /// Writes records of staged tables. `stage` orders the batches of a [`Loader`](torc_txn::feed::Loader): a late
    /// batch, whose stage is below the last one loaded, is ignored.
    Load { stage: u64, writes: Vec<u8> },
    /// Makes the staged tables visible.
    Install,
    /// Drops the tables that are staged and not installed.
    Discard,
}

#[derive(Default, Serialize, Deserialize)]
struct RestoreProgress {
    number: u64,
    /// The stage of the last load, or `u64::MAX` once the restore is installed or discarded.
    stage: u64,
}

/// A staged table or global index, with its new number. `table` is `None` for an index.
#[derive(Serialize, Deserialize)]
struct Staged {
    number: TableNumber,
    table: Option<Table>,
    /// The former numbers of its global indexes, with the new ones.
    indexes: Vec<(TableNumber, TableNumber)>,
    replaces: bool,
}

impl Schemas {
    pub fn on_write(&mut self, name: &[u8], record: Option<&[u8]>) {
        let Some(table) = name.strip_prefix(&names::schema("")[..]) else {
            return;
        };
        let table = String::from_utf8_lossy(table).into_owned();
        match record {
            Some(record) => self.0.insert(table, Bytes::copy_from_slice(record)),
            None => self.0.remove(&table),
        };
    }

    /// True if all schemas sort before this record name, so that a reader in name order has seen them all.
    pub fn end_before(name: &[u8]) -> bool {
        TableNumber::of(name).is_some()
    }

    /// The prefixes of the records of a table and its global indexes; `None` if there is no such table.
    pub fn prefixes(&self, table: &str) -> Option<Vec<[u8; 2]>> {
        let table: Table = serde_json::from_slice(self.0.get(table)?).ok()?;
        let numbers = table.global_indexes().map(|(number, _)| number).chain([table.number]);
        Some(numbers.map(|number| number.0.to_be_bytes()).collect())
    }
}

impl Command for Restore {
    /// No DynamoDB request compiles to this, so it needs no grants.
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn plan(&self, _: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        plan.read(name_of(None));
        if let RestoreStep::Load { writes, .. } = &self.step {
            let writes = writes_in(&Bytes::copy_from_slice(writes))?;
            writes.iter().for_each(|(name, _)| plan.touch(Slot::of(name).0));
        }
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let mut progress: RestoreProgress = read(bucket, &name_of(None)).await?.unwrap_or_default();
        if self.number < progress.number {
            return Err(messages::restore_is_over());
        } else if self.number > progress.number {
            discard(bucket).await?;
            progress.number = self.number;
            progress.stage = 0;
        }
        match &self.step {
            RestoreStep::Stage { .. } | RestoreStep::Load { .. } if progress.stage == u64::MAX => {}
            RestoreStep::Stage { schema, name, replaces } => stage(bucket, schema, name, *replaces).await?,
            RestoreStep::Load { stage, .. } if *stage < progress.stage => {}
            RestoreStep::Load { stage, writes } => {
                load(bucket, writes).await?;
                progress.stage = *stage;
            }
            RestoreStep::Install | RestoreStep::Discard => {
                if self.step == RestoreStep::Install {
                    install(bucket).await?;
                }
                discard(bucket).await?;
                progress.stage = u64::MAX;
            }
        }
        write(bucket, name_of(None), &progress);
        Ok(Reply::new())
    }
}

async fn stage(bucket: &Bucket, schema: &[u8], name: &str, replaces: bool) -> Result<()> {
    let mut table: Table = serde_json::from_slice(schema).map_err(|_| damaged())?;
    let former = table.number;
    if bucket.tx.get(&name_of(Some(former))).await.is_some() {
        return Ok(());
    } else if !is_table_name(name) {
        return Err(messages::malformed());
    }
    replaced(bucket, name, replaces).await?;
    table.first_number.get_or_insert(former);
    table.name = name.into();
    table.number = numbers::take(bucket, name).await?;
    let staged = |number, table, indexes| Staged {
        number,
        table,
        indexes,
        replaces,
    };
    let mut indexes = Vec::new();
    for index in &mut table.indexes {
        if let Scope::Global(former) = index.scope {
            let number = numbers::take(bucket, name).await?;
            write(bucket, name_of(Some(former)), &staged(number, None, Vec::new()));
            index.scope = Scope::Global(number);
            indexes.push((former, number));
        }
    }
    check_schema(&table)?;
    write(
        bucket,
        name_of(Some(former)),
        &staged(table.number, Some(table), indexes),
    );
    Ok(())
}

/// The existing table of this name, if there is one. Fails if it must not be replaced.
async fn replaced(bucket: &Bucket, name: &str, replaces: bool) -> Result<Option<Table>> {
    match bucket.find(name).await? {
        Some(_) if !replaces => Err(messages::table_exists(name)),
        Some(old) if old.is_protected => Err(messages::protected_from_restore(name)),
        old => Ok(old.as_deref().cloned()),
    }
}

async fn load(bucket: &Bucket, writes: &[u8]) -> Result<()> {
    bucket.check_space()?;
    let mut all = BTreeMap::new();
    for (name, value) in writes_in(&Bytes::copy_from_slice(writes)).ok_or_else(messages::malformed)? {
        let former = if torc_txn::names::is_data(&name) {
            TableNumber::of(&name)
        } else {
            None
        };
        let former = former.ok_or_else(messages::malformed)?;
        if let Entry::Vacant(unread) = all.entry(former) {
            let staged: Option<Staged> = read(bucket, &name_of(Some(former))).await?;
            unread.insert(staged.ok_or_else(messages::malformed)?);
        }
        let Staged { number, indexes, .. } = &all[&former];
        let is_of_counts = name[2] == names::COUNTS;
        let name = [&number.0.to_be_bytes(), &name[2..]].concat().into();
        match value {
            Some(value) if is_of_counts => bucket.put_counts(name, &renumbered(&value, indexes)),
            Some(value) => bucket.tx.put(name, value),
            None => bucket.tx.delete(name),
        }
        bucket.tx.work(1).await;
    }
    Ok(())
}

/// Rewrites a record of counts for the new numbers of the global indexes. The counts of an index that the table no
/// longer has are left out.
fn renumbered(record: &[u8], indexes: &[(TableNumber, TableNumber)]) -> Counts {
    let new = |(scope, count)| match scope {
        Some(Scope::Global(former)) => Some((Some(Scope::Global(indexes.iter().find(|it| it.0 == former)?.1)), count)),
        other => Some((other, count)),
    };
    Counts(
        Counts::decode(record)
            .unwrap_or_default()
            .0
            .into_iter()
            .filter_map(new)
            .collect(),
    )
}

async fn install(bucket: &Bucket) -> Result<()> {
    for (name, staged) in all_staged(bucket).await? {
        bucket.tx.delete(name);
        let Some(mut table) = staged.table else { continue };
        if let Some(mut old) = replaced(bucket, &table.name, staged.replaces).await? {
            delete::remove(bucket, &mut old).await?;
        }
        // Background tasks and expiry records are system records, which the restore has not copied, so they are created
        // anew.
        for at in 0..table.indexes.len() {
            if let (Scope::Global(number), true) = (table.indexes[at].scope, table.indexes[at].is_backfilling) {
                table.indexes[at].is_backfilling = tasks::backfill_index(bucket, &table, number).await;
            }
        }
        table.former_ttls.clear();
        if table.ttl.is_some() {
            tasks::backfill_expiries(bucket, &mut table).await;
        }
        if let Some(stream) = table.stream.take().filter(|stream| stream.topic.is_some()) {
            let region = Settings::read(bucket, &table).await?.region;
            streams::enable(bucket, &mut table, stream.view, &region).await?;
        }
        // The table's past under this name is not that of the restored items.
        if let Ok(mut settings) = Settings::read(bucket, &table).await
            && let Some(recovery) = &mut settings.recovery
        {
            recovery.since_ms = bucket.tx.context().wall_ms;
            settings.write(bucket, &table)?;
        }
        bucket.put_schema(&table);
    }
    Ok(())
}

async fn discard(bucket: &Bucket) -> Result<()> {
    for (name, staged) in all_staged(bucket).await? {
        bucket.tx.delete(name);
        numbers::mark_dropped(bucket, staged.number, Vec::new()).await?;
    }
    Ok(())
}

async fn all_staged(bucket: &Bucket) -> Result<Vec<(Name, Staged)>> {
    let end = names::bounds(&names::space(names::SYSTEM, names::RESTORE)).end;
    let mut walk = Walk::new(names::after(&name_of(None)), end, 100);
    let mut all = Vec::new();
    while let Some((name, record)) = walk.next(&bucket.tx).await {
        let staged: Staged = serde_json::from_slice(&record).map_err(|_| damaged())?;
        // Only the first Raft group has these records. A rescue (its forced restart after losing its majority) may have
        // brought back some that were already installed or discarded.
        if bucket.tx.is_split() && !numbers::is_staged(bucket, staged.number).await? {
            bucket.tx.delete(name);
        } else {
            all.push((name, staged));
        }
    }
    Ok(all)
}

fn name_of(former: Option<TableNumber>) -> Name {
    let rest = former.map(|number| number.0.to_be_bytes());
    names::at(
        names::SYSTEM,
        names::RESTORE,
        HashPrefix::default(),
        rest.as_ref().map_or(&[], |rest| rest),
    )
}

async fn read<T: DeserializeOwned>(bucket: &Bucket, name: &Name) -> Result<Option<T>> {
    let record = bucket.tx.get(name).await;
    (record.map(|record| serde_json::from_slice(&record).map_err(|_| damaged()))).transpose()
}

fn write(bucket: &Bucket, name: Name, value: &impl Serialize) {
    bucket
        .tx
        .put(name, serde_json::to_vec(value).expect("it has no maps").into());
}
