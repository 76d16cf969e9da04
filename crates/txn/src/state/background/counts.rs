//! Partial and cached results of counting a bucket's bytes and its expiring keys.

use crate::model::names::Name;
use crate::model::root::Root;

/// The progress of a bucket's first count: `bytes` is the size of the records below `from`.
pub(crate) struct SizeCount {
    pub from: Name,
    pub bytes: u64,
}

/// The last count of the keys that have a ttl.
#[derive(Clone, Copy)]
pub(crate) struct ExpiringKeys {
    pub root: Root,
    pub counted_at_ms: u64,
    pub is_costly: bool,
    pub keys: u64,
    pub mean_at_ms: u64,
}
