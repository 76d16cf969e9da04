//! The client-facing network layer: listeners, the connections of each protocol, and the threads that serve them.

mod neighbours;
pub mod ports;
pub mod stream;
