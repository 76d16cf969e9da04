//! Commands for keys of any type, and for listing the keys of a bucket.

pub(crate) mod dumps;
pub(crate) mod expiry;
pub(crate) mod generic;
pub(crate) mod keyspace;
pub(crate) mod memory_usage;
pub(crate) mod scans;
