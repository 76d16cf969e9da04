//! The state machine of consistent buckets: runs jobs on ordered records. A job's [`Language`] defines what its bytes
//! mean.
//!
//! The leader of a group hands its [`Database`] one [`Job`] at a time. The database asks for records, [`Step`] by step,
//! and ends with the replies and the records to write. It has no IO, no clock and no randomness of its own. A language
//! is an `async fn` over a [`Tx`], which serves as a coroutine without a runtime. `docs/internals/transactions.md`
//! shows the records. In a split bucket, `coordinator/` calls the groups, and `participant/` answers.

#![warn(unreachable_pub)]
// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(any(test, feature = "mutants"), allow(clippy::disallowed_macros))]

mod coordinator;
mod database;
mod eviction;
mod expiry;
pub mod feed;
pub mod follow;
mod fuzzing;
pub mod groups;
pub mod kv;
mod language;
mod model;
pub mod mutants;
mod participant;
mod protocol;
pub mod scripts;
mod state;
mod strays;
#[cfg(test)]
mod tests;
mod tx;

pub use database::Database;
pub use database::frozen::FrozenGroup;
pub use database::languages::Languages;
pub use database::memory::Memory;
pub use database::status::Contents;
pub use language::Language;
pub use model::answers::CallId;
pub use model::backoff::Backoff;
pub use model::cleanups::Trim;
pub use model::context::{Asker, Blocking, JobContext, Split};
pub use model::copy_progress::CopyProgress;
pub use model::error::{Error, Result};
pub use model::events::{Deleted, KeyChange, KeyEvent};
pub use model::head::{Expiry, Head, Kind};
pub use model::job::{Job, JobWriter, LanguageId, Replies, TableUse};
pub use model::limits::JobLimits;
pub use model::names::Name;
pub use model::page::{Direction, Fronts, Page, Range};
pub use model::root::Guarantee;
pub use model::size_limit::{Eviction, Size, Stored};
pub use model::step::{Done, Ending, Given, Step};
pub use model::sweep::{SweepError, SweepFailure, SweepProgress, SweepResult};
pub use model::write_fence::{READ_ONLY, WriteFence};
pub use model::{codec, limits, names, slots};
pub use state::background::backlog::{SweepBacklog, TimeIndex};
pub use state::background::workload::Workload;
pub use state::changed_keys::ChangeCursor;
pub use state::table::Table;
pub use state::table::cache::{TableCache, TableUsage};
pub use tx::Tx;
pub use tx::heads::Heads;
pub use tx::steady_calendar::SteadyDate;
pub use tx::strings::StringEditor;
pub use tx::sweep_tasks::SweepTask;
pub use tx::walk::Walk;
