//! The client-facing network layer: listeners, the connections of each protocol, and the threads that serve them.

pub mod clients;
pub mod greeting;
pub mod http;
pub mod listeners;
pub mod presence;
pub mod published;
pub mod resp;
pub mod shards;
