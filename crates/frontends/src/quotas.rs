//! The words with which every protocol refuses for a quota.

/// True if an error is a refusal for a quota, which is no failure of the cluster.
pub(crate) fn is_named_in(error: &[u8]) -> bool {
    memchr::memmem::find(error, b"the bucket or table ").is_some()
}

pub(crate) fn full(limit: u64) -> String {
    format!("the bucket or table has reached its bytes_max of {limit}; delete keys, or raise it with `torc bucket set`")
}

pub(crate) fn too_many_requests(limit: u32, retry_after_ms: u32) -> String {
    format!(
        "the bucket or table gets more than its requests_max of {limit} a second; try again after {retry_after_ms} ms"
    )
}
