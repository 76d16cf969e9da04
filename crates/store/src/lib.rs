//! Torc's store keeps the records of one node. `docs/internals/storage.md` has the pictures. Read the code in this order:
//!
//! 1. **Log.** Every commit is written here first: `log/`. Beside records it holds facts (`meta`) and the logs of `groups`.
//! 2. **Names** say where in the log a record is: `names`, `unflushed`.
//! 3. **Tables** hold the records in order: `tables/`. Reads look at names first, then at tables: `loads`, `scan`, `readers`.
//! 4. **Flush.** A full segment of the log becomes a table, and tables are merged: `flusher`, `garbage`. `watch` keeps space.
//! 5. **Recovery.** A start: `directory`, `log/recovery`, `boot`. Damage: `scrub`, `disk`, `read_errors`, `prober`, `tables/damage`, `salvage`.
//! 6. `store` joins the parts, with the `cache` and the `memory` buckets.

mod boot;
mod cache;
mod directory;
mod disk;
mod error;
mod flusher;
mod garbage;
mod groups;
mod loads;
mod log;
mod memory;
mod meta;
mod names;
mod options;
mod pace;
mod prober;
mod read_errors;
mod readers;
mod salvage;
mod scan;
mod scrub;
mod shared;
mod stats;
mod store;
mod tables;
mod unflushed;
mod watch;

pub use directory::{FORMAT, check, format_of, set_aside};
pub use error::OpenError;
pub use options::{Budget, Faults, FsyncFault, StoreOptions};
pub use salvage::salvage;
pub use stats::{SYNC_BUCKET_BOUNDS_US, StoreStats, SyncTimes};
pub use store::{Completions, Opened, Store};
pub use tables::{OPEN_FILES_MAX, is_guarded};
