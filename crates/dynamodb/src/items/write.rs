//! Replaces an item, and updates all that derives from it: its index entries, its expiry record, the table's stream and
//! the table's counts.

use torc_txn::Name;
use torc_txn::limits::ITEM_BYTES;

use crate::indexes::entries::{IndexEntry, entry, entry_name};
use crate::indexes::queues;
use crate::items::capacity::{ConsumedCapacity, write_units};
use crate::items::keys::{self, ValueOrigin};
use crate::items::messages;
use crate::limits::{ITEM_BYTES_MAX, NESTING_MAX};
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::job_errors;
use crate::storage::bucket::Bucket;
use crate::storage::counts::CountsRecord;
use crate::storage::names;
use crate::storage::schema::{Index, Projected, Scope, Table};
use crate::streams::{self, Cause};
use crate::ttl;
use crate::value::{Item, StoredItem, messages as value_messages};

/// An upper bound on the size of an item's key attributes.
const KEYS_BYTES_MAX: usize = 4 << 10;

/// An item before or after a write.
#[derive(Clone, Copy)]
pub(super) struct Image<'a> {
    pub stored: &'a StoredItem,
    /// The decoded item. This may be empty, unless [`needs_attributes`] is true.
    pub attributes: &'a Item,
}

/// A write that has passed its checks.
pub(super) struct ItemChange<'a> {
    table: &'a Table,
    name: &'a Name,
    old: Option<Image<'a>>,
    new: Option<Image<'a>>,
    /// The old and the new entry in each index where they differ.
    entries: Vec<EntryChange<'a>>,
    cause: Cause,
}

/// An item's entry in one index, before and after a write.
struct EntryChange<'a> {
    index: &'a Index,
    old: Option<IndexEntry>,
    new: Option<IndexEntry>,
}

/// Deletes an expired item, which the caller has read. This works even on a full disk.
pub(crate) async fn delete(
    bucket: &Bucket,
    table: &Table,
    name: &Name,
    stored: &StoredItem,
    attributes: &Item,
) -> Result<()> {
    let change = ItemChange::new(
        bucket,
        table,
        name,
        Some(Image { stored, attributes }),
        None,
        ValueOrigin::Item,
    )
    .await?;
    let cause = Cause::Expiry;
    ItemChange { cause, ..change }
        .apply(bucket, &mut ConsumedCapacity::default())
        .await;
    Ok(())
}

/// The item that a put stores, and its attributes, which may be empty unless [`needs_attributes`] is true. A faulty
/// peer may have sent the item with a false size or with unsorted attributes; it is then encoded again.
pub(super) async fn item_to_put(bucket: &Bucket, table: &Table, given: &StoredItem) -> Result<(StoredItem, Item)> {
    if !needs_attributes(table) && bucket.is_canonical(given).await {
        return Ok((given.clone(), Item::new()));
    }
    let attributes = bucket.decode(given).await?;
    Ok((bucket.encode(&attributes).await, attributes))
}

/// True if any record derives from the attributes of the table's items.
pub(super) fn needs_attributes(table: &Table) -> bool {
    !table.indexes.is_empty() || table.ttl_attributes().next().is_some() || table.stream_topic().is_some()
}

impl<'a> Image<'a> {
    pub(super) fn of(stored: &'a Option<StoredItem>, attributes: Option<&'a Item>) -> Option<Self> {
        let stored = stored.as_ref()?;
        let attributes = attributes?;
        Some(Self { stored, attributes })
    }

    async fn entry(
        image: Option<Self>,
        bucket: &Bucket,
        table: &Table,
        index: &Index,
        name: &Name,
    ) -> Option<IndexEntry> {
        let Self { stored, attributes } = image?;
        match index.projected {
            Projected::All => Some(IndexEntry {
                name: entry_name(table, index, attributes, name)?,
                item: stored.clone(),
            }),
            _ => entry(bucket, table, index, attributes, name).await,
        }
    }
}

impl<'a> ItemChange<'a> {
    pub(super) async fn new(
        bucket: &Bucket,
        table: &'a Table,
        name: &'a Name,
        old: Option<Image<'a>>,
        new: Option<Image<'a>>,
        origin: ValueOrigin,
    ) -> Result<Self> {
        if let Some(new) = new {
            check(table, old, new, origin)?;
        }
        // As at AWS, the size limit applies to an item together with its entries in local indexes.
        let mut entries = Vec::new();
        let mut bytes = new.map_or(0, |new| new.stored.size());
        for index in &table.indexes {
            let old = Image::entry(old, bucket, table, index, name).await;
            let new = Image::entry(new, bucket, table, index, name).await;
            if let (Scope::Local(_), Some(entry)) = (index.scope, &new) {
                bytes += entry.item.size();
            }
            if old != new && !(index.is_backfilling && active(Mutant::BackfillingIndexIgnored)) {
                entries.push(EntryChange { index, old, new });
            }
        }
        if bytes > ITEM_BYTES_MAX {
            return Err(too_large(origin));
        } else if new.is_some()
            && entries.iter().any(|entry| is_asynchronous(bucket, entry.index))
            && bucket.tx.is_behind()
        {
            return Err(job_errors::indexes_behind());
        }
        Ok(Self {
            table,
            name,
            old,
            new,
            entries,
            cause: Cause::Request,
        })
    }

