//! The paths that public items had in release 0.3.0, for those that have moved or were renamed since.

#[doc(hidden)]
#[deprecated = "use `torc_redis::key_positions`"]
pub use crate::execution::key_positions::key_positions as key_places;
