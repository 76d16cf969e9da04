//! The local replica: reads return durable state, replicated writes are merged, and writes that this node coordinates
//! get their dots or timestamps.

mod asker;
mod backpressure;
pub(crate) mod cached_reads;
pub(crate) mod clears;
mod commits;
mod field_counts;
pub(crate) mod held;
mod kept_blocks;
pub(crate) mod reads;
pub(crate) mod service;
mod summaries;
pub(crate) mod writes;

pub(crate) use asker::Asker;
pub(crate) use service::LocalReplica;
