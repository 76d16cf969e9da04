//! The backups at a *target*, the folder or S3 bucket that keeps them: reading, writing, listing and deleting their
//! files.

pub(crate) mod access;
mod cleanup;
pub(crate) mod listing;
mod presence;
mod probe;
pub(crate) mod retention;
