//! What the process tests and `xtask` need to drive real nodes: their start, a RESP client, an HTTP client, and a link
//! between two data centres.
//!
//! The kit depends on none of Torc's crates. So its clients share no bug with the server, and `xtask` builds while the
//! server does not.

pub mod client;
pub mod dev;
pub mod http;
pub mod node;
pub mod process;
pub mod resp;
pub mod wan;
pub mod wire;
