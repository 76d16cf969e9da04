//! A small model of DynamoDB. It keeps no indexes: it answers for one by filtering and sorting the table's items.

use std::collections::BTreeMap;

use crate::consistent::tables::request::{Action, Answer, Condition, Index, Item, Key, Query, Request, Source, Write};

pub(super) const NOT_FOUND: &str = "ResourceNotFoundException";
pub(super) const INVALID: &str = "ValidationException";

#[derive(Default)]
pub(super) struct Model {
    tables: BTreeMap<&'static str, Table>,
    /// What tables held when they were dropped.
    pub dropped: Vec<Item>,
}

#[derive(Default)]
struct Table {
    items: BTreeMap<(i64, i64), Item>,
    has_index: bool,
    /// The global index was added to the table, and has not answered a read yet.
    may_be_backfilling: bool,
}

/// An error is the name of DynamoDB's exception.
type Result<T> = std::result::Result<T, &'static str>;

impl Model {
    pub(super) fn run(&mut self, request: &Request) -> Answer {
        self.try_run(request).unwrap_or_else(Answer::error)
    }

    /// True if a request is on the items of one table, and that is missing.
    pub(super) fn lacks_only_table_of(&self, request: &Request) -> bool {
        let writes = match request {
            Request::Write(write) => std::slice::from_ref(write),
            Request::Batch(writes) | Request::Transact { writes, .. } => writes,
            _ => return false,
        };
        let table = writes[0].key.table;
        writes.iter().all(|write| write.key.table == table) && !self.tables.contains_key(table)
    }

    pub(super) fn may_be_backfilling(&self, source: &Source) -> bool {
        source.index == Index::Global
            && self
                .tables
                .get(source.table)
                .is_some_and(|table| table.may_be_backfilling)
    }

    /// Notes that a read of this source was answered, which shows that its backfill is over.
    pub(super) fn on_served(&mut self, source: &Source) {
        if let Some(table) = self.tables.get_mut(source.table) {
            table.may_be_backfilling &= source.index != Index::Global;
        }
    }

    fn try_run(&mut self, request: &Request) -> Result<Answer> {
        match request {
            Request::Write(write) if self.holds(write)? => return Ok(Answer::items(self.apply(write)?)),
            Request::Write(_) => return Err("ConditionalCheckFailedException"),
            Request::Batch(writes) | Request::Transact { writes, .. } => return self.transact(writes),
            Request::Get { key, .. } => return Ok(Answer::items(self.get(*key)?)),
            Request::TransactGet(keys) => {
                let items: Result<Vec<_>> = keys.iter().map(|key| Ok(self.get(*key)?.unwrap_or_default())).collect();
                return items.map(Answer::items);
            }
            Request::Query(query) => return self.query(query),
            Request::Scan(source) => return self.scan(source).map(Answer::items),
            Request::Create { table, .. } if self.tables.contains_key(table) => return Err("ResourceInUseException"),
            Request::Create { table, has_index } => self.tables.entry(table).or_default().has_index = *has_index,
            Request::Drop(table) => self
                .dropped
                .extend(self.tables.remove(table).ok_or(NOT_FOUND)?.items.into_values()),
            Request::AddIndex(table) => match self.table(table)? {
                table if table.has_index => return Err(INVALID),
                table => {
                    table.has_index = true;
                    table.may_be_backfilling = true;
                }
            },
            Request::DropIndex(table) => match self.table(table)? {
                table if table.has_index => {
                    table.has_index = false;
                    table.may_be_backfilling = false;
                }
                _ => return Err(NOT_FOUND),
            },
        }
        Ok(Answer::default())
    }

    fn table(&mut self, name: &str) -> Result<&mut Table> {
        self.tables.get_mut(name).ok_or(NOT_FOUND)
    }

    fn get(&mut self, key: Key) -> Result<Option<Item>> {
        Ok(self.table(key.table)?.items.get(&(key.p, key.s)).cloned())
    }

    fn holds(&mut self, write: &Write) -> Result<bool> {
        let item = self.get(write.key)?;
        Ok(write.condition.is_none_or(|condition| match condition {
            Condition::Exists => item.is_some(),
            Condition::IsAbsent => item.is_none(),
            Condition::InGroup(group) => item.is_some_and(|item| item.get("g") == Some(&group)),
        }))
    }

    /// Applies a write, and returns the old item.
    fn apply(&mut self, &Write { key, action, .. }: &Write) -> Result<Option<Item>> {
        let items = &mut self.table(key.table)?.items;
        let old = items.remove(&(key.p, key.s));
        let new = match action {
            Action::Put { v, g } => Some(key.with(v, g)),
            Action::Update(name, value) => {
                let mut item = old.clone().unwrap_or_else(|| key.item());
                item.remove(name);
                item.extend(value.map(|value| (name.into(), value)));
                *item.entry("n".into()).or_default() += 1;
                Some(item)
            }
            Action::Delete => None,
            Action::Check => old.clone(),
        };
        items.extend(new.map(|item| ((key.p, key.s), item)));
        Ok(old)
    }

    fn transact(&mut self, writes: &[Write]) -> Result<Answer> {
        let held: Vec<bool> = writes.iter().map(|write| self.holds(write)).collect::<Result<_>>()?;
        if held.contains(&false) {
            let mut cancelled = Answer::error("TransactionCanceledException");
            let code = |holds| if holds { "None" } else { "ConditionalCheckFailed" };
            cancelled.error.extend(held.into_iter().map(code).map(String::from));
            return Ok(cancelled);
        }
        for write in writes {
            self.apply(write)?;
        }
        Ok(Answer::default())
    }

    /// The items that have the keys of the index, sorted as values.
    fn scan(&mut self, source: &Source) -> Result<Vec<Item>> {
        let table = self.table(source.table)?;
        if source.index == Index::Global && !table.has_index {
            return Err(INVALID);
        }
        let has_keys = |item: &&Item| source.index.keys().iter().all(|name| item.contains_key(*name));
        let mut items: Vec<Item> = table.items.values().filter(has_keys).cloned().collect();
        items.sort();
        Ok(items)
    }

    fn query(&mut self, query: &Query) -> Result<Answer> {
        let [partition, sort] = query.source.index.keys();
        let rank = |item: &Item| if query.is_forwards { item[sort] } else { -item[sort] };
        let mut items = self.scan(&query.source)?;
        items.retain(|item| item[partition] == query.partition);
        items.retain(|item| query.after.as_ref().is_none_or(|after| rank(item) > rank(after)));
        items.sort_by_key(rank);
        items.truncate(query.limit);
        let mut last_key = items.get(query.limit - 1).cloned();
        if let Some(item) = &mut last_key {
            item.retain(|name, _| ["p", "s", partition, sort].contains(&name.as_str()));
        }
        Ok(Answer {
            last_key,
            ..Answer::items(items)
        })
    }
}
