//! How many bytes a server adds to its log. The server must be at rest whenever that is looked at.
//!
//! A segment of Torc's WAL is longer than its content: zeros are laid ahead, and a reused file has old batches. So its
//! end is found by following the headers of its batches, as `crates/store/src/wal/format.rs` draws them.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::Context;

/// Where a log ends.
pub struct LogEnd {
    newest_file: PathBuf,
    offset: u64,
}

impl LogEnd {
    /// That of the server with this data directory.
    pub fn find(data: &Path) -> anyhow::Result<Self> {
        let folder = data.join("store/log");
        let entries = std::fs::read_dir(&folder).into_iter().flatten().flatten();
        let paths = entries.map(|entry| entry.path());
        let newest_file = paths.filter(|path| path.extension() == Some("log".as_ref())).max();
        let newest_file = newest_file.with_context(|| format!("no log in {}", folder.display()))?;
        let offset = end_of_batches(&File::open(&newest_file)?)?;
        Ok(Self { newest_file, offset })
    }

    /// `None` if the log has gone on to another file.
    pub fn bytes_since(&self, earlier: &Self) -> Option<u64> {
        (self.newest_file == earlier.newest_file).then(|| self.offset - earlier.offset)
    }
}

fn end_of_batches(segment: &File) -> anyhow::Result<u64> {
    let mut offset = 0;
    let mut first_position = None;
    loop {
        let mut head = [0; 16];
        match segment.read_exact_at(&mut head, offset) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(offset),
            read => read?,
        }
        let bytes = u32::from_le_bytes(head[4..8].try_into()?);
        let position = u64::from_le_bytes(head[8..].try_into()?);
        // Segment number and salt are the same in all of a segment's positions, and the first one's offset is 0.
        if bytes == 0 || position ^ *first_position.get_or_insert(position) != offset {
            return Ok(offset);
        }
        offset += u64::from(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SALT: u64 = 0x1234_5678_9abc_def1;

    /// A segment with batches of these lengths.
    fn segment(number: u64, lengths: &[u32]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for length in lengths {
            let offset = bytes.len();
            bytes.extend([0xcc; 4]);
            bytes.extend(length.to_le_bytes());
            bytes.extend(((number << 32 | offset as u64) ^ SALT).to_le_bytes());
            bytes.resize(offset + *length as usize, 0xee);
        }
        bytes
    }

    /// Writes a file of the log, and finds the log's end.
    fn end_after(data: &Path, name: &str, content: &[u8]) -> anyhow::Result<LogEnd> {
        std::fs::create_dir_all(data.join("store/log"))?;
        std::fs::write(data.join("store/log").join(name), content)?;
        LogEnd::find(data)
    }

    #[test]
    fn a_segment_ends_at_zeros_at_old_batches_or_with_its_file() -> anyhow::Result<()> {
        let data = tempfile::tempdir()?;
        let old = segment(3, &[24, 104, 48, 800]);
        for rest in [&[0; 4_096][..], &old[176..], &[]] {
            let content = [&segment(7, &[24, 104, 48]), rest].concat();
            assert_eq!(end_after(data.path(), "00000007.log", &content)?.offset, 176);
        }
        Ok(())
    }

    #[test]
    fn bytes_are_told_only_within_the_newest_segment() -> anyhow::Result<()> {
        let data = tempfile::tempdir()?;
        let first = end_after(data.path(), "00000009.log", &segment(9, &[24]))?;
        let grown = end_after(data.path(), "00000009.log", &segment(9, &[24, 400]))?;
        assert_eq!(grown.bytes_since(&first), Some(400));
        let next = end_after(data.path(), "0000000a.log", &segment(10, &[24, 800]))?;
        assert_eq!(next.bytes_since(&grown), None);
        Ok(())
    }
}
