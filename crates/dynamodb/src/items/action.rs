//! A conditional write of one item, on its own or within a transaction.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::Plan;

use crate::expression::{Condition, Update};
use crate::items::capacity::{Consumed, write_units};
use crate::items::keys::{self, Source};
use crate::items::messages;
use crate::items::table_name::TableName;
use crate::items::usage::Wanted;
use crate::items::write::{Change, Image, needs_old_attributes};
use crate::limits::ITEM_BYTES_MAX;
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::storage::names::Place;
use crate::storage::schema::Table;
use crate::storage::work::VISIT_NS;
use crate::value::{Item, StoredItem, item_from_json, item_size};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Write {
    pub table: TableName,
    pub action: Action,
    pub condition: Option<Condition>,
    /// A false condition is answered with the item.
    pub shows_old: bool,
}

/// Each has an item or a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Action {
    Put(StoredItem),
    /// It fails if the item exists.
    Insert(StoredItem),
    Update(Item, Update),
    Delete(Item),
    Check(Item),
    /// A put of an item that may be older than a global index, and not fit its key.
    Restore(StoredItem),
}

/// The item before and after a write.
pub(crate) struct Written {
    pub old: Option<StoredItem>,
    pub new: Option<StoredItem>,
    /// Of an update: the attributes of both.
    pub updated: Option<(Item, Item)>,
}

/// Why a write was refused. A transaction lists these as its reasons.
pub(crate) struct Failure {
    pub error: Error,
    /// The item that has failed a condition, if it was asked for.
    pub item: Option<StoredItem>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, item: None }
    }
}

impl From<Failure> for Error {
    fn from(Failure { error, item }: Failure) -> Self {
        error.with(Reply::new().with_some("Item", item))
    }
}

/// A member of the request that is an item or a key.
pub(super) fn attributes(request: &Json<'_>, member: &str) -> Result<Item> {
    item_from_json(request.get(member).unwrap_or(&Json::Null))
}

pub(super) fn check_size(item: &StoredItem) -> Result<()> {
    if item.size() > ITEM_BYTES_MAX {
        return Err(messages::item_too_large());
    }
    Ok(())
}

impl Action {
    /// Its key, or what its item has of the keys of the table and its indexes.
    pub(crate) async fn keys(&self, pool: &Pool, table: &Table) -> Result<Cow<'_, Item>> {
        match self {
            Self::Put(item) | Self::Insert(item) | Self::Restore(item) => {
                pool.decode_keys(table, item).await.map(Cow::Owned)
            }
            Self::Update(key, _) | Self::Delete(key) | Self::Check(key) => Ok(Cow::Borrowed(key)),
        }
    }

    /// Of its item or its key.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Put(item) | Self::Insert(item) | Self::Restore(item) => item.size(),
            Self::Update(key, _) | Self::Delete(key) | Self::Check(key) => item_size(key),
        }
    }

    pub(super) fn check_size(&self) -> Result<()> {
        match self {
            Self::Put(item) | Self::Insert(item) | Self::Restore(item) => check_size(item),
            _ => Ok(()),
        }
    }

    /// A full disk refuses it.
    fn adds_data(&self) -> bool {
        match self {
            Self::Put(_) | Self::Insert(_) | Self::Restore(_) => true,
            Self::Update(_, update) => !update.only_removes(),
            Self::Delete(_) | Self::Check(_) => false,
        }
    }
}

impl Write {
    /// The grant to write includes reading, so a condition or a returned item needs no other.
    pub(crate) fn need(&self) -> Need {
        self.table
            .need(if self.is_check() { Access::Read } else { Access::Write })
    }

    pub(super) fn is_check(&self) -> bool {
        matches!(self.action, Action::Check(_))
    }

    pub(crate) async fn place(&self, pool: &Pool) -> Option<Place> {
        let table = pool.table(&self.table.name).await.ok()?;
        Some(keys::place(&table, &*self.action.keys(pool, &table).await.ok()?))
    }

    pub(crate) async fn plan(&self, pool: &Pool, plan: &mut Plan) -> Option<()> {
        let table = pool.table(&self.table.name).await.ok()?;
        plan.read(table.item_name(&*self.action.keys(pool, &table).await.ok()?)?);
        Some(())
    }

    /// `ItemCollectionMetrics`, once it has been applied.
    pub(super) async fn metrics(&self, pool: &Pool, table: &Table, wanted: Wanted) -> Result<Option<Reply>> {
        if !wanted.has_metrics || self.is_check() {
            return Ok(None);
        }
        Ok(wanted
            .metrics(pool, table, &*self.action.keys(pool, table).await?)
            .await)
    }

