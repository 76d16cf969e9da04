//! Consistent buckets: one Raft group for a whole bucket, and several for a split one. The leader runs commands on the
//! state machine and replicates the records that result, so followers apply records, not commands.
//!
//! ```text
//! any node:  calls ──────▶ leader:  queue ──▶ service ──▶ record table ──▶ each member:  Raft log ──▶ records
//! ```
//!
//! A *call* asks a group to run a *job*, a batch of commands. Calls gather until the next `Input::Tick`, due at once.

mod budget;
mod calls;
mod full_disk;
mod group;
mod group_messages;
mod job_context;
mod leader;
mod lost_ranges;
mod multi_raft;
mod pacing;
mod placement;
pub(crate) mod pubsub;
mod raft_log;
mod reads;
pub mod records;
mod settings;
mod snapshot_transfer;

pub use crate::consistent::budget::Budget;
pub use crate::consistent::group::status_poll::{NoRescue, Rescue};
pub use crate::consistent::multi_raft::Groups;
pub use crate::consistent::multi_raft::stored_logs::{applied_in, can_read, is_dated};
pub use crate::consistent::placement::places_of;
pub use crate::consistent::settings::Settings;
