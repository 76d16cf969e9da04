//! The commands of hashes, lists, sets and sorted sets.
//!
//! Each checks its arguments and its key in the same order as Redis, so that it returns the same error.

pub(crate) mod additions;
pub(crate) mod field_expiry;
pub(crate) mod generic;
pub(crate) mod hashes;
pub(crate) mod listings;
pub(crate) mod lists;
pub(crate) mod pops;
pub(crate) mod set_algebra;
pub(crate) mod sets;
pub(crate) mod sort;
pub(crate) mod sorted_ranges;
pub(crate) mod sorted_sets;
