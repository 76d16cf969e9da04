//! Torc's storage engine, an LSM tree that keeps one node's records (`docs/internals/storage.md`). Here a *name* is a
//! storage key, a *fact* is a piece of the node's `metadata`, and a *merge* is a compaction. In reading order:
//!
//! 1. **Write-ahead log**, `wal`: every `commit` goes here first, as do Raft logs. Memtables map names into it.
//! 2. **Sorted tables**: `tables`, with long `values` beside them. `reads` try `memory`, the memtables, the tables.
//! 3. **Flush and compaction**: `maintenance`, which also reserves disk space for them.
//! 4. **Recovery.** At startup: `directory`, `wal/recovery`, `boot`. From corruption: `damage`.
//! 5. `store` joins the parts, and starts the threads.

#![warn(unreachable_pub)]

mod api;
mod base;
mod boot;
mod commit;
mod damage;
mod directory;
mod disk;
mod maintenance;
mod memory;
mod metadata;
mod reads;
mod shared;
mod store;
mod tables;
mod values;
mod wal;

pub use api::completions::Completions;
pub use api::error::OpenError;
pub use api::missing_files::{FilesState, MissingFiles};
pub use api::options::{Budget, FsyncFault, StoreOptions};
pub use api::stats::{SYNC_BUCKET_BOUNDS_US, StoreStats, Upkeep};
pub use base::priority::give_way;
pub use boot::read_logs;
pub use damage::salvage::salvage;
pub use damage::start_paths::start_paths;
pub use directory::{FORMAT, check, format_of, set_aside, spend_reserve};
pub use disk::replace::unshare;
pub use store::{Opened, Store};
pub use tables::error::is_guarded;
pub use tables::held_files::{held_files_max, leave_files_to_clients};
pub use tables::trees::OPEN_FILES_MAX;
