//! What an I/O error says about its cause.

use std::fmt::Display;
use std::io::{self, ErrorKind};

use rustix::io::Errno;

/// True if the system ran out of disk space or file descriptors, which may pass.
pub(crate) fn is_out_of_resources(error: &io::Error) -> bool {
    // These are ENFILE and EMFILE, which have no `ErrorKind`.
    is_full(error) || matches!(error.raw_os_error(), Some(23 | 24))
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// True if a path leads to nothing.
pub(crate) fn is_absent(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::StaleNetworkFileHandle
    )
}

/// True if the device or the file system can't deliver these bytes. Lack of memory or file descriptors says nothing
/// about them.
pub(crate) fn is_media_error(error: &io::Error) -> bool {
    // Beside EIO, file systems and the block layer use these codes for wrong checksums and bad media.
    let errors = [Errno::IO, Errno::BADMSG, Errno::ILSEQ, Errno::NODATA];
    #[cfg(target_os = "linux")]
    let errors = [&errors[..], &[Errno::UCLEAN, Errno::BADE]].concat();
    Errno::from_io_error(error).is_some_and(|errno| errors.contains(&errno))
}

pub(crate) fn damaged(what: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("a table is damaged: {what}"))
}
