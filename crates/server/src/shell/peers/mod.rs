//! The side of a node that faces other nodes: founding and joining, dialling, and the connection to each peer.

pub mod connection;
pub mod links;
pub mod membership;
pub mod outgoing;
