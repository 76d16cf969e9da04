//! Backups: their files in a folder or in S3, and the tasks that write, verify and restore them. The cluster group
//! hands out the tasks (`torc_core::cluster::backups`); the server runs them on a thread of their own.
//!
//! A full backup and those that build on it share a folder. `docs/internals/backups.md` has the formats.

#![warn(unreachable_pub)]

mod archive;
mod cleanup;
mod clock;
mod error;
mod files;
mod folder;
mod manifest;
mod names;
mod probe;
pub mod restore;
mod retention;
mod s3;
pub mod save;
mod sealing;
mod store;
mod target;
mod verify;
mod worker;

#[cfg(test)]
mod tests;

pub use archive::{Archive, Found, Listing};
pub use clock::Clock;
pub use error::{Error, Result};
pub use manifest::{Content, Manifest, SavedBucket};
pub use sealing::{Keys, read_untrusted};
pub use target::{Credentials, Target};
pub use verify::verify;
pub use worker::{Ask, Worker};
