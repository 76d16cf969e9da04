//! The read path: single records and ranges, first from the memtables and then from the tables.

pub(crate) mod loads;
pub(crate) mod scan;
