//! Backups: their files in a folder or in S3, and the tasks that write, verify and restore them. The cluster group (the
//! Raft group that keeps the cluster's state) hands out the tasks (`torc_core::cluster::backups`); the server runs them
//! on a thread of their own.
//!
//! A full backup and the later ones that build on it share a folder at the *target*, the directory or S3 bucket. An
//! available bucket is saved as records. A consistent bucket is saved as *pages* of records plus its change *feed*, up
//! to a *backup point*: a revision with its time. DynamoDB's tables all lie in one consistent bucket, the *tables'
//! bucket*. `docs/internals/backups.md` has the formats.

#![warn(unreachable_pub)]

mod archive;
mod error;
mod format;
mod fuzzing;
pub mod restore;
pub mod save;
pub mod table_backups;
mod targets;
mod task;
mod verify;

#[cfg(test)]
mod tests;

pub use archive::access::Archive;
pub use archive::listing::{ListedBackup, Listing};
pub use error::{Error, Result};
pub use format::manifest::{Binary, Content, Manifest, SavedBucket};
pub use format::sealing::Keys;
pub use fuzzing::read_untrusted;
pub use targets::settings::{Credentials, Target};
pub use task::clock::Clock;
pub use task::worker::{Ask, Worker};
pub use verify::verify;
