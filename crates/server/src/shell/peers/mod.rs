//! The peer-facing network layer: founding and joining, dialling, and the connection to each peer.

pub mod connection;
pub mod links;
pub mod membership;
pub mod outgoing;
pub mod relay;
