//! A node's replica of the partitions it is replica to: reads answer durable state, writes merge, stamps stamp new versions.

mod asker;
mod backpressure;
pub mod clears;
pub mod held;
pub mod reads;
pub mod service;
pub mod writes;

pub use asker::Asker;
pub use service::LocalReplica;
