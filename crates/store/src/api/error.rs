//! Errors from opening a store. Each says what was found, where, and what to do about it.

use std::io;
use std::path::PathBuf;

/// The store was not opened, and nothing that it holds was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has the directory open, or it belongs to another node or a later version.
    #[error("{0} {1}")]
    NotOurs(PathBuf, String),
    /// Torc 0.1.0 has written the directory, with another storage engine.
    #[error(
        "{0} has format 1, of Torc 0.1.0: stop the node, and convert it with `torc-migrate` \
         (docs/operations/upgrades.md)"
    )]
    Unmigrated(PathBuf),
    /// The directory has a format that only an unreleased development build writes.
    #[error(
        "{0} has format {1}, which was never released: export its buckets with the build that wrote it, and import \
         them; a node whose cluster runs this version already fetches them from the others after `torc serve --rebuild`"
    )]
    UnreleasedFormat(PathBuf, u32),
    /// Something is missing in this file or directory, or is not what was written.
    #[error(
        "{0} is damaged ({1}): restore it, or run `torc serve --rebuild`, which sets the damaged data aside and \
         fetches this node's copies from the others"
    )]
    Damaged(PathBuf, String),
    /// An IO error on this file or directory, which may be transient.
    #[error("{0}: {1}")]
    Io(PathBuf, #[source] io::Error),
}

impl OpenError {
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io(path.into(), error)
    }

    pub(crate) fn damaged(place: impl Into<PathBuf>, what: impl Into<String>) -> Self {
        Self::Damaged(place.into(), what.into())
    }

    /// True if the data can't be used as they are. This node's replicas can then be rebuilt from the other nodes.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Damaged(..) | Self::Unmigrated(..) | Self::UnreleasedFormat(..)
        )
    }
}
