//! The commands of hashes, lists, sets, sorted sets and streams.
//!
//! Each checks its arguments and its key in the same order as Redis, so that it returns the same error.

pub mod algebra;
mod arguments;
pub mod hashes;
pub mod listings;
pub mod lists;
pub mod pops;
pub mod ranges;
pub mod sets;
pub mod sort;
pub mod sorted_sets;
pub mod streams;

use crate::reply::Reply;

/// A length, rank or count.
fn counted(count: u64) -> Reply {
    Reply::Integer(count as i64)
}
