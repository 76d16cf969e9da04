//! The commands of consistent buckets: Redis's keys and types, laid over ordered records.
//!
//! The leader of a bucket hands its [`Database`] one [`Job`] at a time. The database asks for records, [`Step`] by
//! step, and ends with the replies and the records to write. It has no IO, no clock and no chance of its own.
//! Commands are `async fn`s that serve as coroutines, without a runtime. `docs/internals/transactions.md` shows the records.

// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(feature = "mutants", allow(clippy::disallowed_macros))]

mod answers;
mod backup;
mod channels;
mod codec;
mod collection;
mod commands;
mod database;
mod error;
pub mod flags;
pub mod glob;
mod head;
pub mod interpreter;
mod job;
pub mod limits;
mod memory;
pub mod mutants;
mod names;
pub mod number;
mod page;
mod reply;
mod root;
mod step;
mod sweep;
mod table;
mod tx;
mod watch;
mod word;

pub use answers::CallId;
pub use backup::Piece;
pub use channels::{SENTINEL_CHANNEL_REFUSAL, SHARD_CHANNEL_PREFIX, is_sentinel_channel};
pub use commands::collections::streams::{pin_job, pinned};
pub use commands::names_revision;
pub use database::Database;
pub use interpreter::Interpreter;
pub use job::{Job, JobBuilder};
pub use limits::JobLimits;
pub use memory::Memory;
pub use names::Name;
pub use page::{Page, Range};
pub use reply::{Replies, Reply};
pub use step::{Done, Ending, Given, Moment, Step};
pub use table::{Spec, commands, find, wait_of};
