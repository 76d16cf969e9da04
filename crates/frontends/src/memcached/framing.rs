//! memcached's framing: where a command and its data end. The bucket's leader parses the rest
//! (`torc_redis::memcached`).

use bytes::{Buf, Bytes, BytesMut};
use torc_redis::memcached::{number, words_of};

use crate::memcached::binary::header::{HEADER_BYTES, Header, Operation, REQUEST_MAGIC};
use crate::memcached::binary::requests;
use crate::memcached::binary::responses::Responder;
use crate::memcached::frame::Frame;

/// The longest command line. A `get` of 10,000 keys of usual length fits.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Splits one connection's input. Its first byte decides whether all of it is binary, as in memcached.
#[derive(Debug, Default)]
pub(crate) struct Framer {
    /// Set only for a client of the binary protocol.
    pub responder: Option<Responder>,
    /// Set by the connection once it has run a command.
    pub has_run: bool,
    is_text: bool,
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
        match input.first() {
            None => Frame::Incomplete,
            Some(&REQUEST_MAGIC) if self.is_text => {
                Frame::Broken("CLIENT_ERROR a connection that began with text takes no binary request".into())
            }
            Some(&REQUEST_MAGIC) => self.next_binary(input, data_bytes_max),
            Some(_) if self.responder.is_some() => {
                Frame::Broken("CLIENT_ERROR a binary request must begin with the byte 0x80".into())
            }
            Some(_) => self.next_line(input, data_bytes_max),
        }
    }

    /// How many bytes of the command that was just refused will be skipped.
    pub(crate) fn skipped_bytes(&self) -> usize {
        self.skipped
    }

    fn next_binary(&mut self, input: &mut BytesMut, data_bytes_max: usize) -> Frame {
        let responder = self.responder.get_or_insert_default();
        let Some(header) = Header::read(input) else {
            return Frame::Incomplete;
        };
        responder.begin(header.tag);
        let end = HEADER_BYTES + header.body_bytes;
        let value_start = HEADER_BYTES + header.extras_bytes + header.key_bytes;
        let is_too_large = end.saturating_sub(value_start) > data_bytes_max;
        match requests::check(&header) {
            Err(refused) => {
                self.skipped = end;
                refused
            }
            Ok(Operation::Authenticate) if is_too_large => {
                self.skipped = end;
                Frame::Refused("CLIENT_ERROR the credentials are too long".into())
            }
            Ok(operation) if is_too_large && input.len() >= value_start => {
                self.skipped = end;
                let front = Bytes::copy_from_slice(&input[HEADER_BYTES..value_start]);
                match requests::translate(operation, &header, front) {
                    Frame::Command(line, _) => Frame::TooLarge(line),
                    other => other,
                }
            }
            Ok(_) if input.len() < end => Frame::Incomplete,
            Ok(Operation::Authenticate) if responder.awaits_leader() => Frame::TooEarly,
            Ok(operation) => {
                let body = input.split_to(end).freeze().slice(HEADER_BYTES..);
                requests::translate(operation, &header, body)
            }
        }
    }

    fn next_line(&mut self, input: &mut BytesMut, data_bytes_max: usize) -> Frame {
        self.is_text = true;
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
        let line = &input[..self.searched];
        let start = self.searched + 1;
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
        if data_bytes > Some(data_bytes_max) {
            self.searched = 0;
            self.skipped = end;
            return Frame::TooLarge(Bytes::copy_from_slice(line));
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
    let bytes = if is_valid {
        words.clone().nth(length_index).and_then(number::<u32>)
    } else {
        None
    };
    bytes
        .map(|bytes| Some(bytes as usize))
        .ok_or_else(|| Frame::Broken("CLIENT_ERROR bad command line format".into()))
}
