//! Partial and cached results of counting a bucket's bytes and its expiring keys.

use crate::model::names::Name;
use crate::model::root::Root;

/// The first count of a bucket, which has come up to this name.
pub(crate) struct SizeCount {
    pub from: Name,
    pub bytes: u64,
}

/// The keys that expire, as they were counted last.
#[derive(Clone, Copy)]
pub(crate) struct ExpiringKeys {
    pub root: Root,
    pub counted_at_ms: u64,
    pub is_costly: bool,
    pub keys: u64,
    pub mean_at_ms: u64,
}
