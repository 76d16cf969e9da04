//! Where a task of a backup writes its files.

use crate::format::manifest::Manifest;
use crate::task::worker::Worker;

/// Where a task writes, and what it builds on.
pub(super) struct Destination<'a> {
    pub worker: &'a Worker,
    pub folder: &'a str,
    /// The ID of the backup that is being written.
    pub id: &'a str,
    /// The earlier backup that it builds on; `None` for a full backup.
    pub base: Option<&'a Manifest>,
    /// An available bucket is saved without its lost records, instead of being left out.
    pub skips_lost: bool,
}

/// What was saved of a consistent bucket, or of one hash range of an available one.
pub(super) struct Saved<Files> {
    pub files: Files,
    /// Some of its records are lost, and were left out.
    pub has_lost: bool,
}
