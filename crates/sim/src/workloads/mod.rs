//! Workloads, which act on the cluster in a run: clients of several kinds, and the operator.

pub(crate) mod abandoned_keys;
pub(crate) mod closed_loop;
pub(crate) mod hot_key;
pub(crate) mod key_value;
pub(crate) mod operator;
pub(crate) mod redis;
mod scratch;
