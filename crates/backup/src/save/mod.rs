//! The tasks of a backup: choose the backup to build on; copy each consistent bucket, and each hash range of the
//! available buckets; write the manifest, which lists all files; verify. A copying task lists what it has saved in an
//! index file, which its result names.

mod available;
mod base;
mod consistent;
mod definitions;
mod destination;
mod plan;
mod tasks;

pub use crate::error::unknown_job;
pub use crate::format::names::folder_of;
pub use plan::BackupPlan;
