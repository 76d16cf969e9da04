//! The table or index that a page is read from, and what may be asked of it.

use torc_txn::Name;

use crate::expression::{Condition, Path};
use crate::protocol::error::Result;
use crate::query_scan::messages;
use crate::storage::bucket::Bucket;
use crate::storage::schema::{Index, KeyAttribute, Keys, Scope, Table};
use crate::value::{Item, StoredItem};

#[derive(Clone, Copy)]
pub(crate) struct TableOrIndex<'a> {
    pub table: &'a Table,
    pub index: Option<&'a Index>,
}

impl<'a> TableOrIndex<'a> {
    /// `None` if the table has no such index.
    pub(crate) fn find(table: &'a Table, index: Option<&str>) -> Option<Self> {
        let index = match index {
            Some(name) => Some(table.index(name)?),
            None => None,
        };
        Some(Self { table, index })
    }

    /// The keys by which the table or index is ordered.
    pub(crate) fn keys(self) -> &'a Keys {
        self.index.map_or(&self.table.keys, |index| &index.keys)
    }

    /// The keys that identify a record: an index's own, and the table's.
    pub(crate) fn all_keys(self) -> impl Iterator<Item = &'a KeyAttribute> {
        let others = self.table.keys.all().filter(move |key| !self.keys().has(&key.name));
        self.keys().all().chain(others)
    }

    /// The attributes of [`Self::all_keys`] in one record.
    pub(crate) async fn key_of(self, bucket: &Bucket, record: &StoredItem) -> Result<Item> {
        let keys = bucket.decode_keys(self.table, record).await?.into_iter();
        Ok(keys
            .filter(|(name, _)| self.all_keys().any(|key| key.name == *name))
            .collect())
    }

    /// The name of an item's record in this table or index; `None` unless the item has all keys.
    pub(crate) fn name_of(self, item: &Item) -> Option<Name> {
        let name = self.table.item_name(item)?;
        match self.index {
            Some(index) => self.table.entry_name(index, item, &name),
            None => Some(name),
        }
    }

    pub(crate) fn is_global(self) -> bool {
        self.index.is_some_and(|index| matches!(index.scope, Scope::Global(_)))
    }

    pub(crate) fn check_ready(self) -> Result<()> {
        match self.index {
            Some(index) if index.is_backfilling => Err(messages::backfilling(&index.name)),
            _ => Ok(()),
        }
    }

    /// True if these paths need attributes that the index lacks, so that the items must be fetched from the table. Only
    /// a local index can do that; a global one fails.
    pub(crate) fn must_fetch<'p>(self, paths: impl Iterator<Item = &'p Path>) -> Result<bool> {
        match self.lacks(paths) {
            Some((index, names)) if self.is_global() => Err(messages::not_projected(index, &names)),
            lacked => Ok(lacked.is_some()),
        }
    }

    /// Refuses a filter on attributes that the index lacks. This applies only to reads by key: to a scan's filter, such
    /// an attribute is just missing.
    pub(crate) fn check_filter(self, filter: &Condition) -> Result<()> {
        match self.lacks(filter.paths()) {
            Some((index, names)) => Err(messages::filter_not_projected(index, &names)),
            None => Ok(()),
        }
    }

    /// The name of the index, and a list of the attributes among these paths that it lacks; `None` if it lacks none.
    fn lacks<'p>(self, paths: impl Iterator<Item = &'p Path>) -> Option<(&'a str, String)> {
        let index = self.index?;
        let names = paths.map(|path| path.attribute.as_str());
        let names: Vec<&str> = names.filter(|name| !self.table.projects(index, name)).collect();
        (!names.is_empty()).then(|| (index.name.as_str(), names.join(", ")))
    }
}
