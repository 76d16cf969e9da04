//! Recovery: how a replica becomes complete after a restart, a lost disk or corruption, and when a partition moves.

pub(crate) mod boot;
pub(crate) mod moves;
pub mod rebuild;
pub(crate) mod scrub;
