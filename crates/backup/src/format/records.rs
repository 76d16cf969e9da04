//! Decodes the saved records of available buckets. A record is saved under a *name*: its key in the store, without the
//! bucket's id.

use bytes::Bytes;
use torc_core::base::limits::PARTITION_KEY_BYTES_MAX;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::{Record, codec};
use torc_core::model::command::Target;
use torc_core::model::key::{RecordKey, sort_key_bytes_max};

/// Decodes a saved name and record into a key of `bucket` and its record. `None` if either is malformed, the key's
/// length is out of bounds, or the record is of the wrong kind (siblings, last-writer-wins or merging) for the bucket.
pub(crate) fn decode(bucket: &Bucket, name: &[u8], record: &Bytes) -> Option<(Target, Record)> {
    let name = RecordKey::from_bytes(&[&bucket.id.0.to_be_bytes(), name].concat())?;
    let target = Target {
        bucket: bucket.id,
        key: Bytes::copy_from_slice(&name.partition_key()),
        sort: Bytes::copy_from_slice(name.sort_key()),
    };
    let record = codec::read(record).ok()?;
    let is_key = (1..=PARTITION_KEY_BYTES_MAX).contains(&target.key.len())
        && target.sort.len() <= sort_key_bytes_max(&target.sort);
    let fits = match record.as_lww() {
        Some(record) if record.needs_merging() => bucket.conflict == Conflict::Merge,
        other => other.is_some() == bucket.conflict.is_lww(),
    };
    (is_key && fits).then_some((target, record))
}
