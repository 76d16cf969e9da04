//! Searches over many seeds: for a broken property, and for a seed that catches each deliberately planted bug.

pub mod failed_seeds;
pub mod hunters;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod sweep;
