//! Merkle trees over the records of this node. Every write keeps them up to date, and anti-entropy compares them.

mod checkpoint;
mod outdated;
pub(crate) mod tree;
pub(crate) mod trees;
