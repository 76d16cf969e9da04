//! The LSM tree's sorted tables: WAL segments are flushed into them, and they are merged. This is the only module that
//! knows the crate `lsm-tree`. The node's metadata has its own tree, because a damaged table of records may be
//! discarded. Long values of records are *separated*: the tables only point to them. They lie in
//! [value files](crate::values). Older data may have long values in the *blob files* of `lsm-tree`, to which no flush
//! adds. Those of records are converted, and those of the metadata go when their values are replaced or removed.

mod blob_files;
mod blob_links;
mod blob_pointer;
mod blob_sync;
mod checksums;
pub(crate) mod cleaning;
mod conversion;
pub(crate) mod damage;
mod data_blocks;
pub(crate) mod entries;
pub(crate) mod error;
pub(crate) mod files;
mod filter;
mod folders;
mod footers;
mod foreign;
pub(crate) mod garbage;
pub(crate) mod held_files;
mod incremental_sync;
mod kept;
mod levels;
mod lookup;
mod manifest;
mod merge_control;
pub(crate) mod read_ahead;
pub(crate) mod repair;
mod rewrite;
mod runs;
mod saving;
mod separation;
mod space;
mod table_sizes;
mod table_writer;
#[cfg(test)]
pub(crate) mod tests;
mod trash;
pub(crate) mod tree;
pub(crate) mod trees;
pub(crate) mod value_repair;
pub(crate) mod verify;
mod writes;
