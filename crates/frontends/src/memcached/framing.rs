//! memcached's framing: where a command and its data end. The bucket's leader parses the rest
//! (`torc_redis::memcached`).

use bytes::{Buf, Bytes, BytesMut};
use torc_redis::memcached::{number, words_of};

/// The longest command line. A `get` of 10,000 keys of usual length fits.
const LINE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Incomplete,
    /// A command line without its line ending, and its data block.
    Command(Bytes, Bytes),
    /// A command whose data block has this many bytes, which is too many. The data is skipped.
    TooLarge(usize),
    /// A protocol error that ends the connection: the start of the next command is unknown, and a value might run as
    /// one.
    Broken(String),
}

#[derive(Debug, Default)]
pub(crate) struct Framer {
    /// The input has no line ending before this offset.
    searched: usize,
    /// How many more bytes of a refused command must be skipped.
    skipped: usize,
}

impl Framer {
    /// Takes the next command from the input.
    pub(crate) fn next(&mut self, input: &mut BytesMut, data_bytes_max: usize) -> Frame {
        let skipped = self.skipped.min(input.len());
        input.advance(skipped);
        self.skipped -= skipped;
        // Every request of memcached's binary protocol begins with this byte.
        if input.first() == Some(&0x80) {
            return Frame::Broken(
                "CLIENT_ERROR Torc has memcached's text and meta protocols, not the binary one".into(),
            );
        }
        let window = &input[self.searched..input.len().min(LINE_BYTES_MAX)];
        let end = window.iter().position(|byte| *byte == b'\n');
        self.searched += end.unwrap_or(window.len());
        if self.searched == LINE_BYTES_MAX {
            return Frame::Broken(format!(
                "CLIENT_ERROR a line may have {LINE_BYTES_MAX} bytes; ask for fewer keys at once"
            ));
        } else if end.is_none() {
            return Frame::Incomplete;
        }
        let (line, start) = (&input[..self.searched], self.searched + 1);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0") {
            // A web page may have sent this request through a browser, and its body must not run as commands.
            return Frame::Broken("CLIENT_ERROR this is HTTP, and this port speaks memcached's protocol".into());
        }
        let (line_bytes, data_bytes) = match data_bytes_of(line) {
            Ok(data_bytes) => (line.len(), data_bytes),
            Err(broken) => return broken,
        };
        let end = start + data_bytes.map_or(0, |bytes| bytes + 2);
        if let Some(bytes) = data_bytes.filter(|bytes| *bytes > data_bytes_max) {
            (self.searched, self.skipped) = (0, end);
            return Frame::TooLarge(bytes);
        } else if input.len() < end {
            return Frame::Incomplete;
        }
        self.searched = 0;
        let frame = input.split_to(end).freeze();
        if data_bytes.is_some() && !frame.ends_with(b"\r\n") {
            return Frame::Broken("CLIENT_ERROR bad data chunk".into());
        }
        Frame::Command(
            frame.slice(..line_bytes),
            frame.slice(start..start + data_bytes.unwrap_or(0)),
        )
    }
}

/// The length of the data that follows a line, if it is a storage command.
fn data_bytes_of(line: &[u8]) -> Result<Option<usize>, Frame> {
    let words = words_of(line);
    // Which word is the length, and from which word on only `noreply` may follow.
    let (length_index, options) = match words.clone().next() {
        Some(b"set" | b"add" | b"replace" | b"append" | b"prepend") => (4, 5),
        Some(b"cas") => (4, 6),
        Some(b"ms") => (2, usize::MAX),
        _ => return Ok(None),
    };
    // Refuse extra words: if the key contains a space, the wrong word would be taken for the length.
    let is_valid = words.clone().skip(options).all(|word| word == b"noreply");
    let bytes = words
        .clone()
        .nth(length_index)
        .and_then(number::<u32>)
        .filter(|_| is_valid);
    bytes
        .map(|bytes| Some(bytes as usize))
        .ok_or_else(|| Frame::Broken("CLIENT_ERROR bad command line format".into()))
}
