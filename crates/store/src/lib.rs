//! Torc's storage engine, an LSM tree that keeps one node's records (`docs/internals/storage.md`). In reading order:
//!
//! 1. **Write-ahead log**, `wal`: every commit goes here first, as do node metadata ("facts", `meta`) and `raft_logs`.
//! 2. **Memtables** map each storage key ("name") to its place in the WAL: `memtable`, `unflushed`.
//! 3. **Sorted tables**: `tables`. Reads try the memtables first, then the tables: `loads`, `read_ahead`, `scan`.
//! 4. **Flush and compaction** ("merges"): `flusher`, `garbage`, `shrink`. `health` reserves disk space for them.
//! 5. **Recovery.** At startup: `directory`, `wal/recovery`, `boot`. From damage: `scrub`, `read_errors`, `salvage`.
//! 6. `store` joins the parts, with the `cache` and the `memory` buckets.

#![warn(unreachable_pub)]
mod boot;
mod cache;
mod direct_io;
mod directory;
mod error;
mod flusher;
mod garbage;
mod health;
mod loads;
mod memory;
mod memtable;
mod meta;
mod options;
mod pace;
mod page_cache;
mod priority;
mod prober;
mod raft_logs;
mod read_ahead;
mod read_errors;
mod readers;
mod salvage;
mod scan;
mod scrub;
mod shared;
mod shrink;
mod stats;
mod store;
mod tables;
mod unflushed;
mod wal;

pub use directory::{FORMAT, check, format_of, set_aside};
pub use error::OpenError;
pub use options::{Budget, FsyncFault, StoreOptions};
pub use priority::give_way;
pub use salvage::salvage;
pub use stats::{SYNC_BUCKET_BOUNDS_US, StoreStats};
pub use store::{Completions, Opened, Store};
pub use tables::{OPEN_FILES_MAX, is_guarded};
