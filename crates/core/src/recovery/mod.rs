//! How a replica becomes complete: after a restart, a lost disk or damage, and when a partition moves to another node.

pub(crate) mod boot;
pub(crate) mod moves;
pub mod rebuild;
pub(crate) mod scrub;
