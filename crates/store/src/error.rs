//! Why a store was not opened. Each says what was found, where, and what to do about it.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

/// The store was not opened, and nothing that it holds was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has it open, or it belongs to another node or a later version.
    #[error("{dir} {why}")]
    NotOurs {
        /// The data directory.
        dir: PathBuf,
        /// What is the matter, and what to do.
        why: String,
    },
    /// An earlier version of Torc has written the directory, in a format that is not read any more.
    #[error(
        "{dir} has format {found}, which this version of Torc does not read: take the data along with `torc export --all` of the old version and `torc import --all` of this one; a node whose cluster runs this version already fetches them from the others after `torc serve --rebuild`"
    )]
    OlderFormat {
        /// The data directory.
        dir: PathBuf,
        /// The format on disk.
        found: u32,
    },
    /// Something is missing, or is not what was written.
    #[error(
        "{place} is damaged ({what}): restore it, or run `torc serve --rebuild`, which sets the damaged data aside and fetches this node's copies from the others"
    )]
    Damaged {
        /// The file or directory.
        place: PathBuf,
        /// What is wrong.
        what: String,
    },
    /// The system refused something: it may not the next time.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

impl OpenError {
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }

    pub(crate) fn damaged(place: impl Into<PathBuf>, what: impl Into<String>) -> Self {
        let (place, what) = (place.into(), what.into());
        Self::Damaged { place, what }
    }

    /// True if the data can't be used as they are: then this node's copies can be rebuilt from the other nodes.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::OlderFormat { .. })
    }
}

/// True if the system refused space or a file handle: it may give them later.
pub(crate) fn is_for_want_of_room(error: &io::Error) -> bool {
    let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
    // EMFILE and ENFILE have no kind.
    is_full || matches!(error.raw_os_error(), Some(23 | 24))
}
