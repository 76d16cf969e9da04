//! The paths of the HTTP API's resources.

use super::percent;

/// The path of a record.
pub(crate) fn record_path(bucket: &str, key: &str) -> String {
    format!(
        "/v1/kv/{}/{}",
        percent::encode(bucket.as_bytes()),
        percent::encode(key.as_bytes())
    )
}

/// The path of a bucket's settings.
pub(crate) fn bucket_path(name: &str) -> String {
    format!("/v1/buckets/{}", percent::encode(name.as_bytes()))
}

/// The path that takes a copy of an etcd for a bucket.
pub(crate) fn etcd_path(bucket: &str) -> String {
    format!("/v1/etcd/{}", percent::encode(bucket.as_bytes()))
}
