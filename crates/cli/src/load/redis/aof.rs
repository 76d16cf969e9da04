//! Redis's append-only files, and the manifest that lists them in their folder since Redis 7.
//!
//! ```text
//! manifest:  file NAME seq NUMBER type b|i|h …     one line for the base, each increment and each file of the past
//! file:      an RDB snapshot, only in the base | commands in RESP, and lines that begin with #
//! ```

use std::io::{self, BufRead, ErrorKind, Read};

use bytes::Bytes;
use torc_redis::{number, wire};

use super::translation::{Effect, is, translate};

/// A manifest has a line for each file, and Redis keeps only a few.
pub(crate) const MANIFEST_BYTES_MAX: u64 = 1 << 20;
/// The most bytes and words of a command that is held in memory. A node takes no more.
const COMMAND_BYTES_MAX: u64 = 64 << 20;
const WORDS_MAX: u64 = 1 << 20;
/// A command's name and its key, which are all that is kept of one that is too large.
const NAMING_WORDS: usize = 2;

/// A command of a file or of a replication stream.
pub(crate) struct Logged {
    pub words: Vec<Bytes>,
    is_too_large: bool,
}

impl Logged {
    pub(crate) fn effect(self) -> Effect {
        match self.words.first() {
            _ if !self.is_too_large => translate(self.words),
            Some(name) if is(name, "publish") || is(name, "spublish") => Effect::Nothing,
            _ => Effect::TooLarge(self.words),
        }
    }
}

/// Why a command is [`Effect::TooLarge`].
pub(crate) fn too_large() -> String {
    format!("it has more than {COMMAND_BYTES_MAX} bytes or {WORDS_MAX} words")
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Manifest {
    base: Option<Listed>,
    increments: Vec<Listed>,
}

#[derive(Debug, PartialEq)]
struct Listed {
    name: String,
    sequence: u64,
}

impl Manifest {
    /// The error is a sentence about the manifest.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut manifest = Self::default();
        for (number, line) in (1..).zip(text.lines().flat_map(|line| line.split('\r')).map(str::trim)) {
            if !line.is_empty() && !line.starts_with('#') {
                manifest.add(line).map_err(|why| format!("line {number} {why}"))?;
            }
        }
        if manifest.names().next().is_none() {
            return Err("it lists no file".into());
        }
        Ok(manifest)
    }

    fn add(&mut self, line: &str) -> Result<(), &'static str> {
        const FORM: &str = "is not `file NAME seq NUMBER type LETTER`";
        let words = split(line).filter(|words| words.len().is_multiple_of(2)).ok_or(FORM)?;
        let value = |key: &str| {
            words
                .chunks(2)
                .find(|pair| pair[0] == key)
                .map(|pair| &pair[1])
                .ok_or(FORM)
        };
        let listed = Listed {
            name: value("file")?.clone(),
            sequence: value("seq")?.parse().map_err(|_| FORM)?,
        };
        if listed.name.contains('/') {
            return Err("names a file outside the folder");
        }
        let follows = |last: &Listed| last.sequence.checked_add(1) == Some(listed.sequence);
        match value("type")?.as_str() {
            "b" if self.base.is_none() => self.base = Some(listed),
            "b" => return Err("names a second base"),
            "i" if self.increments.last().is_none_or(follows) => self.increments.push(listed),
            "i" => return Err("names an increment that does not follow the one before it"),
            "h" => {}
            _ => return Err(FORM),
        }
        Ok(())
    }

    /// The files, in the order in which they are loaded.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.base.iter().chain(&self.increments).map(|file| file.name.as_str())
    }

    /// True if a file of this name is newer than those that are listed, which then lack some writes.
    pub(crate) fn is_older_than(&self, name: &str) -> bool {
        let newest = |listed: Option<&Listed>| listed.map_or(0, |listed| listed.sequence);
        match part(name) {
            Some(Part::Base(sequence)) => sequence > newest(self.base.as_ref()),
            Some(Part::Increment(sequence)) => sequence > newest(self.increments.last()),
            None => false,
        }
    }
}

/// A file of a folder, with its sequence number.
pub(crate) enum Part {
    Base(u64),
    Increment(u64),
}

