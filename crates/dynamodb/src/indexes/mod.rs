//! Keeps secondary indexes in step with their tables. `sweep::backfill` fills a new index.

pub(crate) mod entries;
pub(crate) mod queues;
