//! Direct IO: reads a file from the disk, bypassing the page cache. A scrub of the cache would vouch for a disk that it
//! never read.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Offsets, lengths and addresses of direct reads must be multiples of the device's block, which is no longer than
/// this.
const ALIGNMENT: usize = 4 << 10;
const READ_BYTES: usize = 64 << 10;

/// It leaves the page cache as it is, so the pages that clients need stay.
pub(crate) struct DiskReader {
    file: File,
    is_direct: bool,
    /// Of the next byte to give. After an error, the same place is read again.
    pub offset: u64,
    buffer: Vec<u8>,
    /// What the buffer has from `offset` on.
    ahead: std::ops::Range<usize>,
}

impl DiskReader {
    pub(crate) fn open(path: &Path, offset: u64) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self {
            is_direct: set_direct(&file, true).is_ok(),
            file,
            offset,
            buffer: vec![0; READ_BYTES + ALIGNMENT],
            ahead: 0..0,
        })
    }

    fn read_ahead(&mut self) -> io::Result<()> {
        let skipped = self.offset as usize % ALIGNMENT;
        let (offset, start) = (
            self.offset - skipped as u64,
            self.buffer.as_ptr().align_offset(ALIGNMENT),
        );
        if !self.is_direct {
            drop_cached(&self.file, offset);
        }
        let count = self.file.read_at(&mut self.buffer[start..start + READ_BYTES], offset)?;
        self.ahead = start + skipped.min(count)..start + count;
        Ok(())
    }
}

impl BufRead for DiskReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.ahead.is_empty() {
            match self.read_ahead() {
                // Some file systems take the flag, and refuse the read.
                Err(error) if error.kind() == ErrorKind::InvalidInput && self.is_direct => {
                    set_direct(&self.file, false)?;
                    self.is_direct = false;
                    self.read_ahead()?;
                }
                read => read?,
            }
        }
        Ok(&self.buffer[self.ahead.clone()])
    }

    fn consume(&mut self, count: usize) {
        self.ahead.start += count;
        self.offset += count as u64;
    }
}

impl Read for DiskReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(target_os = "linux")]
fn set_direct(file: &File, is_direct: bool) -> io::Result<()> {
    use rustix::fs::{OFlags, fcntl_setfl};
    Ok(fcntl_setfl(
        file,
        if is_direct { OFlags::DIRECT } else { OFlags::empty() },
    )?)
}

/// Where a file system has no direct reads, the next read must at least miss the cache.
#[cfg(target_os = "linux")]
fn drop_cached(file: &File, offset: u64) {
    let length = std::num::NonZeroU64::new(READ_BYTES as u64);
    // If that is refused too, the cache is all that can be read.
    let _ = rustix::fs::fadvise(file, offset, length, rustix::fs::Advice::DontNeed);
}

#[cfg(not(target_os = "linux"))]
fn set_direct(_: &File, _: bool) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
fn drop_cached(_: &File, _: u64) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_from_any_offset_to_its_end() -> io::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        let bytes = Vec::from_iter((0..2 * READ_BYTES + 5_000).map(|at| (at % 251) as u8));
        std::fs::write(file.path(), &bytes)?;
        for offset in [0, 24, ALIGNMENT, READ_BYTES + 1, bytes.len(), bytes.len() + 9] {
            let mut read = Vec::new();
            DiskReader::open(file.path(), offset as u64)?.read_to_end(&mut read)?;
            assert!(read == bytes[offset.min(bytes.len())..], "from {offset}");
        }
        Ok(())
    }
}
