//! Groups the lines of an available bucket's export by key, in a temporary file. An export writes its pages in any
//! order, so the fields of one hash may lie far apart, and before its *head*, the line with the empty sort key.
//!
//! Memory holds only an index of *runs*, which are consecutive lines of one key. Most keys have one run.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use super::lines::Entry;

/// Takes lines in any order.
pub(crate) struct Spool {
    /// For each line its number, and then its key, sort key and record, each after its length. Numbers have 8 bytes.
    file: BufWriter<File>,
    length: u64,
    runs: Vec<Run>,
    hasher: RandomState,
}

/// Gives out the lines of one key after another, heads first.
pub(crate) struct Replay {
    file: BufReader<File>,
    position: u64,
    /// Where the present run ends.
    end: u64,
    runs: std::vec::IntoIter<Run>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    /// The same in all runs of a key: at first its hash, and for the replay the start of one of them.
    group: u64,
    lacks_head: bool,
    start: u64,
    end: u64,
}

impl Spool {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            file: BufWriter::new(tempfile::tempfile()?),
            length: 0,
            runs: Vec::new(),
            hasher: RandomState::new(),
        })
    }

    pub(crate) fn push(&mut self, entry: &Entry) -> io::Result<()> {
        let start = self.length;
        self.write(&entry.number.to_le_bytes())?;
        for part in [entry.key.as_bytes(), entry.sort.as_bytes(), &entry.record[..]] {
            self.write(&(part.len() as u64).to_le_bytes())?;
            self.write(part)?;
        }
        let run = Run {
            group: self.hasher.hash_one(&entry.key),
            lacks_head: !entry.sort.is_empty(),
            start,
            end: self.length,
        };
        match self.runs.last_mut() {
            Some(last) if last.group == run.group && run.lacks_head => last.end = run.end,
            _ => self.runs.push(run),
        }
        Ok(())
    }

    pub(crate) fn replay(mut self) -> io::Result<Replay> {
        self.runs.sort_unstable();
        // Keys keep their order, so that the file is read almost in sequence.
        for of_key in self.runs.chunk_by_mut(|one, next| one.group == next.group) {
            let start = of_key[0].start;
            of_key.iter_mut().for_each(|run| run.group = start);
        }
        self.runs.sort_unstable();
        let mut file = self.file.into_inner().map_err(io::IntoInnerError::into_error)?;
        file.rewind()?;
        Ok(Replay {
            file: BufReader::new(file),
            position: 0,
            end: 0,
            runs: self.runs.into_iter(),
        })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.length += bytes.len() as u64;
        self.file.write_all(bytes)
    }
}

impl Replay {
    /// The next line, whose record is not decoded.
    pub(crate) fn next(&mut self) -> io::Result<Option<Entry>> {
        if self.position == self.end {
            let Some(run) = self.runs.next() else { return Ok(None) };
            self.file
                .seek_relative(run.start.cast_signed() - self.position.cast_signed())?;
            self.position = run.start;
            self.end = run.end;
        }
        Ok(Some(Entry {
            number: self.number()?,
            key: String::from_utf8(self.part()?).map_err(io::Error::other)?,
            sort: String::from_utf8(self.part()?).map_err(io::Error::other)?,
            record: self.part()?.into(),
            piece: None,
            to_convert: None,
        }))
    }

    fn number(&mut self) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.read(&mut bytes)?;
        Ok(u64::from_le_bytes(bytes))
    }

    fn part(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.number()? as usize];
        self.read(&mut bytes)?;
        Ok(bytes)
    }

    fn read(&mut self, bytes: &mut [u8]) -> io::Result<()> {
        self.position += bytes.len() as u64;
        self.file.read_exact(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_key_come_together_and_after_its_head() {
        let mut spool = Spool::new().expect("a file");
        for (number, name) in (1..).zip(["a/3", "b/", "b/1", "c/1", "c/", "a/", "a/1", "b/2", "d/1", "a/2"]) {
            let (key, sort) = name.split_once('/').expect("two parts");
            let entry = Entry {
                number,
                key: key.into(),
                sort: sort.into(),
                record: name.into(),
                piece: None,
                to_convert: None,
            };
            spool.push(&entry).expect("written");
        }
        let mut replay = spool.replay().expect("written");
        let mut numbers = Vec::new();
        while let Some(entry) = replay.next().expect("read") {
            assert_eq!(entry.record, format!("{}/{}", entry.key, entry.sort));
            numbers.push(entry.number);
        }
        assert_eq!(numbers, [2, 3, 8, 5, 4, 6, 7, 1, 10, 9]);
    }
}
