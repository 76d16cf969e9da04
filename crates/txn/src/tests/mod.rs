//! Tests that drive whole groups in memory, and so need all layers of the crate.

mod checkpoints;
mod claims;
mod cleanups;
pub(crate) mod groups;
mod losses;
mod passing_locks;
mod planted;
mod prepared;
mod reconciling;
mod retained_copies;
mod script_copies;
mod split;
mod sweep;
