//! Reads a whole value file in order: from the disk if it is to be intact, or as far as possible if it is damaged.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::disk::direct_io::DiskReader;
use crate::disk::errors::damaged;
use crate::values::file_name::FileName;
use crate::values::frame::{Frame, HEAD_BYTES, Head, Kind};
use crate::values::index::decode_trailer;

const READ_BYTES: usize = 1 << 20;
/// What a bad sector costs of a file.
const PAGE_BYTES: usize = 4 << 10;

/// Verifies frame after frame, past the page cache. Anything but an intact file is damage.
pub(crate) struct FrameReader {
    disk: DiskReader,
    name: FileName,
    has_ended: bool,
}

/// Verified frames of values, one after the other.
#[derive(Default)]
pub(crate) struct Frames(Vec<u8>);

/// What can be read of a damaged file.
#[derive(Default)]
pub(crate) struct Remains {
    pub frames: Frames,
    /// Where each of `frames` lies in the file.
    pub(super) offsets: Vec<u64>,
    /// Some pages had I/O errors.
    pub has_holes: bool,
}

impl Frames {
    pub(crate) fn iter(&self) -> impl Iterator<Item = Frame<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || Frame::verified_before(rest).inspect(|frame| rest = &rest[frame.whole.len()..]))
    }
}

impl FrameReader {
    /// `offset` is where a frame begins.
    pub(super) fn open(path: &Path, name: FileName, offset: u64) -> io::Result<Self> {
        Ok(Self {
            disk: DiskReader::open(path, offset)?.with_reads_of(READ_BYTES),
            name,
            has_ended: false,
        })
    }

    /// Where the next frame begins.
    pub(crate) fn offset(&self) -> u64 {
        self.disk.offset
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// The next values: about `bytes` of them. `None` after the trailer.
    pub(super) fn next(&mut self, bytes: usize) -> io::Result<Option<Frames>> {
        if self.has_ended {
            return Ok(None);
        }
        let mut frames = Vec::new();
        while frames.len() < bytes.max(1) && !self.has_ended {
            self.read_frame(&mut frames)?;
        }
        Ok(Some(Frames(frames)))
    }

    /// Appends the next frame if it holds a value.
    fn read_frame(&mut self, frames: &mut Vec<u8>) -> io::Result<()> {
        let corrupt = || damaged("a part of a value file does not have its checksum");
        let start = frames.len();
        (&mut self.disk).take(HEAD_BYTES as u64).read_to_end(frames)?;
        let head = Head::decode(&frames[start..]).ok_or_else(corrupt)?;
        let rest = (head.bytes - HEAD_BYTES) as u64;
        (&mut self.disk).take(rest).read_to_end(frames)?;
        let frame = own_frame(&frames[start..], self.name).ok_or_else(corrupt)?;
        if frame.kind == Kind::Trailer {
            if decode_trailer(&frame, self.name).is_none() || !self.disk.fill_buf()?.is_empty() {
                return Err(damaged("a value file does not end as the one of its name"));
            }
            self.has_ended = true;
        }
        if !frame.is_value() {
            frames.truncate(start);
        }
        Ok(())
    }
}

impl Remains {
    /// Reads a file through the page cache, which may still have what the disk has lost. `judge` turns an I/O error
    /// into damage if it lasts.
    pub(super) fn read(file: &File, name: FileName, judge: impl Fn(io::Error) -> io::Error) -> io::Result<Self> {
        let mut bytes = vec![0; file.metadata()?.len() as usize];
        let mut has_holes = false;
        if file.read_exact_at(&mut bytes, 0).is_err() {
            for (page, offset) in bytes.chunks_mut(PAGE_BYTES).zip((0..).step_by(PAGE_BYTES)) {
                match file.read_exact_at(page, offset).map_err(&judge) {
                    Err(error) if error.kind() == ErrorKind::InvalidData => has_holes = true,
                    read => read?,
                }
            }
        }
        Ok(Self {
            has_holes,
            ..Self::within(bytes, name)
        })
    }

    /// Finds the intact values in the contents of a file. After a corrupt frame, each offset is tried.
    pub(crate) fn within(mut bytes: Vec<u8>, name: FileName) -> Self {
        let mut offsets = Vec::new();
        let mut kept_bytes = 0;
        let mut next_number = name.first;
        let mut at = 0;
        while at < bytes.len() {
            let Some(frame) = own_frame(&bytes[at..], name) else {
                at += 1;
                continue;
            };
            let length = frame.whole.len();
            if frame.is_value() && frame.number >= next_number {
                next_number = frame.number + 1;
                offsets.push(at as u64);
                bytes.copy_within(at..at + length, kept_bytes);
                kept_bytes += length;
            }
            at += length;
        }
        bytes.truncate(kept_bytes);
        Self {
            frames: Frames(bytes),
            offsets,
            has_holes: false,
        }
    }
}

/// The frame with which `bytes` begin, if it is intact and belongs into the file of this name.
fn own_frame(bytes: &[u8], name: FileName) -> Option<Frame<'_>> {
    Head::decode(bytes).filter(|head| (name.first..name.end).contains(&head.number))?;
    Frame::decode(bytes)
}
