//! Workloads, which act on the cluster in a run: clients of several kinds, and the operator.

pub mod claims;
pub(crate) mod clients;
pub(crate) mod decisions;
pub(crate) mod forgery;
pub(crate) mod hot_key;
pub(crate) mod leavers;
pub(crate) mod operator;
pub(crate) mod redis;
pub(crate) mod scratch;