    /// An upper bound on the bytes that the item, its index entries and its stream record add to the job's writes.
    pub(super) fn bytes(&self) -> usize {
        let record =
            |name: &Name, value: Option<&StoredItem>| ITEM_BYTES + name.len() + value.map_or(0, |value| value.0.len());
        let entries = self.entries.iter().map(|EntryChange { old, new, .. }| {
            old.as_ref().map_or(0, |old| record(&old.name, None))
                + new.as_ref().map_or(0, |new| record(&new.name, Some(&new.item)))
        });
        let [old, new] = [self.old, self.new].map(|image| record(self.name, image.map(|image| image.stored)));
        // The keys of a stream record are no longer than its item.
        let of_stream = self
            .table
            .stream_topic()
            .map_or(0, |_| old + new + old.max(new).min(KEYS_BYTES_MAX));
        new + entries.sum::<usize>() + of_stream
    }

    pub(super) async fn apply(self, bucket: &Bucket, consumed: &mut ConsumedCapacity) {
        let table = self.table;
        let [old, new] = [self.old, self.new].map(|image| Some(image?.stored));
        let old_size = old.map(StoredItem::size);
        let new_size = new.map(StoredItem::size);
        consumed.add(None, write_units(old_size.max(new_size).unwrap_or(0)));
        if old == new {
            return;
        }
        match new {
            Some(new) => bucket.tx.put(self.name.clone(), new.0.clone()),
            None => bucket.tx.delete(self.name.clone()),
        }
        let [old_item, new_item] = [self.old, self.new].map(|image| Some(image?.attributes));
        ttl::on_write(bucket, table, self.name, old_item, new_item);
        if let Some(attributes) = new_item.or(old_item) {
            streams::append(bucket, table, self.name, attributes, old, new, self.cause).await;
        }
        let mut sizes = Vec::from_iter((old_size != new_size).then_some((None, old_size, new_size)));
        for EntryChange { index, old, new } in self.entries {
            let [old_units, new_units] =
                [&old, &new].map(|entry| entry.as_ref().map_or(0.0, |own| write_units(own.item.size())));
            // An entry whose key changes is charged as a deletion and a write.
            let has_left = (old.as_ref()).is_some_and(|old| new.as_ref().is_none_or(|new| new.name != old.name));
            consumed.add(
                Some(index),
                if has_left {
                    old_units + new_units
                } else {
                    old_units.max(new_units)
                },
            );
            if is_asynchronous(bucket, index) {
                let left = if has_left && !active(Mutant::OldEntryKept) {
                    old
                } else {
                    None
                };
                let changes = left.map(|old| (old.name, None)).into_iter();
                for (name, entry) in changes.chain(new.map(|new| (new.name, Some(new.item)))) {
                    queues::set_or_queue(bucket, table, self.name, name, entry, names::WRITE_QUEUE).await;
                }
                continue;
            }
            let [mut old_size, new_size] = [&old, &new].map(|entry| entry.as_ref().map(|entry| entry.item.size()));
            // If the backfill has not reached this item yet, the old entry does not exist and was never counted.
            if let Some(IndexEntry { name, .. }) = old.as_ref()
                && index.is_backfilling
            {
                old_size = bucket.tx.get(name).await.and(old_size);
            }
            sizes.extend((old_size != new_size).then_some((Some(index.scope), old_size, new_size)));
            if let Some(IndexEntry { name, item }) = old
                && !(has_left && active(Mutant::OldEntryKept))
            {
                bucket.tx.delete_unread(name, item.0.len());
            }
            if let Some(IndexEntry { name, item }) = new {
                bucket.tx.put(name, item.0);
            }
        }
        if !sizes.is_empty() {
            let CountsRecord { name, mut counts } = bucket.counts_near(table.number, self.name).await;
            (sizes.into_iter()).for_each(|(scope, old, new)| counts.replace(scope, old, new));
            bucket.put_counts(name, &counts);
        }
        let bytes = old_size.unwrap_or(0) + new_size.unwrap_or(0);
        bucket.tx.work((1 + table.indexes.len()) * (1 + bytes / 1024)).await;
    }
}

fn check(table: &Table, old: Option<Image<'_>>, new: Image<'_>, origin: ValueOrigin) -> Result<()> {
    if new.attributes.values().any(|value| value.levels() > NESTING_MAX) {
        return Err(value_messages::nested_too_deeply());
    }
    // An update is checked only against the indexes whose keys it changes. So an item that a backfill has skipped for
    // an invalid key can still have its other attributes updated.
    let is_touched = |index: &&Index| match old {
        Some(old) if origin == ValueOrigin::Update => {
            (index.keys.all()).any(|key| old.attributes.get(&key.name) != new.attributes.get(&key.name))
        }
        _ => origin != ValueOrigin::Backup || matches!(index.scope, Scope::Local(_)),
    };
    keys::check_indexes(table.indexes.iter().filter(is_touched), origin, |name| {
        new.attributes.get(name)
    })
}

fn too_large(origin: ValueOrigin) -> Error {
    match origin {
        ValueOrigin::Item | ValueOrigin::Backup => messages::item_too_large(),
        ValueOrigin::Constants | ValueOrigin::Update => messages::updated_item_too_large(),
    }
}

/// True if the index must be updated through `indexes::queues`: its entries may lie in other Raft groups than their
/// items, or a restore may have brought queued entries.
fn is_asynchronous(bucket: &Bucket, index: &Index) -> bool {
    matches!(index.scope, Scope::Global(_)) && (bucket.tx.is_split() || queues::may_have_entries(bucket))
}
