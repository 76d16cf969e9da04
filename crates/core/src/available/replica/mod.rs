//! The local replica: reads return durable state, replicated writes are merged, and coordinated writes stamp new versions.

mod asker;
mod backpressure;
pub mod clears;
pub mod held;
pub mod reads;
pub mod service;
pub mod writes;

pub use asker::Asker;
pub use service::LocalReplica;
