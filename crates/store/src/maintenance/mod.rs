//! The background threads that flush, compact, and watch the disk.

pub(crate) mod cleaner;
pub(crate) mod compaction;
mod conversion;
pub(crate) mod flush;
pub(crate) mod garbage;
pub(crate) mod health;
