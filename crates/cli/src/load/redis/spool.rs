//! A buffer for what a Redis server has sent and `torc load` has not consumed yet. A server drops a replica that reads
//! too slowly, so all is read at once, and what exceeds `MEMORY_BYTES_MAX` waits in temporary files.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// For all spools together.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// A new temporary file is begun at this size, because a file is freed only when all of it has been read.
const FILE_BYTES_MAX: u64 = 256 << 20;

enum Chunk {
    Memory(Vec<u8>),
    Disk { file: Arc<File>, offset: u64, bytes: usize },
}

pub(crate) struct Writer {
    chunks: Sender<io::Result<Chunk>>,
    memory_bytes: Arc<AtomicUsize>,
    memory_bytes_max: usize,
    /// The temporary file that is being written, and its length.
    file: Option<(Arc<File>, u64)>,
}

pub(crate) struct Reader {
    /// How many bytes were taken.
    pub position: u64,
    chunks: Receiver<io::Result<Chunk>>,
    memory_bytes: Arc<AtomicUsize>,
    current: io::Cursor<Vec<u8>>,
}

/// One of `count` spools.
pub(crate) fn spool(count: usize) -> (Writer, Reader) {
    let (sender, chunks) = channel();
    let memory_bytes = Arc::<AtomicUsize>::default();
    let writer = Writer {
        chunks: sender,
        memory_bytes: Arc::clone(&memory_bytes),
        memory_bytes_max: MEMORY_BYTES_MAX / count,
        file: None,
    };
    (
        writer,
        Reader {
            position: 0,
            chunks,
            memory_bytes,
            current: io::Cursor::default(),
        },
    )
}

impl Writer {
    /// `BrokenPipe` if nobody reads any more.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let chunk = if self.memory_bytes.load(Relaxed) < self.memory_bytes_max {
            self.memory_bytes.fetch_add(size_of::<Chunk>() + bytes.len(), Relaxed);
            Chunk::Memory(bytes.to_vec())
        } else {
            self.spill(bytes).map_err(|error| {
                let folder = std::env::temp_dir();
                io::Error::other(format!(
                    "cannot write to {}: {error}; TMPDIR names another folder",
                    folder.display()
                ))
            })?
        };
        self.chunks.send(Ok(chunk)).map_err(|_| ErrorKind::BrokenPipe.into())
    }

    /// The reader gets this error after all that came before it.
    pub(crate) fn fail(self, error: io::Error) {
        drop(self.chunks.send(Err(error)));
    }

    fn spill(&mut self, bytes: &[u8]) -> io::Result<Chunk> {
        let (file, offset) = match self.file.take().filter(|(_, length)| *length < FILE_BYTES_MAX) {
            Some(known) => known,
            None => (Arc::new(tempfile::tempfile()?), 0),
        };
        file.write_all_at(bytes, offset)?;
        self.file = Some((Arc::clone(&file), offset + bytes.len() as u64));
        Ok(Chunk::Disk {
            file,
            offset,
            bytes: bytes.len(),
        })
    }
}

impl Reader {
    /// False if there is nothing to read within that time.
    pub(crate) fn wait(&mut self, time: Duration) -> io::Result<bool> {
        if self.current.fill_buf()?.is_empty() {
            let bytes = match self.chunks.recv_timeout(time) {
                Err(RecvTimeoutError::Timeout) => return Ok(false),
                Err(RecvTimeoutError::Disconnected) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(chunk) => self.take_out(chunk?)?,
            };
            self.current = io::Cursor::new(bytes);
        }
        Ok(true)
    }

    fn take_out(&self, chunk: Chunk) -> io::Result<Vec<u8>> {
        match chunk {
            Chunk::Memory(bytes) => {
                self.memory_bytes.fetch_sub(size_of::<Chunk>() + bytes.len(), Relaxed);
                Ok(bytes)
            }
            Chunk::Disk { file, offset, bytes } => {
                let mut bytes = vec![0; bytes];
                file.read_exact_at(&mut bytes, offset).map(|()| bytes)
            }
        }
    }
}

impl BufRead for Reader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.wait(Duration::MAX)?;
        self.current.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.position += count as u64;
        self.current.consume(count);
    }
}

impl Read for Reader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_exceeds_the_memory_waits_on_disk_and_comes_in_order_before_the_error() {
        let (mut writer, mut reader) = spool(1);
        (0..40).for_each(|number| writer.write(&vec![number; 1 << 20]).unwrap());
        assert!(writer.memory_bytes.load(Relaxed) < MEMORY_BYTES_MAX + (2 << 20));
        writer.fail(io::Error::other("cut"));
        for number in 0..40 {
            let mut read = vec![0; 1 << 20];
            reader.read_exact(&mut read).unwrap();
            assert!(read.iter().all(|byte| *byte == number));
        }
        assert_eq!((reader.position, reader.memory_bytes.load(Relaxed)), (40 << 20, 0));
        assert_eq!(reader.wait(Duration::ZERO).unwrap_err().to_string(), "cut");
    }
}
