//! Writes and deletes expiry records. Each item with a date in its table's TTL attribute has one, by which the leader's
//! background work (`sweep::expiry`) finds the item once it has expired.

use bytes::Bytes;
use torc_txn::Name;

use crate::storage::bucket::Bucket;
use crate::storage::names::Slot;
use crate::storage::schema::Table;
use crate::ttl::names::record_name;
use crate::ttl::schedule;
use crate::value::{Item, Number, Value};

/// Keeps the item's expiry record in step with a write.
pub(crate) fn on_write(bucket: &Bucket, table: &Table, name: &Name, old: Option<&Item>, new: Option<&Item>) {
    let current = |item: Option<&Item>| second_of(item?, table.ttl.as_ref()?);
    if table.former_ttls.is_empty() && current(old) == current(new) {
        return;
    }
    if let Some(old) = old {
        forget(bucket, table.ttl_attributes(), name, old);
    }
    if let Some(new) = new {
        remember(bucket, table, name, new);
    }
}

/// Deletes the expiry records that the item would have if these were its TTL attributes.
pub(crate) fn forget<'a>(bucket: &Bucket, attributes: impl IntoIterator<Item = &'a String>, name: &Name, item: &Item) {
    for second in attributes
        .into_iter()
        .filter_map(|attribute| second_of(item, attribute))
    {
        bucket.tx.delete(record_name(Slot::of(name), second, name));
    }
}

/// Writes the item's expiry record, if it has a date in the table's TTL attribute.
pub(crate) fn remember(bucket: &Bucket, table: &Table, name: &Name, item: &Item) {
    if let Some(second) = table.ttl.as_ref().and_then(|attribute| second_of(item, attribute)) {
        bucket.tx.put(record_name(Slot::of(name), second, name), Bytes::new());
        schedule::on_record(bucket, Slot::of(name), second);
    }
}

/// The second in which the item expires, rounded up. `None` if the attribute is no number, is not after 1970, or is
/// beyond 2^63.
pub(crate) fn second_of(item: &Item, attribute: &str) -> Option<u64> {
    let Value::N(date) = item.get(attribute)? else {
        return None;
    };
    let whole = usize::try_from(date.whole()?).ok().filter(|whole| *whole > 0)?;
    Some(whole as u64 + u64::from(Number::from(whole) < *date))
}
