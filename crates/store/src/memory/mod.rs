//! Decoded records in memory. Only the node's thread uses them.

pub(crate) mod buckets;
mod cached;
pub(crate) mod record_cache;
