//! The background threads that flush, compact, and watch the disk.

pub(crate) mod compaction;
pub(crate) mod flush;
pub(crate) mod garbage;
pub(crate) mod health;
