//! Input that is read several times: first to check it, then to send it. A pipe is copied into a temporary file while
//! it is first read, so endless nonsense fails at its first bad line, and does not fill the disk.

use std::cell::{Cell, OnceCell};
use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::{gzip, unreadable};
use crate::failure::Failure;
use crate::input;

pub(crate) struct Rereadable {
    /// What errors call it.
    pub name: String,
    /// The input itself, or the copy of as much as has come through the pipe.
    file: File,
    /// The offset in `file` at which the input begins.
    start: u64,
    /// The pipe, until its end is read. It is dropped then, because a terminal would wait for more input.
    pipe: Cell<Option<File>>,
    /// Why the copy lacks bytes that the pipe has given.
    unwritable: OnceCell<String>,
}

impl Rereadable {
    /// No path, or `-`, is standard input.
    pub(crate) fn open(path: Option<&Path>) -> Result<Self, Failure> {
        let (name, mut source) = input::open(path)?;
        let failed = |error| unreadable(&name, &error);
        let about = source.metadata().map_err(failed)?;
        let (start, file, pipe) = if about.is_dir() {
            return Err(failed(io::ErrorKind::IsADirectory.into()));
        } else if about.is_file() {
            (source.stream_position().map_err(failed)?, source, None)
        } else {
            (0, tempfile::tempfile().map_err(no_space)?, Some(source))
        };
        let pipe = Cell::new(pipe);
        let unwritable = OnceCell::new();
        Ok(Self {
            name,
            file,
            start,
            pipe,
            unwritable,
        })
    }

    /// The content from its start, unpacked if it is in gzip.
    pub(crate) fn content(&self) -> Box<dyn Read + '_> {
        let pass = Pass {
            input: self,
            offset: self.start,
        };
        gzip::unpacked(pass)
    }

    /// The content as a file, for reads in any order. It is a temporary copy unless the input is such a file.
    pub(crate) fn plain_file(&self) -> Result<File, Failure> {
        let failed = |error| self.explain(unreadable(&self.name, &error));
        let mut first = Vec::new();
        let offset = self.start;
        Pass { input: self, offset }
            .take(2)
            .read_to_end(&mut first)
            .map_err(failed)?;
        if self.start == 0 && first != gzip::MAGIC {
            let offset = self.file.metadata().map_err(failed)?.len();
            io::copy(&mut Pass { input: self, offset }, &mut io::sink()).map_err(failed)?;
            return self.file.try_clone().map_err(failed);
        }
        let mut copy = tempfile::tempfile().map_err(no_space)?;
        match io::copy(&mut self.content(), &mut copy) {
            Ok(_) => Ok(copy),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => Err(no_space(error)),
            Err(error) => Err(failed(error)),
        }
    }

    /// A failure to read the content, or its real cause if that is the temporary file.
    pub(crate) fn explain(&self, failure: Failure) -> Failure {
        (self.unwritable.get()).map_or(failure, |why| no_space(io::Error::other(why.clone())))
    }
}

/// One reading of the input.
struct Pass<'a> {
    input: &'a Rereadable,
    offset: u64,
}

impl Read for Pass<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Rereadable {
            file, pipe, unwritable, ..
        } = self.input;
        if let Some(why) = unwritable.get() {
            return Err(io::Error::other(why.clone()));
        }
        let mut length = file.read_at(buffer, self.offset)?;
        if length == 0
            && !buffer.is_empty()
            && let Some(mut open) = pipe.take()
        {
            let read = open.read(buffer);
            pipe.set((!matches!(read, Ok(0))).then_some(open));
            length = read?;
            let copied = file.write_all_at(&buffer[..length], self.offset);
            copied.inspect_err(|error| drop(unwritable.set(error.to_string())))?;
        }
        self.offset += length as u64;
        Ok(length)
    }
}

/// The failure for a temporary file that can't be written.
pub(crate) fn no_space(error: io::Error) -> Failure {
    let folder = std::env::temp_dir();
    let text = format!(
        "cannot write a temporary file in {}: {error}; TMPDIR names another directory",
        folder.display()
    );
    Failure::local("unwritable", text)
}
