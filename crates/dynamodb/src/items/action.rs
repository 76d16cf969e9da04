//! A conditional write of one item, on its own or within a transaction.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::AccessPlan;

use crate::expression::{Condition, Update};
use crate::items::capacity::{ConsumedCapacity, write_units};
use crate::items::keys::{self, ValueOrigin};
use crate::items::messages;
use crate::items::table_name::TableName;
use crate::items::usage::ReturnUsage;
use crate::items::write::{Image, ItemChange, item_to_put, needs_attributes};
use crate::limits::ITEM_BYTES_MAX;
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;
use crate::storage::work::VISIT_NS;
use crate::value::{Item, StoredItem, item_from_json, item_size};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Write {
    pub table: TableName,
    pub action: WriteAction,
    pub condition: Option<Condition>,
    /// If the condition fails, the error includes the item (`ReturnValuesOnConditionCheckFailure`).
    pub returns_old_on_failure: bool,
}

/// What a write does. Each variant holds the whole item or its key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum WriteAction {
    Put(StoredItem),
    /// A put that fails if the item exists.
    Insert(StoredItem),
    Update(Item, Update),
    Delete(Item),
    Check(Item),
    /// A put of an item from a backup. The item may predate a global index, and so have a value that is invalid as that
    /// index's key.
    Restore(StoredItem),
}

/// The item before and after a write.
pub(crate) struct Written {
    pub old: Option<StoredItem>,
    pub new: Option<StoredItem>,
    /// The decoded attributes of both; only an update has them.
    pub updated: Option<Updated>,
}

/// The decoded attributes of an item before and after an update.
pub(crate) struct Updated {
    pub old: Item,
    pub new: Item,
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

/// Reads a member of the request that is an item or a key.
pub(super) fn attributes(request: &Json<'_>, member: &str) -> Result<Item> {
    item_from_json(request.get(member).unwrap_or(&Json::Null))
}

pub(super) fn check_size(item: &StoredItem) -> Result<()> {
    if item.size() > ITEM_BYTES_MAX {
        return Err(messages::item_too_large());
    }
    Ok(())
}

impl WriteAction {
    /// The action's key. For a put, the attributes of its item that are keys of the table or of an index.
    pub(crate) async fn keys(&self, bucket: &Bucket, table: &Table) -> Result<Cow<'_, Item>> {
        match self {
            Self::Put(item) | Self::Insert(item) | Self::Restore(item) => {
                bucket.decode_keys(table, item).await.map(Cow::Owned)
            }
            Self::Update(key, _) | Self::Delete(key) | Self::Check(key) => Ok(Cow::Borrowed(key)),
        }
    }

    /// The size of the action's item or key.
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

    /// True if the action must be refused while the disk is full.
    fn adds_data(&self) -> bool {
        match self {
            Self::Put(_) | Self::Insert(_) | Self::Restore(_) => true,
            Self::Update(_, update) => !update.only_removes(),
            Self::Delete(_) | Self::Check(_) => false,
        }
    }
}

impl Write {
    pub(crate) fn adds_to(&self, table: &str) -> bool {
        self.table.name == table && self.action.adds_data()
    }

    fn sample_key(&self, bucket: &Bucket, table: &Table) {
        match &self.action {
            WriteAction::Put(item) | WriteAction::Insert(item) if bucket.tx.is_sampled() => {
                let is_key = |name: &str| table.keys.partition.iter().any(|key| key.name == name);
                bucket.sample_key(table, &item.decode_only(is_key).unwrap_or_default());
            }
            WriteAction::Update(key, _) | WriteAction::Delete(key) | WriteAction::Check(key) => {
                bucket.sample_key(table, key);
            }
            WriteAction::Put(_) | WriteAction::Insert(_) | WriteAction::Restore(_) => {}
        }
    }

    /// The grant that the write needs. The grant to write includes reading, so a condition or a returned item needs no
    /// other.
    pub(crate) fn need(&self) -> Need {
        self.table
            .need(if self.is_check() { Access::Read } else { Access::Write })
    }

    pub(super) fn is_check(&self) -> bool {
        matches!(self.action, WriteAction::Check(_))
    }

    pub(crate) async fn hash_prefix(&self, bucket: &Bucket) -> Option<HashPrefix> {
        let table = bucket.table(&self.table.name).await.ok()?;
        Some(keys::hash_prefix(
            &table,
            &*self.action.keys(bucket, &table).await.ok()?,
        ))
    }

