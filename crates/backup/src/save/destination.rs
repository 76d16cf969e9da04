//! Where a task of a backup writes its files.

use crate::format::manifest::Manifest;
use crate::task::worker::Worker;

/// Where a task writes, and what it builds on.
pub(super) struct Destination<'a> {
    pub worker: &'a Worker,
    pub folder: &'a str,
    pub id: &'a str,
    pub base: Option<&'a Manifest>,
}
