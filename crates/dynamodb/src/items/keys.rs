//! The checks of keys against a schema. They also keep the names of records within the store's limit.

use torc_txn::Name;

use crate::items::messages;
use crate::limits::PARTITION_KEY_BYTES_MAX;
use crate::protocol::error::{Error, Result};
use crate::storage::key_check::{BadKey, KeyFault, first_bad_key};
use crate::storage::names::{Hash, HashPrefix};
use crate::storage::schema::{Index, KeyAttribute, Table};
use crate::value::{Item, Value};

/// Where the values of an index's keys come from. AWS words its errors differently for each origin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueOrigin {
    Item,
    /// An item that is restored. A global index leaves it out if its value is invalid as the index's key.
    Backup,
    /// The constants that an update assigns directly.
    Constants,
    /// The result of an update.
    Update,
}

/// Bounds the size of a `Key` before it goes into a job. A key that no schema allows is replaced with a short one,
/// which [`name_of_key`] refuses with the same error.
pub(super) fn bounded(key: Item) -> Item {
    if key.len() > 2 || key.values().any(|value| value.scalar().is_none()) {
        return Item::new();
    }
    if key.values().all(|value| value.size() <= PARTITION_KEY_BYTES_MAX) {
        return key;
    }
    let cut = |value| match value {
        Value::S(text) if text.len() > PARTITION_KEY_BYTES_MAX => Value::S("x".repeat(PARTITION_KEY_BYTES_MAX + 1)),
        Value::B(bytes) if bytes.len() > PARTITION_KEY_BYTES_MAX => Value::B(vec![0; PARTITION_KEY_BYTES_MAX + 1]),
        value => value,
    };
    key.into_iter().map(|(name, value)| (name, cut(value))).collect()
}

/// Checks a `Key` against the schema, and returns the name of its item's record.
pub(crate) fn name_of_key(table: &Table, key: &Item) -> Result<Name> {
    let is_given = |own: &KeyAttribute| key.get(&own.name).and_then(Value::scalar) == Some(own.scalar);
    if key.len() != table.keys.all().count() || !table.keys.all().all(is_given) {
        return Err(messages::key_mismatch());
    }
    name_of_item(table, key)
}

/// Checks the table keys and index keys of an item that is to be put, and returns the name of its record.
pub(super) fn name_of_new_item(table: &Table, item: &Item) -> Result<Name> {
    let name = name_of_item(table, item)?;
    check_indexes(&table.indexes, ValueOrigin::Item, |name| item.get(name))?;
    Ok(name)
}

/// Checks only the table keys of an item, and returns the name of its record.
pub(crate) fn name_of_item(table: &Table, item: &Item) -> Result<Name> {
    for key in table.keys.all() {
        let value = item.get(&key.name).ok_or_else(|| messages::missing_key(key))?;
        if value.scalar() != Some(key.scalar) {
            return Err(messages::key_type(key, value));
        }
    }
    match first_bad_key(&table.keys, |name| item.get(name)) {
        None => table.item_name(item).ok_or_else(messages::key_mismatch),
        Some(BadKey {
            key,
            fault: KeyFault::Empty,
        }) => Err(messages::empty_key(key)),
        Some(BadKey { key, .. }) if table.keys.partition.contains(key) => Err(messages::partition_key_too_long()),
        Some(_) => Err(messages::sort_key_too_long()),
    }
}

/// The hash prefix of an item or a key, for [`Command::hash_prefix`](crate::command::Command::hash_prefix).
pub(crate) fn hash_prefix(table: &Table, item: &Item) -> HashPrefix {
    let values = table.keys.partition.iter().filter_map(|key| item.get(&key.name));
    Hash::of(table.salt, values).hash_prefix()
}

/// Checks those keys of the indexes for which there are values. The error names the alphabetically first index that has
/// an invalid key.
pub(super) fn check_indexes<'a>(
    indexes: impl IntoIterator<Item = &'a Index>,
    origin: ValueOrigin,
    value: impl Fn(&str) -> Option<&'a Value>,
) -> Result<()> {
    let faults = (indexes.into_iter()).filter_map(|index| Some((index, first_bad_key(&index.keys, &value)?)));
    match faults.min_by_key(|(index, _)| &index.name) {
        Some((index, BadKey { key, fault })) => Err(index_error(index, key, fault, origin)),
        None => Ok(()),
    }
}

fn index_error(index: &Index, key: &KeyAttribute, fault: KeyFault<'_>, origin: ValueOrigin) -> Error {
    match (fault, origin) {
        (KeyFault::Empty, ValueOrigin::Item | ValueOrigin::Backup) => messages::empty_index_key(index, key),
        (KeyFault::Empty, _) => messages::index_key_emptied(key),
        (KeyFault::Type(_), ValueOrigin::Update) => messages::index_key_updated_to_type(),
        (KeyFault::Type(value), _) => messages::index_key_type(index, key, value),
        (KeyFault::Length { .. }, ValueOrigin::Update) => messages::index_key_updated_too_long(),
        (KeyFault::Length { bytes, bytes_max }, _) => messages::index_key_too_long(index, key, bytes, bytes_max),
    }
}
