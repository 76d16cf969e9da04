//! The commands of consistent buckets: Redis's keys and types, laid over ordered records.
//!
//! They are the language [`Redis`] of `torc-txn`, which runs their jobs. A command is an `async fn` that serves as a
//! coroutine, without a runtime. `docs/internals/transactions.md` shows the records.

#![warn(unreachable_pub)]
mod backup;
mod caller;
mod channels;
mod collection;
mod commands;
mod error;
pub mod flags;
pub mod glob;
pub mod interpreter;
mod job;
mod key_places;
mod language;
pub mod limits;
pub mod memcached;
mod memory;
pub mod notifications;
pub mod number;
pub mod operations;
pub mod rdb;
mod reply;
mod sketch;
mod table;
mod tx;
pub mod wire;
mod word;

pub use backup::Piece;
pub use caller::Caller;
pub use channels::{CLIENTS_CHANNEL, SHARD_CHANNEL_PREFIX, is_sentinel_channel, refusal_of_channel};
pub use commands::collections::streams::{pin_job, pinned};
pub use commands::keys::type_name;
pub use job::{JobBuilder, RedisJob};
pub use key_places::{are_movable, key_places};
pub use language::Redis;
pub use memory::Memory;
pub use reply::{RedisReplies, Reply};
pub use table::{Need, Spec, commands, find, wait_of};
pub use torc_txn::{Job, JobLimits, Replies};
