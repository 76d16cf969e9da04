//! Finding damaged files, and salvaging what is left in them.

pub(crate) mod keeper;
pub(crate) mod prober;
mod reports;
pub(crate) mod salvage;
pub(crate) mod scrub;
mod start_obstacles;
pub(crate) mod start_paths;
