//! The checks of keys against a schema. They also keep the names of records within the store's limit.

use torc_txn::Name;

use crate::items::messages;
use crate::limits::PARTITION_KEY_BYTES_MAX;
use crate::protocol::error::{Error, Result};
use crate::storage::key_check::{Fault, fault};
use crate::storage::names::{Hash, Place};
use crate::storage::schema::{Index, KeyAttribute, Table};
use crate::value::{Item, Value};

/// Where the values of an index's keys come from. AWS has other texts for each.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Item,
    /// An item that is restored. Global indexes leave it out if it does not fit.
    Backup,
    /// The values that an update sets as they are.
    Constants,
    /// The result of an update.
    Update,
}

/// A `Key` for a job. One that no schema allows gives way to a short one, which [`name_of_key`] refuses alike.
pub(super) fn bounded(key: Item) -> Item {
    if key.len() > 2 || key.values().any(|value| value.scalar().is_none()) {
        return Item::new();
    }
    let cut = |value| match value {
        Value::S(text) if text.len() > PARTITION_KEY_BYTES_MAX => Value::S("x".repeat(PARTITION_KEY_BYTES_MAX + 1)),
        Value::B(bytes) if bytes.len() > PARTITION_KEY_BYTES_MAX => Value::B(vec![0; PARTITION_KEY_BYTES_MAX + 1]),
        value => value,
    };
    key.into_iter().map(|(name, value)| (name, cut(value))).collect()
}

/// The name of the item that a `Key` names.
pub(crate) fn name_of_key(table: &Table, key: &Item) -> Result<Name> {
    let is_given = |own: &KeyAttribute| key.get(&own.name).and_then(Value::scalar) == Some(own.scalar);
    if key.len() != table.keys.all().count() || !table.keys.all().all(is_given) {
        return Err(messages::key_mismatch());
    }
    name_of_item(table, key)
}

/// The name of an item that is to be put.
pub(super) fn name_of_new_item(table: &Table, item: &Item) -> Result<Name> {
    let name = name_of_item(table, item)?;
    check_indexes(&table.indexes, Source::Item, |name| item.get(name))?;
    Ok(name)
}

/// The name of an item, whatever it has beside its key.
pub(crate) fn name_of_item(table: &Table, item: &Item) -> Result<Name> {
    for key in table.keys.all() {
        let value = item.get(&key.name).ok_or_else(|| messages::missing_key(key))?;
        if value.scalar() != Some(key.scalar) {
            return Err(messages::key_type(key, value));
        }
    }
    match fault(&table.keys, |name| item.get(name)) {
        None => table.item_name(item).ok_or_else(messages::key_mismatch),
        Some((key, Fault::Empty)) => Err(messages::empty_key(key)),
        Some((key, _)) if table.keys.partition.contains(key) => Err(messages::partition_key_too_long()),
        Some(_) => Err(messages::sort_key_too_long()),
    }
}

/// The place of an item or a key, for [`Task::place`](crate::command::Task::place).
pub(crate) fn place(table: &Table, item: &Item) -> Place {
    let values = table.keys.partition.iter().filter_map(|key| item.get(&key.name));
    Hash::of(table.salt, values).place()
}

/// Checks the values that there are for the keys of these indexes. The error names the first index by the alphabet.
pub(super) fn check_indexes<'a>(
    indexes: impl IntoIterator<Item = &'a Index>,
    source: Source,
    value: impl Fn(&str) -> Option<&'a Value>,
) -> Result<()> {
    let faults = (indexes.into_iter()).filter_map(|index| Some((index, fault(&index.keys, &value)?)));
    match faults.min_by_key(|(index, _)| &index.name) {
        Some((index, (key, fault))) => Err(index_error(index, key, fault, source)),
        None => Ok(()),
    }
}

fn index_error(index: &Index, key: &KeyAttribute, fault: Fault<'_>, source: Source) -> Error {
    match (fault, source) {
        (Fault::Empty, Source::Item | Source::Backup) => messages::empty_index_key(index, key),
        (Fault::Empty, _) => messages::index_key_emptied(key),
        (Fault::Type(_), Source::Update) => messages::index_key_updated_to_type(),
        (Fault::Type(value), _) => messages::index_key_type(index, key, value),
        (Fault::Length { .. }, Source::Update) => messages::index_key_updated_too_long(),
        (Fault::Length { bytes, bytes_max }, _) => messages::index_key_too_long(index, key, bytes, bytes_max),
    }
}
