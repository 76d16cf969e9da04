//! A node's protocol: inputs and effects, the messages between nodes, and their wire format.

pub mod anti_entropy;
pub(crate) mod bundle;
pub mod client_registry;
pub mod closing;
pub mod comparison;
pub mod consistent;
pub mod effect;
pub mod message;
pub(crate) mod metadata;
pub mod quotas;
pub mod relay;
mod secrets;
pub mod step_aside;
pub mod tombstone_gc;
pub mod wire;
pub mod work;
