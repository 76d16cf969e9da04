//! Workloads, which act on the cluster in a run: clients of several kinds, and the operator.

pub mod claims;
pub mod clients;
pub(crate) mod decisions;
pub(crate) mod forgery;
pub mod hot_key;
pub mod leavers;
pub mod operator;
pub mod redis;
pub(crate) mod scratch;
