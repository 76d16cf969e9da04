//! Restores tables from a copy of another pool's records. Each table is *staged* under new numbers, where no request
//! finds it, and its records are loaded as they are: its salt and its first number come along. One job then
//! installs all schemas.
//!
//! ```text
//! pool | 'R' | place 0                        the restore's number and stage, as JSON
//! pool | 'R' | place 0 | former number (2)    the new number, and for a table its new schema, as JSON
//! ```

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use torc_txn::feed::writes_in;
use torc_txn::groups::Plan;
use torc_txn::{Name, Walk};

use crate::command::{Mode, Task};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::reply::Reply;
use crate::protocol::table_names::is_table_name;
use crate::storage::bucket::Pool;
use crate::storage::counts::Counts;
use crate::storage::names::{self, Number, Place, Slot};
use crate::storage::schema::{Scope, Table};
use crate::streams;
use crate::sweep::tasks;
use crate::tables::definition::check_schema;
use crate::tables::settings::Settings;
use crate::tables::{delete, messages, numbers};

/// The schemas among a pool's records, by the names of their tables.
#[derive(Clone, Debug, Default)]
pub struct Schemas(pub BTreeMap<String, Bytes>);

/// One step of the restore with this number. Numbers rise, and a step of an earlier restore is refused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Restore {
    pub number: u64,
    pub step: RestoreStep,
}

/// Each may be repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// Stages the table of this schema under a name.
    Stage {
        schema: Vec<u8>,
        name: String,
        replaces: bool,
    },
    /// Writes records of staged tables, with the stages of [`Loader`](torc_txn::feed::Loader).
    Load {
        stage: u64,
        writes: Vec<u8>,
    },
    Install,
    /// Gives up what is staged and not installed.
    Discard,
}

#[derive(Default, Serialize, Deserialize)]
struct Progress {
    number: u64,
    /// `u64::MAX` once it is installed or discarded.
    stage: u64,
}

#[derive(Serialize, Deserialize)]
struct Staged {
    number: Number,
    table: Option<Table>,
    /// The former numbers of its global indexes, with the new ones.
    indexes: Vec<(Number, Number)>,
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

    /// True if no schema has this name, or a higher one.
    pub fn end_before(name: &[u8]) -> bool {
        Number::of(name).is_some()
    }

    /// What the names of a table's records begin with; `None` if there is no such table.
    pub fn prefixes(&self, table: &str) -> Option<Vec<[u8; 2]>> {
        let table: Table = serde_json::from_slice(self.0.get(table)?).ok()?;
        let numbers = table.global_indexes().map(|(number, _)| number).chain([table.number]);
        Some(numbers.map(|number| number.0.to_be_bytes()).collect())
    }
}

impl Task for Restore {
    /// No client can ask for it.
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn plan(&self, _: &Pool, plan: &mut Plan) -> Option<()> {
        plan.read(name_of(None));
        if let RestoreStep::Load { writes, .. } = &self.step {
            let writes = writes_in(&Bytes::copy_from_slice(writes))?;
            writes.iter().for_each(|(name, _)| plan.touch(Slot::of(name).0));
        }
        Some(())
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let mut progress: Progress = read(pool, &name_of(None)).await?.unwrap_or_default();
        if self.number < progress.number {
            return Err(messages::restore_is_over());
        } else if self.number > progress.number {
            discard(pool).await?;
            (progress.number, progress.stage) = (self.number, 0);
        }
        match &self.step {
            RestoreStep::Stage { .. } | RestoreStep::Load { .. } if progress.stage == u64::MAX => {}
            RestoreStep::Stage { schema, name, replaces } => stage(pool, schema, name, *replaces).await?,
            RestoreStep::Load { stage, .. } if *stage < progress.stage => {}
            RestoreStep::Load { stage, writes } => {
                load(pool, writes).await?;
                progress.stage = *stage;
            }
            RestoreStep::Install | RestoreStep::Discard => {
                if self.step == RestoreStep::Install {
                    install(pool).await?;
                }
                discard(pool).await?;
                progress.stage = u64::MAX;
            }
        }
        write(pool, name_of(None), &progress);
        Ok(Reply::new())
    }
}

async fn stage(pool: &Pool, schema: &[u8], name: &str, replaces: bool) -> Result<()> {
    let mut table: Table = serde_json::from_slice(schema).map_err(|_| damaged())?;
    let former = table.number;
    if pool.tx.get(&name_of(Some(former))).await.is_some() {
        return Ok(());
    } else if !is_table_name(name) {
        return Err(messages::malformed());
    }
    replaced(pool, name, replaces).await?;
    table.first_number.get_or_insert(former);
    (table.name, table.number) = (name.into(), numbers::take(pool, name).await?);
    let staged = |number, table, indexes| Staged {
        number,
        table,
        indexes,
        replaces,
    };
    let mut indexes = Vec::new();
    for index in &mut table.indexes {
        if let Scope::Global(former) = index.scope {
            let number = numbers::take(pool, name).await?;
            write(pool, name_of(Some(former)), &staged(number, None, Vec::new()));
            index.scope = Scope::Global(number);
            indexes.push((former, number));
        }
    }
    check_schema(&table)?;
    write(pool, name_of(Some(former)), &staged(table.number, Some(table), indexes));
    Ok(())
}