    /// [`Self::check`] and [`Self::apply`].
    pub(crate) async fn perform(&self, pool: &Pool, consumed: &mut Consumed) -> std::result::Result<Written, Failure> {
        let table = pool.table(&self.table.name).await?;
        self.apply(pool, &table, &self.check(pool, &table).await?, consumed)
            .await
    }

    /// Checks all that needs no item, and answers the item's name.
    pub(crate) async fn check(&self, pool: &Pool, table: &Table) -> Result<Name> {
        let given = self.action.keys(pool, table).await?;
        let name = match &self.action {
            Action::Put(_) | Action::Insert(_) => keys::name_of_new_item(table, &given)?,
            Action::Restore(_) => keys::name_of_item(table, &given)?,
            _ => keys::name_of_key(table, &given)?,
        };
        if let Action::Update(_, update) = &self.action {
            let comparisons = update.targets().count() * table.key_attributes().count();
            pool.spend(comparisons * VISIT_NS).await;
            check_update(table, update)?;
        }
        Ok(name)
    }

    /// A failure has written nothing.
    pub(crate) async fn apply(
        &self,
        pool: &Pool,
        table: &Table,
        name: &Name,
        consumed: &mut Consumed,
    ) -> std::result::Result<Written, Failure> {
        if self.action.adds_data() {
            pool.check_space()?;
        }
        let old = pool.tx.get(name).await.map(StoredItem);
        let is_update = matches!(self.action, Action::Update(..));
        let before = match &old {
            Some(old) if is_update || self.condition.is_some() || needs_old_attributes(table) => {
                pool.decode(old).await?
            }
            _ => Item::new(),
        };
        self.test(pool, &old, &before).await?;
        let (after, source) = match &self.action {
            Action::Put(item) | Action::Insert(item) => (Some(pool.decode(item).await?), Source::Item),
            Action::Restore(item) => (Some(pool.decode(item).await?), Source::Backup),
            Action::Update(_, update) if old.is_some() => (Some(update.apply(&before)?), Source::Update),
            Action::Update(key, update) => (
                Some(update.apply(key)?).filter(|_| !update.only_removes()),
                Source::Update,
            ),
            Action::Delete(_) => (None, Source::Update),
            Action::Check(_) => {
                consumed.add(None, write_units(old.as_ref().map_or(0, StoredItem::size)));
                let (new, updated) = (old.clone(), None);
                return Ok(Written { old, new, updated });
            }
        };
        // A put's item is encoded again too, since a peer may have sent it with a false size or out of order.
        let new = match &after {
            Some(after) => Some(pool.encode(after).await),
            None => None,
        };
        let (old_image, new_image) = (Image::of(&old, Some(&before)), Image::of(&new, after.as_ref()));
        let change = Change::new(pool, table, name, old_image, new_image, source).await?;
        change.apply(pool, consumed).await;
        let updated = after.filter(|_| is_update).map(|after| (before, after));
        Ok(Written { old, new, updated })
    }

    async fn test(&self, pool: &Pool, old: &Option<StoredItem>, attributes: &Item) -> std::result::Result<(), Failure> {
        let error = match (&self.action, &self.condition) {
            (Action::Insert(_), _) if old.is_some() => messages::duplicate_item(),
            (_, Some(condition)) if !condition.holds(pool, attributes).await? => messages::condition_failed(),
            _ => return Ok(()),
        };
        let item = old.clone().filter(|_| self.shows_old);
        Err(Failure { error, item })
    }
}

fn check_update(table: &Table, update: &Update) -> Result<()> {
    let is_target = |name: &str| update.targets().any(|path| path.attribute == name);
    if let Some(key) = table.keys.all().find(|key| is_target(&key.name)) {
        return Err(messages::key_updated(key));
    }
    keys::check_indexes(&table.indexes, Source::Constants, |name| {
        let mut constants = update.constants();
        let (_, value) = constants.find(|(path, _)| path.attribute == name && path.steps.is_empty())?;
        Some(value)
    })?;
    let is_index_key = |name: &str| table.indexes.iter().any(|index| index.keys.has(name));
    match (update.targets()).find(|path| !path.steps.is_empty() && is_index_key(&path.attribute)) {
        Some(path) => Err(messages::path_into_index_key(&path.attribute)),
        None => Ok(()),
    }
}
