//! The commands of consistent buckets: Redis's keys and types, laid over ordered records.
//!
//! They are the language [`Redis`] of `torc-txn`, which runs their jobs. A command is an `async fn` that serves as a
//! coroutine, without a runtime. `docs/internals/transactions.md` shows the records.

#![warn(unreachable_pub)]
mod backup;
mod collection;
mod commands;
mod execution;
pub mod interpreter;
mod jobs;
pub mod limits;
pub mod memcached;
mod memory;
pub mod notifications;
mod protocol;
pub mod rdb;

pub use backup::piece::Piece;
pub use commands::keys::generic::type_name;
pub use commands::streams::{pin_job, pinned};
pub use execution::flags;
pub use execution::key_positions::{are_movable, key_places};
pub use execution::spec::{Need, Spec, commands, find, wait_of};
pub use jobs::encoding::{JobBuilder, RedisJob};
pub use jobs::language::Redis;
pub use jobs::operations;
pub use memory::Memory;
pub use protocol::caller::Caller;
pub use protocol::channels::{CLIENTS_CHANNEL, SHARD_CHANNEL_PREFIX, is_sentinel_channel, refusal_of_channel};
pub use protocol::reply::{RedisReplies, Reply};
pub use protocol::{glob, number, wire};
pub use torc_txn::{Job, JobLimits, Replies};
