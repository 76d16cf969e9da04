//! What went wrong in the tables. Only data that were read and are wrong count as damaged.

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use lsm_tree::Error;
use torc_core::storage::StoreError;

use crate::error::OpenError;

/// What `lsm-tree` panics with if a record points to a file of values that the manifest does not have.
const VALUE_IS_GONE: &str = "did not match any blob";

/// Tables were not read, written or merged. What they held is still there, and the next try may succeed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TablesError {
    /// The system refused: no space, no file handles, a failing disk. Or what was to be written could not be read.
    #[error("{0}")]
    System(#[from] io::Error),
    /// A file holds something else than was written.
    #[error("a table is damaged: {0}")]
    Damaged(String),
    /// `lsm-tree` gave up. Whether something is damaged, the files' sums tell.
    #[error("the tables can't be used: {0}")]
    Unusable(String),
}

impl From<Error> for TablesError {
    fn from(error: Error) -> Self {
        match error {
            // A file that ends before what its index says is in it is damaged.
            Error::Io(error) if error.kind() != ErrorKind::UnexpectedEof => Self::System(error),
            Error::Io(_)
            | Error::ChecksumMismatch { .. }
            | Error::Decompress(_)
            | Error::InvalidVersion(_)
            | Error::InvalidTag(_)
            | Error::InvalidTrailer
            | Error::InvalidHeader(_)
            | Error::Utf8(_) => Self::Damaged(error.to_string()),
            error => Self::Unusable(error.to_string()),
        }
    }
}

impl TablesError {
    /// True if no later try can read it either.
    pub(super) fn is_lost(&self) -> bool {
        matches!(self, Self::Damaged(_)) || matches!(self, Self::System(error) if error.kind() == ErrorKind::NotFound)
    }

    /// A record that can't be read is unknown, whatever the cause. Only a damaged one may be overwritten unseen:
    /// after any other failure the next read may succeed.
    pub(super) fn of_read(self) -> StoreError {
        tracing::error!(error = %self, "a read of the tables failed");
        match self {
            Self::Damaged(_) => StoreError::Damaged,
            Self::System(_) | Self::Unusable(_) => StoreError::Unreadable,
        }
    }

    /// Tells a refusal of the system from damage.
    pub(super) fn of_open(self, dir: &Path) -> OpenError {
        match self {
            // The trailer was looked for before the beginning of the file.
            Self::System(error) if error.kind() == ErrorKind::InvalidInput => {
                OpenError::damaged(dir, "a table is empty, or lacks its end")
            }
            Self::System(error) if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::NotFound) => {
                OpenError::io(dir)(error)
            }
            error => OpenError::damaged(dir, error.to_string()),
        }
    }
}

thread_local! {
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// True while a panic of this thread becomes an error: a panic hook that ends the process is to let it pass.
#[must_use]
pub fn is_guarded() -> bool {
    IS_GUARDED.get()
}

/// Calls `lsm-tree`, which meets some kinds of damage with a panic.
pub(super) fn guard<T>(work: impl FnOnce() -> lsm_tree::Result<T>) -> Result<T, TablesError> {
    let before = IS_GUARDED.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    IS_GUARDED.set(before);
    match done {
        Ok(done) => done.map_err(TablesError::from),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref().copied());
            let text = text.unwrap_or("a panic").to_owned();
            if text.contains(VALUE_IS_GONE) {
                return Err(TablesError::Damaged(text));
            }
            Err(TablesError::Unusable(text))
        }
    }
}

/// Guards each step of an iterator.
pub(super) fn guarded<T>(
    mut items: impl Iterator<Item = lsm_tree::Result<T>>,
) -> impl Iterator<Item = Result<T, TablesError>> {
    std::iter::from_fn(move || guard(|| items.next().transpose()).transpose())
}
