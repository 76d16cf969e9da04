//! Workloads, which act on the cluster in a run: the clients of available buckets, and what other runs share with them,
//! such as the operator.

pub(crate) mod abandoned_keys;
pub(crate) mod closed_loop;
pub(crate) mod hot_key;
pub(crate) mod key_value;
pub(crate) mod live_removal;
mod member_orders;
pub(crate) mod merging;
pub(crate) mod operator;
pub(crate) mod orders;
pub(crate) mod redis;
mod scratch;
