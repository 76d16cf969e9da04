//! Direct IO: reads a file from the disk, bypassing the page cache. A scrub (the background search for damaged files)
//! that read cached pages would not check the disk at all.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Offsets, lengths and addresses of direct reads must be multiples of the device's block, which is no longer than
/// this.
const ALIGNMENT: usize = 4 << 10;
const READ_BYTES: usize = 64 << 10;

/// A sequential reader that leaves the page cache as it is, so the pages that clients need stay cached.
pub(crate) struct DiskReader {
    file: File,
    is_direct: bool,
    /// The offset of the next byte to return. After an error, the same offset is read again.
    pub offset: u64,
    buffer: Vec<u8>,
    /// The part of `buffer` that holds the file's bytes from `offset` on.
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

    /// Reads this many bytes at once, which must be a multiple of a page. To be called before the first read.
    pub(crate) fn with_reads_of(mut self, bytes: usize) -> Self {
        let file_bytes = self.file.metadata().map_or(0, |found| found.len() as usize);
        self.buffer = vec![0; bytes.min(file_bytes.next_multiple_of(ALIGNMENT)).max(ALIGNMENT) + ALIGNMENT];
        self
    }

    fn read_ahead(&mut self) -> io::Result<()> {
        let skipped = self.offset as usize % ALIGNMENT;
        let offset = self.offset - skipped as u64;
        let start = self.buffer.as_ptr().align_offset(ALIGNMENT);
        let read_bytes = self.buffer.len() - ALIGNMENT;
        if !self.is_direct {
            drop_cached(&self.file, offset, read_bytes);
        }
        let file = &self.file;
        let buffer = &mut self.buffer[start..start + read_bytes];
        let count = read_beyond(skipped, |done| {
            // At the end of the file, a further read would be refused as unaligned.
            if done > 0 && offset + done as u64 >= file.metadata()?.len() {
                return Ok(0);
            }
            file.read_at(&mut buffer[done..], offset + done as u64)
        })?;
        self.ahead = start + skipped.min(count)..start + count;
        Ok(())
    }
}

/// Reads until more than `skipped` bytes have come or the file ends: a short read must not pass for its end. `read_on`
/// is given how many have come so far.
fn read_beyond(skipped: usize, mut read_on: impl FnMut(usize) -> io::Result<usize>) -> io::Result<usize> {
    let mut done = 0;
    while done <= skipped {
        match read_on(done) {
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

impl BufRead for DiskReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.ahead.is_empty() {
            match self.read_ahead() {
                // Some file systems accept `O_DIRECT`, but then refuse the read.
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

/// Evicts the pages of the next read, so that it reaches the disk even on a file system without direct IO.
#[cfg(target_os = "linux")]
fn drop_cached(file: &File, offset: u64, bytes: usize) {
    let length = std::num::NonZeroU64::new(bytes as u64);
    // If this fails too, the read has to come from the page cache.
    let _ = rustix::fs::fadvise(file, offset, length, rustix::fs::Advice::DontNeed);
}

#[cfg(not(target_os = "linux"))]
fn set_direct(_: &File, _: bool) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
fn drop_cached(_: &File, _: u64, _: usize) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_short_read_nor_an_interrupted_one_is_the_end_of_the_file() {
        let mut reads = [Ok(60), Err(ErrorKind::Interrupted.into()), Ok(40), Ok(1), Ok(7), Ok(0)].into_iter();
        let mut read = || read_beyond(100, |_| reads.next().expect("no read after the end")).ok();
        assert_eq!([read(), read()], [Some(101), Some(7)]);
    }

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
