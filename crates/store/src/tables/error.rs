//! Errors of the tables. After an error the tables still hold their data, and a retry may succeed. The error's kind
//! tells the cause:
//!
//! - `InvalidData`: damage. A file's content differs from what was written, or its I/O errors persist.
//! - `Other`: `lsm-tree` gave up. The files' checksums tell whether something is damaged.
//! - Any other kind comes from the system, which gives neither of those: no space, no file descriptors, a failing disk.

use std::any::Any;
use std::cell::Cell;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use lsm_tree::Error;
use torc_core::model::storage::StoreError;

use crate::api::error::OpenError;
use crate::disk::bad_files::Verdict;
use crate::disk::errors::damaged;
use crate::disk::read_errors::ReadErrors;

pub(super) fn unusable(why: impl Display) -> io::Error {
    io::Error::other(format!("the tables can't be used: {why}"))
}

fn from_engine(error: Error) -> io::Error {
    match error {
        // An unexpected end of file is damage: the file is shorter than its index says.
        Error::Io(error) if error.kind() != ErrorKind::UnexpectedEof || is_short_read(&error) => error,
        Error::Io(_)
        | Error::ChecksumMismatch { .. }
        | Error::Decompress(_)
        | Error::InvalidVersion(_)
        | Error::InvalidTag(_)
        | Error::InvalidTrailer
        | Error::InvalidHeader(_)
        | Error::Utf8(_) => damaged(error),
        error => unusable(error),
    }
}

fn from_panic(panic: Box<dyn Any + Send>) -> io::Error {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    unusable(text.or_else(|| panic.downcast_ref().copied()).unwrap_or("a panic"))
}

/// True if a read of `lsm-tree` has got only some of its bytes, although the file has them all. It does not read on,
/// and only its message tells that from the end of the file.
fn is_short_read(error: &io::Error) -> bool {
    let text = error.to_string();
    let numbers = text.split(|it: char| !it.is_ascii_digit()).flat_map(str::parse::<u64>);
    match Vec::from_iter(numbers)[..] {
        [_read, offset, wanted, length] => offset.saturating_add(wanted) <= length,
        _ => false,
    }
}

/// Notes a failed read of a file, so that the file is verified. An I/O error that persists becomes damage.
pub(super) fn noted(errors: &ReadErrors, path: &Path, error: impl Into<Error>) -> io::Error {
    let error = errors.record(path, from_engine(error.into()));
    if is_lost(&error) {
        errors.bad_files.record(path, Verdict::Suspected);
    }
    error
}

/// True if the data are damaged or missing, so that no retry can succeed.
pub(crate) fn is_lost(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::NotFound)
}

/// Classifies a failed read. Only a record that is `Damaged` may be overwritten without being read: after any other
/// failure the next read may succeed.
pub(super) fn to_store_error(error: io::Error) -> StoreError {
    if error.kind() == ErrorKind::WouldBlock {
        return StoreError::Unreadable;
    }
    tracing::error!(%error, "a read of the tables failed");
    match error.kind() {
        ErrorKind::InvalidData => StoreError::Damaged,
        _ => StoreError::Unreadable,
    }
}

/// Tells a system error from damage.
pub(super) fn to_open_error(error: io::Error, dir: &Path) -> OpenError {
    match error.kind() {
        // `lsm-tree` has tried to seek to a trailer before the beginning of the file.
        ErrorKind::InvalidInput => OpenError::damaged(dir, "a table is empty, or lacks its end"),
        ErrorKind::InvalidData | ErrorKind::NotFound | ErrorKind::Other => OpenError::damaged(dir, error.to_string()),
        _ => OpenError::io(dir)(error),
    }
}

thread_local! {
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// True while this thread's panics are caught and turned into errors. A panic hook that ends the process must let those
/// pass.
#[must_use]
pub fn is_guarded() -> bool {
    IS_GUARDED.get()
}

/// Calls `lsm-tree` and turns its panics into errors, since it panics on some kinds of damage.
pub(super) fn guard<T>(work: impl FnOnce() -> lsm_tree::Result<T>) -> io::Result<T> {
    let before = IS_GUARDED.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    IS_GUARDED.set(before);
    done.map_err(from_panic)?.map_err(from_engine)
}

/// Guards each step of an iterator.
pub(super) fn guarded<T>(mut items: impl Iterator<Item = lsm_tree::Result<T>>) -> impl Iterator<Item = io::Result<T>> {
    std::iter::from_fn(move || guard(|| items.next().transpose()).transpose())
}
