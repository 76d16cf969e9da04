//! The tasks of a backup: choose what to build on; copy each consistent bucket, and each range of all available ones;
//! write the manifest; verify. A copying task writes what it has saved into a file, and its result names that.

mod available;
mod base;
mod consistent;
mod destination;
mod plan;
mod tasks;

pub use crate::error::unknown_job;
pub use crate::format::names::folder_of;
pub use plan::BackupPlan;
#[doc(hidden)]
#[deprecated = "use `save::BackupPlan`"]
pub use plan::BackupPlan as Plan;
