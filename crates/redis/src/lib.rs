//! The commands of consistent buckets: Redis's keys and types, laid over ordered records.
//!
//! They plug into `torc-txn` as the language [`Redis`]. That crate runs *jobs*: pipelines or transactions of commands.
//! A command is an `async fn` that serves as a coroutine, without a runtime. A job enters at `jobs::language`,
//! `dispatch` runs each of its commands, and the handlers are in `commands`. `docs/internals/transactions.md` shows the
//! records.

#![warn(unreachable_pub)]
mod backup;
mod blocking;
mod collection;
mod commands;
mod dispatch;
mod execution;
pub mod interpreter;
mod jobs;
pub mod limits;
pub mod memcached;
mod memory;
pub mod notifications;
pub mod options;
mod protocol;
pub mod rdb;
#[cfg(test)]
mod tests;

pub use backup::fingerprint::{Fingerprint, Fingerprinter};
pub use backup::piece::Piece;
pub use commands::scripts::eval::{script_name, script_source};
pub use commands::table::{commands, find, reads_no_value, wait_of};
pub use execution::command_index::CommandIndex;
pub use execution::flags;
pub use execution::key_positions::{are_movable, key_positions};
pub use execution::spec::{Need, Spec};
pub use jobs::encoding::{JobBuilder, NESTED_EXEC, RedisJob, answered, commands_from};
pub use jobs::language::Redis;
pub use jobs::operations;
pub use jobs::xread_pinning::{pin_job, pinned};
pub use memory::Memory;
pub use protocol::caller::Caller;
pub use protocol::channels::{
    CHANNEL_BYTES_MAX, CLIENTS_CHANNEL, SHARD_CHANNEL_PREFIX, SubscriptionKind, database_of_channel,
    is_sentinel_channel, refusal_of_channel, refusal_of_length,
};
pub use protocol::error::Error;
pub use protocol::reply::{RedisReplies, Reply};
pub use protocol::type_name::type_name;
pub use protocol::{glob, number, wire};
pub use torc_txn::{Job, JobLimits, Replies};
