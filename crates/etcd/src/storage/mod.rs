//! The stored form of an etcd bucket, and the reads and writes of its history.

mod gaps;
pub(crate) mod history;
pub(crate) mod key_pages;
pub(crate) mod leases;
pub(crate) mod names;
pub(crate) mod records;
pub(crate) mod versions;