/// What a name such as `appendonly.aof.3.incr.aof` says of its file.
pub(crate) fn part(name: &str) -> Option<Part> {
    let mut endings = name.rsplit('.');
    match (endings.next()?, endings.next()?, endings.next()?.parse().ok()?) {
        ("rdb" | "aof", "base", sequence) => Some(Part::Base(sequence)),
        ("aof", "incr", sequence) => Some(Part::Increment(sequence)),
        _ => None,
    }
}

/// The words of a line. One with spaces or other than ASCII stands in double quotes, with `\xHH`, `\"` and `\\`.
fn split(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut rest = line.as_bytes();
    while let Some(&first) = rest.split_off_first() {
        let mut word = Vec::new();
        if first == b'"' {
            loop {
                match *rest.split_off_first()? {
                    b'"' => break,
                    b'\\' => word.push(match *rest.split_off_first()? {
                        b'x' => u8::from_str_radix(str::from_utf8(rest.split_off(..2)?).ok()?, 16).ok()?,
                        byte => byte,
                    }),
                    byte => word.push(byte),
                }
            }
        } else if first.is_ascii_whitespace() {
            continue;
        } else {
            let length = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
            word.push(first);
            word.extend_from_slice(rest.split_off(..length)?);
        }
        words.push(String::from_utf8(word).ok()?);
    }
    Some(words)
}

/// The next command of a file, or `None` at its end.
pub(crate) fn next_command(source: &mut impl BufRead) -> io::Result<Option<Logged>> {
    loop {
        match source.fill_buf()?.first() {
            None => return Ok(None),
            Some(b'#') => drop(wire::read_line(source)?),
            Some(b'*') => return read_command(source).map(Some),
            Some(_) => return Err(no_command()),
        }
    }
}

/// Reads one command to its end, even if it is too large to be held.
pub(crate) fn read_command(source: &mut impl BufRead) -> io::Result<Logged> {
    let count = read_length(source, b"*")?;
    if count == 0 {
        return Err(no_command());
    }
    let mut words = Vec::new();
    let mut bytes = 0_u64;
    for _ in 0..count {
        let length = read_length(source, b"$")?;
        bytes = bytes.saturating_add(length);
        if bytes <= COMMAND_BYTES_MAX && (count <= WORDS_MAX || words.len() < NAMING_WORDS) {
            let mut word = vec![0; length as usize];
            source.read_exact(&mut word)?;
            words.push(Bytes::from(word));
        } else {
            words.truncate(NAMING_WORDS);
            io::copy(&mut source.by_ref().take(length), &mut io::sink())?;
        }
        let mut end = [0; 2];
        source.read_exact(&mut end)?;
        if end != *b"\r\n" {
            return Err(no_command());
        }
    }
    let is_too_large = (words.len() as u64) < count;
    Ok(Logged { words, is_too_large })
}

/// Reads a line such as `*3` or `$5`.
fn read_length(source: &mut impl BufRead, mark: &[u8]) -> io::Result<u64> {
    let line = wire::read_line(source)?;
    let length = line.strip_prefix(mark).and_then(number::integer);
    length.and_then(|length| length.try_into().ok()).ok_or_else(no_command)
}

fn no_command() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "something that is no command follows")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_lists_the_base_first_and_nothing_outside_its_folder() {
        let text = "# saved\r\nfile a.1.incr.aof seq 1 type h\nfile a.2.incr.aof seq 2 type i startoffset 9\n\
                    file \"\\xc3\\xa4 b.2.base.rdb\" seq 2 type b\n";
        let manifest = Manifest::parse(text).unwrap();
        assert_eq!(Vec::from_iter(manifest.names()), ["ä b.2.base.rdb", "a.2.incr.aof"]);
        assert_eq!(Manifest::parse(&text.replace('\n', "\r")).unwrap(), manifest);
        assert!(manifest.is_older_than("a.3.incr.aof") && !manifest.is_older_than("a.1.base.rdb"));
        for (text, why) in [
            ("", "no file"),
            ("file ../a seq 1 type b", "outside"),
            ("file a seq 1 type", "line 1 is not"),
            ("file a seq 1 type i\nfile b seq 3 type i", "line 2 names an increment"),
        ] {
            assert!(Manifest::parse(text).unwrap_err().contains(why), "{text}");
        }
    }
}
