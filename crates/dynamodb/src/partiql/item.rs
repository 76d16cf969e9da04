//! Translates statements on one item to the [`Read`] and [`Write`] that operations on items use.

use crate::expression::{Condition, Operand, Path, Projection, Term, Test, check_disjoint};
use crate::items::{Read, TableName, Updated, Write, WriteAction, Written, keys};
use crate::partiql::branches::{self, Branch};
use crate::partiql::messages;
use crate::partiql::select_plan::{SelectPlan, check_type};
use crate::partiql::statement::{Returning, Select, Statement, Verb};
use crate::protocol::error::{Error, Result};
use crate::query_scan::source::TableOrIndex;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;
use crate::value::{Item, StoredItem};

/// What a WHERE clause says of the table's key.
struct Key {
    /// The key attributes that the clause fixes, which may be only some.
    attributes: Item,
    /// The clause has other tests too.
    has_more: bool,
}

impl Key {
    fn of(table: &Table, statement: &Statement) -> Result<Self> {
        let branches = branches::of(statement.condition.as_ref(), &table.keys)?;
        let none = Branch::default();
        let branch = if let [only] = &branches[..] { only } else { &none };
        let mut attributes = Vec::new();
        for key in table.keys.all() {
            let Some(value) = branch.value_of(key) else { continue };
            if branch.on(key).count() > 1 {
                return Err(messages::key_twice(&key.name));
            }
            attributes.push((key.name.clone(), value.clone()));
        }
        let attributes = attributes.into();
        let has_more = branch.has_more;
        Ok(Self { attributes, has_more })
    }

    fn is_whole(&self, table: &Table) -> bool {
        self.attributes.len() == table.keys.all().count()
    }
}

/// Translates a SELECT to a read; `None` unless it selects by the table's whole key, and by nothing else.
pub(super) fn read(source: TableOrIndex<'_>, statement: &Statement, select: &Select) -> Result<Option<Read>> {
    SelectPlan::new(source, statement.condition.as_ref(), &select.order)?;
    check_disjoint(select.columns.iter().flatten())?;
    let is_item = |key: &Key| source.index.is_none() && key.is_whole(source.table) && !key.has_more;
    let Some(key) = Key::of(source.table, statement).ok().filter(is_item) else {
        return Ok(None);
    };
    Ok(Some(Read {
        table: TableName::new(&statement.table)?,
        key: key.attributes,
        projection: select.columns.clone().map(Projection::new),
    }))
}

/// Translates a statement to a write, whose key may not fit the schema. A transaction leaves that check to
/// [`Write::check`]; other callers call [`check_key`].
pub(super) fn write(table: &Table, statement: &Statement) -> Result<Write> {
    if statement.index.is_some() {
        return Err(messages::write_to_index());
    }
    let key = Key::of(table, statement)?;
    let mut condition = statement.condition.clone();
    let action = match (&statement.verb, statement.returning) {
        (Verb::Insert(item), _) => WriteAction::Insert(item.clone()),
        // The condition includes the key, so it is false for an absent item, and the update creates none.
        (Verb::Update(update), _) => WriteAction::Update(key.attributes, update.clone()),
        (Verb::Delete, Some(Returning { is_all, is_new })) if !is_all || is_new => {
            return Err(messages::returning_of_delete(is_all, is_new));
        }
        (Verb::Delete, _) => {
            let own = if key.has_more { condition } else { None };
            condition = own.map(|own| or_absent(own, table)).transpose()?;
            WriteAction::Delete(key.attributes)
        }
        (Verb::Exists, _) if key.is_whole(table) && key.has_more => WriteAction::Check(key.attributes),
        (Verb::Exists | Verb::Select(_), _) => return Err(messages::exists_without_item()),
    };
    let table = TableName::new(&statement.table)?;
    let returns_old_on_failure = statement.returns_old_on_failure;
    Ok(Write {
        table,
        action,
        condition,
        returns_old_on_failure,
    })
}

/// Extends a condition so that it holds for an absent item, since deleting one succeeds whatever the condition is.
fn or_absent(Condition { mut terms, constants }: Condition, table: &Table) -> Result<Condition> {
    for key in &table.keys.partition {
        terms.extend([
            Term::Test(Test::NotExists, vec![Operand::Path(Path::attribute(&key.name))]),
            Term::Or,
        ]);
    }
    Condition::new(terms, constants)
}

pub(super) async fn check_key(bucket: &Bucket, table: &Table, write: &Write) -> Result<()> {
    let attributes = write.action.keys(bucket, table).await?;
    let missing = |name: &str| -> Error {
        match write.action {
            WriteAction::Insert(_) => messages::item_without_key(name),
            _ => messages::where_without_key(),
        }
    };
    for key in table.keys.all() {
        check_type(key, attributes.get(&key.name).ok_or_else(|| missing(&key.name))?)?;
    }
    Ok(())
}

/// The attributes that RETURNING asks for. For MODIFIED, `None` if no modified path has a value.
pub(super) fn returned(statement: &Statement, written: Written) -> Option<StoredItem> {
    let Returning { is_all, is_new } = statement.returning?;
    if is_all {
        return if is_new { written.new } else { written.old };
    }
    let (Verb::Update(update), Some(Updated { old, new })) = (&statement.verb, written.updated) else {
        return None;
    };
    // A removed element of a list shows as the one that has taken its place.
    let modified = update.touched(if is_new { &new } else { &old });
    (!modified.is_empty()).then(|| StoredItem::new(&modified))
}

/// The hash prefix of a statement's item, for [`Command::hash_prefix`](crate::command::Command::hash_prefix).
pub(super) async fn hash_prefix(bucket: &Bucket, statement: Option<&Statement>) -> HashPrefix {
    let hash_prefix = async {
        let statement = statement?;
        let table = bucket.table(&statement.table).await.ok()?;
        let key = match &statement.verb {
            Verb::Insert(item) => bucket.decode_keys(&table, item).await.ok()?,
            _ => Key::of(&table, statement).ok()?.attributes,
        };
        Some(keys::hash_prefix(&table, &key))
    };
    hash_prefix.await.unwrap_or_default()
}

/// Adds what a statement touches to the plan, for [`Command::plan`](crate::command::Command::plan).
pub(super) async fn plan(
    bucket: &Bucket,
    statement: &Statement,
    plan: &mut torc_txn::groups::AccessPlan,
) -> Option<()> {
    bucket.spend(statement.work_ns()).await;
    let table = bucket.table(&statement.table).await.ok()?;
    let Some(select) = statement.select() else {
        return write(&table, statement).ok()?.plan(bucket, plan).await;
    };
    let source = TableOrIndex::find(&table, statement.index.as_deref())?;
    let spans = SelectPlan::new(source, statement.condition.as_ref(), &select.order)
        .ok()?
        .spans;
    spans.iter().for_each(|span| plan.touch(span.slot()));
    Some(())
}
