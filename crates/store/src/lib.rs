//! Torc's storage engine, an LSM tree that keeps one node's records (`docs/internals/storage.md`). In reading order:
//!
//! 1. **Write-ahead log**, `wal`: every commit goes here first, as do node metadata ("facts", `meta`) and `raft_logs`.
//! 2. **Memtables** map each storage key ("name") to its place in the WAL: `memtable`, `unflushed`.
//! 3. **Sorted tables**: `tables`. Reads try the memtables first, then the tables: `loads`, `read_ahead`, `scan`.
//! 4. **Flush and compaction** ("merges"): `flusher`, `garbage`, `shrink`. `health` reserves disk space for them.
//! 5. **Recovery.** At startup: `directory`, `wal/recovery`, `boot`. From damage: `scrub`, `read_errors`, `salvage`.
//! 6. `store` joins the parts, with the `cache` and the `memory` buckets.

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
mod wal;

pub use api::completions::Completions;
pub use api::error::OpenError;
pub use api::options::{Budget, FsyncFault, StoreOptions};
pub use api::stats::{SYNC_BUCKET_BOUNDS_US, StoreStats};
pub use base::priority::give_way;
pub use damage::salvage::salvage;
pub use directory::{FORMAT, check, format_of, set_aside};
pub use store::{Opened, Store};
pub use tables::error::is_guarded;
pub use tables::trees::OPEN_FILES_MAX;
