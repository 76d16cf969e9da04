//! Records in memory. Only the node's thread uses them.

pub(crate) mod buckets;
mod cached;
mod decoded;
pub(crate) mod name_list;
pub(crate) mod record_cache;
