//! A conditional write of one item, on its own or within a transaction.

use serde::{Deserialize, Serialize};
use torc_txn::Name;

use crate::caller::{Access, Need};
use crate::capacity::{Consumed, write_units};
use crate::error::{Error, Result};
use crate::expression::{Condition, Update};
use crate::items::TableName;
use crate::items::keys::{self, Source};
use crate::items::write::{Change, Image, needs_old_attributes};
use crate::json::Json;
use crate::limits::ITEM_BYTES_MAX;
use crate::messages::items as messages;
use crate::names::Place;
use crate::pool::Pool;
use crate::reply::Reply;
use crate::schema::Table;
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
    Put(#[serde(with = "packed")] Item),
    /// It fails if the item exists.
    Insert(#[serde(with = "packed")] Item),
    Update(Item, Update),
    Delete(Item),
    Check(Item),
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

pub(super) fn check_size(item: &Item) -> Result<()> {
    if item_size(item) > ITEM_BYTES_MAX {
        return Err(messages::item_too_large());
    }
    Ok(())
}

impl Action {
    /// Its item or its key.
    pub(crate) fn attributes(&self) -> &Item {
        let (Self::Put(item) | Self::Insert(item) | Self::Update(item, _) | Self::Delete(item) | Self::Check(item)) =
            self;
        item
    }

    pub(super) fn check_size(&self) -> Result<()> {
        match self {
            Self::Put(item) | Self::Insert(item) => check_size(item),
            _ => Ok(()),
        }
    }

    /// A full disk refuses it.
    fn adds_data(&self) -> bool {
        match self {
            Self::Put(_) | Self::Insert(_) => true,
            Self::Update(_, update) => !update.only_removes(),
            Self::Delete(_) | Self::Check(_) => false,
        }
    }
}

impl Write {
    /// The grant to write includes reading, so a condition or a returned item needs no other.
    pub(crate) fn need(&self) -> Need {
        self.table.need(match self.action {
            Action::Check(_) => Access::Read,
            _ => Access::Write,
        })
    }

    pub(crate) async fn place(&self, pool: &Pool) -> Place {
        keys::place(pool, &self.table.name, self.action.attributes()).await
    }

    /// [`Self::check`] and [`Self::apply`].
    pub(crate) async fn perform(&self, pool: &Pool, consumed: &mut Consumed) -> std::result::Result<Written, Failure> {
        let table = pool.table(&self.table.name).await?;
        self.apply(pool, &table, &self.check(&table)?, consumed).await
    }

    /// Checks all that needs no item, and answers the item's name.
    pub(crate) fn check(&self, table: &Table) -> Result<Name> {
        let name = match &self.action {
            Action::Put(item) | Action::Insert(item) => keys::name_of_new_item(table, item)?,
            other => keys::name_of_key(table, other.attributes())?,
        };
        if let Action::Update(_, update) = &self.action {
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
                pool.tx.work(old.size() / 128).await;
                old.decode()?
            }
            _ => Item::new(),
        };
        if let Some(condition) = &self.condition {
            pool.tx
                .work(condition.work(old.as_ref().map_or(0, StoredItem::size)))
                .await;
        }
        self.test(&old, &before)?;
        let updated = match &self.action {
            Action::Update(_, update) if old.is_some() => Some(update.apply(&before)?),
            Action::Update(key, update) => Some(update.apply(key)?).filter(|_| !update.only_removes()),
            _ => None,
        };
        let (after, source) = match &self.action {
            Action::Put(item) | Action::Insert(item) => (Some(item), Source::Item),
            Action::Update(..) | Action::Delete(_) => (updated.as_ref(), Source::Update),
            Action::Check(_) => {
                consumed.add(None, write_units(old.as_ref().map_or(0, StoredItem::size)));
                let (new, updated) = (old.clone(), None);
                return Ok(Written { old, new, updated });
            }
        };
        let new = after.map(StoredItem::new);
        let change = Change::new(
            table,
            name,
            Image::of(&old, Some(&before)),
            Image::of(&new, after),
            source,
        )?;
        change.apply(pool, consumed).await;
        let updated = updated.map(|after| (before, after));
        Ok(Written { old, new, updated })
    }

    fn test(&self, old: &Option<StoredItem>, attributes: &Item) -> std::result::Result<(), Failure> {
        let error = match (&self.action, &self.condition) {
            (Action::Insert(_), _) if old.is_some() => messages::duplicate_item(),
            (_, Some(condition)) if !condition.holds(attributes) => messages::condition_failed(),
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

/// A whole item travels in its stored form, which spares two allocations for each attribute.
pub(super) mod packed {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    use crate::value::{Item, StoredItem};

    pub(crate) fn serialize<To: Serializer>(item: &Item, to: To) -> Result<To::Ok, To::Error> {
        to.serialize_bytes(&StoredItem::new(item).0)
    }

    pub(crate) fn deserialize<'a, From: Deserializer<'a>>(from: From) -> Result<Item, From::Error> {
        let stored = StoredItem(<&[u8]>::deserialize(from)?.to_vec().into());
        stored.decode().map_err(|_| Error::custom("a malformed item"))
    }
}