/// The table that has the name, if it may be replaced.
async fn replaced(pool: &Pool, name: &str, replaces: bool) -> Result<Option<Table>> {
    match pool.find(name).await? {
        Some(_) if !replaces => Err(messages::table_exists(name)),
        Some(old) if old.is_protected => Err(messages::protected_from_restore(name)),
        old => Ok(old.as_deref().cloned()),
    }
}

async fn load(pool: &Pool, writes: &[u8]) -> Result<()> {
    pool.check_space()?;
    let mut all = BTreeMap::new();
    for (name, value) in writes_in(&Bytes::copy_from_slice(writes)).ok_or_else(messages::malformed)? {
        let former = Number::of(&name).filter(|_| torc_txn::names::is_data(&name));
        let former = former.ok_or_else(messages::malformed)?;
        if let Entry::Vacant(unread) = all.entry(former) {
            let staged: Option<Staged> = read(pool, &name_of(Some(former))).await?;
            unread.insert(staged.ok_or_else(messages::malformed)?);
        }
        let Staged { number, indexes, .. } = &all[&former];
        let is_of_counts = name[2] == names::COUNTS;
        let name = [&number.0.to_be_bytes(), &name[2..]].concat().into();
        match value {
            Some(value) if is_of_counts => pool.put_counts(name, &renumbered(&value, indexes)),
            Some(value) => pool.tx.put(name, value),
            None => pool.tx.delete(name),
        }
        pool.tx.work(1).await;
    }
    Ok(())
}

/// The counts of an index that the table no longer has are left out.
fn renumbered(record: &[u8], indexes: &[(Number, Number)]) -> Counts {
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

async fn install(pool: &Pool) -> Result<()> {
    for (name, staged) in all_staged(pool).await? {
        pool.tx.delete(name);
        let Some(mut table) = staged.table else { continue };
        if let Some(mut old) = replaced(pool, &table.name, staged.replaces).await? {
            delete::remove(pool, &mut old).await?;
        }
        // Chores and expiry records belong to the pool, and have not come along.
        for at in 0..table.indexes.len() {
            if let (Scope::Global(number), true) = (table.indexes[at].scope, table.indexes[at].is_backfilling) {
                table.indexes[at].is_backfilling = tasks::backfill_index(pool, &table, number).await;
            }
        }
        table.former_ttls.clear();
        if table.ttl.is_some() {
            tasks::backfill_expiries(pool, &mut table).await;
        }
        if let Some(stream) = table.stream.take().filter(|stream| stream.topic.is_some()) {
            let region = Settings::read(pool, &table).await?.region;
            streams::enable(pool, &mut table, stream.view, &region).await?;
        }
        pool.put_schema(&table);
    }
    Ok(())
}

async fn discard(pool: &Pool) -> Result<()> {
    for (name, staged) in all_staged(pool).await? {
        pool.tx.delete(name);
        numbers::give_up(pool, staged.number, Vec::new()).await?;
    }
    Ok(())
}

async fn all_staged(pool: &Pool) -> Result<Vec<(Name, Staged)>> {
    let end = names::bounds(&names::space(names::POOL, names::RESTORE)).1;
    let (mut walk, mut all) = (Walk::new(names::after(&name_of(None)), end, 100), Vec::new());
    while let Some((name, record)) = walk.next(&pool.tx).await {
        let staged: Staged = serde_json::from_slice(&record).map_err(|_| damaged())?;
        // Only the first group has these records, and its rescue may have lost that they were installed or discarded.
        if pool.tx.is_split() && !numbers::is_staged(pool, staged.number).await? {
            pool.tx.delete(name);
        } else {
            all.push((name, staged));
        }
    }
    Ok(all)
}

fn name_of(former: Option<Number>) -> Name {
    let rest = former.map(|number| number.0.to_be_bytes());
    names::at(
        names::POOL,
        names::RESTORE,
        Place::default(),
        rest.as_ref().map_or(&[], |rest| rest),
    )
}

async fn read<T: DeserializeOwned>(pool: &Pool, name: &Name) -> Result<Option<T>> {
    let record = pool.tx.get(name).await;
    (record.map(|record| serde_json::from_slice(&record).map_err(|_| damaged()))).transpose()
}

fn write(pool: &Pool, name: Name, value: &impl Serialize) {
    pool.tx
        .put(name, serde_json::to_vec(value).expect("it has no maps").into());
}
