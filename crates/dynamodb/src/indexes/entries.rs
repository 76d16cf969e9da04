//! Derives an item's entry in a secondary index: the entry's name and its projected attributes.

use torc_txn::Name;

use crate::storage::bucket::Bucket;
use crate::storage::key_check::fits;
use crate::storage::schema::{Index, Projected, Table};
use crate::storage::work::{PASSED_BYTE_NS, VISIT_NS};
use crate::value::{Item, StoredItem};

/// An item's record in a secondary index.
#[derive(PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub name: Name,
    /// The attributes that the index projects.
    pub item: StoredItem,
}

/// The item's entry in an index. There is none if the item lacks one of the index's keys, or predates the index and has
/// a value that is invalid as such a key.
pub(crate) async fn entry(
    bucket: &Bucket,
    table: &Table,
    index: &Index,
    item: &Item,
    item_name: &Name,
) -> Option<IndexEntry> {
    let name = entry_name(table, index, item, item_name)?;
    let held = StoredItem::part_of(item, |name| table.projects(index, name));
    let included = match &index.projected {
        Projected::Include(names) => names.len(),
        Projected::All | Projected::KeysOnly => 0,
    };
    // Charge the job the estimated CPU time of the projection, in nanoseconds: a lookup for each attribute, and a pass
    // over each byte of the entry. A job that has worked long yields here.
    (bucket.spend(item.len() * (VISIT_NS + included) + held.0.len() * PASSED_BYTE_NS)).await;
    Some(IndexEntry { name, item: held })
}

/// The record name of the item's entry; `None` in the same cases as for `entry`.
pub(crate) fn entry_name(table: &Table, index: &Index, item: &Item, item_name: &Name) -> Option<Name> {
    fits(index, item).then(|| table.entry_name(index, item, item_name))?
}