    pub(crate) async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        let table = bucket.table(&self.table.name).await.ok()?;
        plan.read(table.item_name(&*self.action.keys(bucket, &table).await.ok()?)?);
        Some(())
    }

    /// The `ItemCollectionMetrics` of the write, if they were asked for. Call this after applying it.
    pub(super) async fn metrics(&self, bucket: &Bucket, table: &Table, wanted: ReturnUsage) -> Result<Option<Reply>> {
        if !wanted.has_metrics || self.is_check() {
            return Ok(None);
        }
        Ok(wanted
            .metrics(bucket, table, &*self.action.keys(bucket, table).await?)
            .await)
    }

    /// Runs [`Self::check`] and then [`Self::apply`].
    pub(crate) async fn perform(
        &self,
        bucket: &Bucket,
        consumed: &mut ConsumedCapacity,
    ) -> std::result::Result<Written, Failure> {
        let table = bucket.table(&self.table.name).await?;
        self.apply(bucket, &table, &self.check(bucket, &table).await?, consumed)
            .await
    }

    /// Makes all checks that don't need the stored item, and returns the name of the item's record.
    pub(crate) async fn check(&self, bucket: &Bucket, table: &Table) -> Result<Name> {
        self.check_keys(bucket, table, &*self.action.keys(bucket, table).await?)
            .await
    }

    /// Like [`Self::check`], for a caller that has [`WriteAction::keys`] already.
    pub(super) async fn check_keys(&self, bucket: &Bucket, table: &Table, given: &Item) -> Result<Name> {
        let name = match &self.action {
            WriteAction::Put(_) | WriteAction::Insert(_) => keys::name_of_new_item(table, given)?,
            WriteAction::Restore(_) => keys::name_of_item(table, given)?,
            _ => keys::name_of_key(table, given)?,
        };
        if let WriteAction::Update(_, update) = &self.action {
            // Charge the estimated CPU time of `check_update` to the request, which may yield here.
            let comparisons = update.targets().count() * table.key_attributes().count();
            bucket.spend(comparisons * VISIT_NS).await;
            check_update(table, update)?;
        }
        Ok(name)
    }

    /// Tests the condition and applies the write. If it fails, nothing was written.
    pub(crate) async fn apply(
        &self,
        bucket: &Bucket,
        table: &Table,
        name: &Name,
        consumed: &mut ConsumedCapacity,
    ) -> std::result::Result<Written, Failure> {
        if self.action.adds_data() {
            bucket.check_space()?;
        }
        self.sample_key(bucket, table);
        let old = bucket.tx.get(name).await.map(StoredItem);
        let is_update = matches!(self.action, WriteAction::Update(..));
        let before = match &old {
            Some(old) if is_update || self.condition.is_some() || needs_attributes(table) => bucket.decode(old).await?,
            _ => Item::new(),
        };
        self.test(bucket, &old, &before).await?;
        let (after, origin) = match &self.action {
            WriteAction::Put(item) | WriteAction::Insert(item) => {
                (Some(item_to_put(bucket, table, item).await?), ValueOrigin::Item)
            }
            WriteAction::Restore(item) => (Some(item_to_put(bucket, table, item).await?), ValueOrigin::Backup),
            // As at AWS, this succeeds even if a path leads through an attribute, which an existing item must have.
            WriteAction::Update(_, update) if old.is_none() && update.only_removes() => (None, ValueOrigin::Update),
            WriteAction::Update(key, update) => {
                let after = update.apply(if old.is_some() { &before } else { key })?;
                (Some((bucket.encode(&after).await, after)), ValueOrigin::Update)
            }
            WriteAction::Delete(_) => (None, ValueOrigin::Update),
            WriteAction::Check(_) => {
                consumed.add(None, write_units(old.as_ref().map_or(0, StoredItem::size)));
                let new = old.clone();
                let updated = None;
                return Ok(Written { old, new, updated });
            }
        };
        let (new, after) = after.unzip();
        let old_image = Image::of(&old, Some(&before));
        let new_image = Image::of(&new, after.as_ref());
        let change = ItemChange::new(bucket, table, name, old_image, new_image, origin).await?;
        change.apply(bucket, consumed).await;
        let after = if is_update { after } else { None };
        let updated = after.map(|new| Updated { old: before, new });
        Ok(Written { old, new, updated })
    }

    async fn test(
        &self,
        bucket: &Bucket,
        old: &Option<StoredItem>,
        attributes: &Item,
    ) -> std::result::Result<(), Failure> {
        let error = match (&self.action, &self.condition) {
            (WriteAction::Insert(_), _) if old.is_some() => messages::duplicate_item(),
            (_, Some(condition)) if !condition.holds(bucket, attributes).await? => messages::condition_failed(),
            _ => return Ok(()),
        };
        let item = if self.returns_old_on_failure { old.clone() } else { None };
        Err(Failure { error, item })
    }
}

fn check_update(table: &Table, update: &Update) -> Result<()> {
    let is_target = |name: &str| update.targets().any(|path| path.attribute == name);
    if let Some(key) = table.keys.all().find(|key| is_target(&key.name)) {
        return Err(messages::key_updated(key));
    }
    keys::check_indexes(&table.indexes, ValueOrigin::Constants, |name| {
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
