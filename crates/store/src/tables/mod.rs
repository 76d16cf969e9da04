//! The LSM tree's sorted tables: WAL segments are flushed into them, and they are merged. This is the only module that
//! knows the crate `lsm-tree`. The node's metadata has its own tree, because a damaged table of records may be
//! discarded. Long values are *separated*: they lie in value files ("blobs"), and the tables only point to them.

mod blob_links;
mod blob_pointer;
mod blob_sync;
mod checksums;
mod damage;
mod data_blocks;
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
mod space;
mod table_sizes;
mod table_writer;
#[cfg(test)]
pub(crate) mod tests;
mod trash;
pub(crate) mod tree;
pub(crate) mod trees;
mod values;
pub(crate) mod verify;
mod writes;
