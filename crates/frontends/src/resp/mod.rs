//! The Redis protocol, RESP2 and RESP3: bytes to commands, and outcomes to replies in request order. No socket, no
//! clock, no async. The commands and their arities come from one table (`table.rs`).

mod absent;
mod access;
mod answer;
mod args;
mod call;
mod channels;
mod commands;
mod connection;
mod discovery;
mod errand;
mod hash_cursors;
mod host;
mod inline;
mod mailbox;
mod matcher;
mod memcached;
mod parser;
mod refused;
mod reply_size;
mod roster;
mod scope;
mod session;
mod shared;
mod slots;
mod statistics;
mod table;
mod tracking;
mod watches;
mod writer;

#[cfg(test)]
mod tests;

pub use answer::{EarlyReplies, KeyCounts};
pub use channels::{Channels, SHORT_INBOX_BYTES};
pub use connection::Connection;
pub use discovery::{Discovery, RedisNode};
pub use errand::{Errand, Sending};
pub use hash_cursors::HashCursors;
pub use host::{Host, ServerFacts, Ticket};
pub use scope::Scope;
pub use shared::Shared;
pub use statistics::Total;
pub use tracking::Source;

#[cfg(test)]
pub(crate) use refused::of_failure;
