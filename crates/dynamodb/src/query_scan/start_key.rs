//! `LastEvaluatedKey`, which comes back as `ExclusiveStartKey`.
//!
//! It is normally the key of the last item read. But a page may skip millions of deleted records without finding an
//! item, and their names hold only a hash of the partition key. It is then a *position*,
//! `{"torc:position": {"L": [{"S": …}]}}`, which holds a bound of record names. No key attribute is a list, so no real
//! key looks like that.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use torc_txn::{Direction, Name};

use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::query_scan::key_condition::check_lengths;
use crate::query_scan::messages;
use crate::query_scan::reader::Stop;
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::storage::bucket::Bucket;
use crate::storage::schema::KeyAttribute;
use crate::value::{Item, Value, item_from_json, messages as value_messages};

const POSITION: &str = "torc:position";

pub(super) fn of_request(request: &Json<'_>) -> Result<Option<Item>> {
    let key = request.get("ExclusiveStartKey").map(item_from_json).transpose();
    key.map_err(|error| {
        let is_untyped = error == value_messages::no_type() || error == value_messages::several_types();
        if is_untyped {
            messages::invalid_start_because(&error)
        } else {
            error
        }
    })
}

pub(super) async fn last_evaluated_key(bucket: &Bucket, source: TableOrIndex<'_>, stop: Stop) -> Result<Item> {
    Ok(match stop.last {
        Some(last) => source.key_of(bucket, &last).await?,
        None => {
            let bound = Value::S(BASE64_STANDARD.encode(stop.front));
            Item::from([(POSITION.into(), Value::L(vec![bound]))])
        }
    })
}

/// What is left of the span (the range of record names to read), if the start key is a position in it.
pub(super) fn resume(key: &Item, span: &Span, direction: Direction) -> Option<Span> {
    let Value::L(list) = key.get(POSITION)? else {
        return None;
    };
    if key.len() != 1 {
        return None;
    }
    let [Value::S(text)] = &list[..] else { return None };
    span.resumed(BASE64_STANDARD.decode(text).ok()?.into(), direction)
}

/// The name of the record with this key, which need not exist; `None` if the key does not fit the schema.
pub(super) fn name_of(source: TableOrIndex<'_>, key: &Item) -> Result<Option<Name>> {
    let Some(name) = source.name_of(key) else {
        return Ok(None);
    };
    if key.len() != source.all_keys().count() {
        return Ok(None);
    }
    for source in [source, TableOrIndex { index: None, ..source }] {
        let keys = source.keys();
        check_lengths(
            source,
            &values_in(key, &keys.partition),
            &values_in(key, &keys.sort),
            None,
        )?;
    }
    Ok(Some(name))
}

pub(super) fn values_in<'a>(item: &'a Item, keys: &[KeyAttribute]) -> Vec<&'a Value> {
    keys.iter().filter_map(|key| item.get(&key.name)).collect()
}
