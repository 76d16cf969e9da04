//! Reads that take only what the operating system's page cache holds, for a thread that must not wait for the disk.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

/// Copying, checking and decompressing a longer value may take as long as a wait for the disk.
const QUICK_BYTES_MAX: u32 = 16 << 10;

/// When a read may wait for the disk. One that may not fails with [`ErrorKind::WouldBlock`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    Always,
    /// The read may wait only if it can't be known beforehand whether it will: on file systems without `RWF_NOWAIT`,
    /// and in the reads that `lsm-tree` does itself. Reads of long values count as such reads.
    IfUnknown,
    Never,
}

impl Wait {
    /// Fails unless a read is allowed for which it can't be known whether it will wait.
    pub(crate) fn allow_unknown(self) -> io::Result<()> {
        match self {
            Self::Always | Self::IfUnknown => Ok(()),
            Self::Never => Err(ErrorKind::WouldBlock.into()),
        }
    }

    /// Fails unless a value of this length may be read.
    pub(crate) fn allow_value(self, bytes: u32) -> io::Result<()> {
        if bytes > QUICK_BYTES_MAX {
            self.allow_unknown()?;
        }
        Ok(())
    }
}

/// The bytes of records that a scan may still read. The node's thread leaves a longer scan to a reader thread.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Allowance(pub u64);

impl Allowance {
    pub(crate) const UNLIMITED: Self = Self(u64::MAX);

    /// Counts a record before it is read. Fails with [`ErrorKind::WouldBlock`] if too little is left.
    pub(crate) fn take(&mut self, bytes: u64) -> io::Result<()> {
        self.0 = self.0.checked_sub(bytes).ok_or(ErrorKind::WouldBlock)?;
        Ok(())
    }
}

/// Fills `into` from `offset` on. A read that would have to wait still makes Linux fetch the pages, so the thread that
/// repeats it waits less, and any number of reads can be under way without a thread for each.
pub(crate) fn read_at(file: &File, into: &mut [u8], offset: u64, wait: Wait) -> io::Result<()> {
    if wait != Wait::Always && !into.is_empty() {
        match read_cached(file, into, offset) {
            Some(true) => return Ok(()),
            Some(false) => return Err(ErrorKind::WouldBlock.into()),
            None => wait.allow_unknown()?,
        }
    }
    file.read_exact_at(into, offset)
}

/// Reads without waiting. Returns whether the page cache had all the bytes; `None` if the system does not support such
/// reads.
#[cfg(target_os = "linux")]
fn read_cached(file: &File, into: &mut [u8], offset: u64) -> Option<bool> {
    use rustix::io::{Errno, ReadWriteFlags, preadv2};
    let wanted = into.len();
    match preadv2(file, &mut [io::IoSliceMut::new(into)], offset, ReadWriteFlags::NOWAIT) {
        Ok(count) => Some(count == wanted),
        Err(Errno::AGAIN) => Some(false),
        Err(_) => None,
    }
}

/// Turns the kernel's read-ahead off for this handle. In a partly cached file, Linux mistakes many random reads for the
/// start of a sequential one, and fetches pages that evict useful ones.
#[cfg(target_os = "linux")]
pub(crate) fn advise_random(file: &File) {
    // If that is refused, reads only cost more.
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::Random);
}

/// Asks the kernel to load these bytes into the page cache, without waiting for them.
#[cfg(target_os = "linux")]
pub(crate) fn fetch(file: &File, offset: u64, bytes: u64) {
    let _ = rustix::fs::fadvise(
        file,
        offset,
        std::num::NonZeroU64::new(bytes),
        rustix::fs::Advice::WillNeed,
    );
}

/// Asks the kernel to drop the synced pages of a file.
#[cfg(target_os = "linux")]
pub(crate) fn evict(file: &File) {
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn evict(_: &File) {}

#[cfg(not(target_os = "linux"))]
pub(crate) fn fetch(_: &File, _: u64, _: u64) {}

#[cfg(not(target_os = "linux"))]
fn read_cached(_: &File, _: &mut [u8], _: u64) -> Option<bool> {
    None
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn advise_random(_: &File) {}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_read_that_may_not_wait_gives_all_of_its_bytes_or_none() -> io::Result<()> {
        let mut file = tempfile::tempfile_in(std::env::current_exe()?.parent().expect("a folder"))?;
        let bytes = Vec::from_iter((0..1 << 16).map(|at: u32| (at % 251) as u8));
        file.write_all(&bytes)?;
        file.sync_all()?;
        let mut read = vec![0; 10_000];
        for wait in [Wait::Never, Wait::IfUnknown, Wait::Always] {
            rustix::fs::fadvise(&file, 8_192, None, rustix::fs::Advice::DontNeed)?;
            read.fill(0);
            match read_at(&file, &mut read, 100, wait) {
                Ok(()) => assert!(read == bytes[100..10_100], "{wait:?}"),
                Err(error) => assert!(error.kind() == ErrorKind::WouldBlock && wait != Wait::Always, "{error}"),
            }
            read_at(&file, &mut read, 60_000, wait).expect_err("the file ends before");
        }
        Ok(())
    }
}
