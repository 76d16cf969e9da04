//! The Redis protocol, RESP2 and RESP3: bytes become commands, and outcomes become replies in request order. There is
//! no socket, clock or async here. Start at `connection/`: it parses input (`wire/`), looks each command up (`table/`),
//! and either batches it into a *job*, the commands sent to a consistent bucket's leader at once (`consistent/`) or
//! calls its handler (`commands/`), whose outcome `answer/` turns into a reply.

mod access;
mod answer;
mod commands;
mod connection;
mod consistent;
mod host;
mod mailbox;
mod matcher;
mod mutex;
mod pipeline;
mod program;
mod pubsub;
mod runner;
mod session;
mod statistics;
mod table;
mod tracking;
mod wire;

#[cfg(test)]
mod tests;

pub use commands::databases::other_databases;
pub use commands::info::info_of_node;
pub use connection::Connection;
pub use consistent::early_replies::EarlyReplies;
pub use host::discovery::{Discovery, RedisNode};
pub use host::hash_cursors::HashCursors;
pub use host::key_counts::KeyCounts;
pub use host::redirects::Redirects;
pub use host::request::{HostRequest, RemoteCommands};
pub use host::scope::Scope;
pub use host::{Activity, Host, ServerFacts, Ticket, UserFacts};
pub use pubsub::channels::{Channels, SHORT_INBOX_BYTES};
pub use pubsub::grants::bucket_shown_by;
pub use runner::RedisPrograms;
pub use session::shared::Shared;
pub use statistics::Total;
pub use tracking::TrackedGroup;

#[cfg(test)]
pub(crate) use wire::refused::of_failure;
