//! The state machine of consistent buckets: runs jobs on ordered records. A job's [`Language`] defines what its bytes
//! mean.
//!
//! The leader of a group hands its [`Database`] one [`Job`] at a time. The database asks for records, [`Step`] by step,
//! and ends with the replies and the records to write. It has no IO, no clock and no randomness of its own. A language
//! is an `async fn` over a [`Tx`], which serves as a coroutine without a runtime. `docs/internals/transactions.md`
//! shows the records.

#![warn(unreachable_pub)]
// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(any(test, feature = "mutants"), allow(clippy::disallowed_macros))]

mod answers;
mod backlog;
mod changed;
pub mod codec;
mod database;
mod error;
mod events;
mod eviction;
pub mod feed;
pub mod groups;
mod head;
mod job;
pub mod kv;
mod language;
pub mod limits;
mod memory;
pub mod mutants;
pub mod names;
mod page;
mod progress;
mod root;
pub mod scripts;
mod size;
pub mod slots;
mod statistics;
mod steady_calendar;
mod step;
mod sweep;
mod trims;
mod tx;
mod watch;

pub use answers::CallId;
pub use backlog::{SweepBacklog, TimeIndex};
pub use changed::ChangeCursor;
pub use database::Database;
pub use error::{Error, Result};
pub use events::{Deleted, KeyChange, KeyEvent};
pub use eviction::{Eviction, Size};
pub use head::{Expiry, Head, Kind};
pub use job::{Job, JobWriter, Replies};
pub use language::{Language, LanguageId, Languages};
pub use limits::JobLimits;
pub use memory::Memory;
pub use names::Name;
pub use page::{Direction, Page, Range};
pub use progress::Progress;
pub use steady_calendar::SteadyDate;
pub use step::{Asker, Blocking, Done, Ending, Given, Moment, Split, Step};
pub use trims::Trim;
pub use tx::{Heads, Tx, Walk};
