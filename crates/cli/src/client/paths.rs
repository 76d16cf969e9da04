//! The paths of the HTTP API's resources.

use super::percent;

/// The path of a record.
pub fn record_path(bucket: &str, key: &str) -> String {
    format!(
        "/v1/kv/{}/{}",
        percent::encode(bucket.as_bytes()),
        percent::encode(key.as_bytes())
    )
}

/// The path of a bucket's settings.
pub fn bucket_path(name: &str) -> String {
    format!("/v1/buckets/{}", percent::encode(name.as_bytes()))
}
