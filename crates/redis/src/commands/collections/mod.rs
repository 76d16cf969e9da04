//! The commands of hashes, lists, sets, sorted sets and streams.
//!
//! Each checks its arguments and its key in the same order as Redis, so that it returns the same error.

pub(crate) mod additions;
pub(crate) mod algebra;
pub(crate) mod arguments;
pub(crate) mod fields;
pub(crate) mod geo;
pub(crate) mod hashes;
pub(crate) mod listings;
pub(crate) mod lists;
pub(crate) mod pops;
pub(crate) mod ranges;
pub(crate) mod sets;
pub(crate) mod sort;
pub(crate) mod sorted_sets;
pub(crate) mod streams;

use crate::reply::Reply;

/// A length, rank or count.
fn counted(count: u64) -> Reply {
    Reply::Integer(count as i64)
}
