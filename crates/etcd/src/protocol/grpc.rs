//! gRPC's framing within the body of an HTTP/2 stream.
//!
//! ```text
//! | is compressed u8 | length u32 BE | message | …
//! ```

use bytes::{Buf, Bytes, BytesMut};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::limits::REQUEST_BYTES_MAX;
use crate::protocol::error::{Code, Error, Result};

pub const PREFIX_BYTES: usize = 5;

/// Finds the messages in a body that arrives in arbitrary pieces.
#[derive(Debug, Default)]
pub struct Frames(BytesMut);

impl Frames {
    pub fn push(&mut self, piece: &[u8]) {
        self.0.extend_from_slice(piece);
    }

    /// The bytes that belong to no whole message yet.
    pub fn held_bytes(&self) -> usize {
        self.0.len()
    }

    /// Takes the next message, if all of it has arrived. One that is too long is refused by its prefix.
    pub fn pop(&mut self) -> Result<Option<Bytes>> {
        let Some([flag, length @ ..]) = self.0.first_chunk::<PREFIX_BYTES>().copied() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(length) as usize;
        if flag != 0 {
            let text = "compressed requests are not served; turn compression off in the client";
            return Err(Error::new(Code::Unimplemented, text));
        } else if length > REQUEST_BYTES_MAX {
            return Err(Error::TOO_LARGE);
        } else if self.0.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        self.0.advance(PREFIX_BYTES);
        let message = self.0.split_to(length).freeze();
        if self.0.is_empty() {
            // An idle stream must not keep the memory of its last message.
            self.0 = BytesMut::new();
        }
        Ok(Some(message))
    }
}

/// What precedes a message of this length.
pub fn prefix(length: usize) -> Result<[u8; PREFIX_BYTES]> {
    let too_long = |_| {
        Error::new(
            Code::ResourceExhausted,
            "a response may have 2 GiB; read the keys in pages",
        )
    };
    let [a, b, c, d] = i32::try_from(length).map_err(too_long)?.to_be_bytes();
    Ok([0, a, b, c, d])
}

/// The value of the trailer `grpc-message`, in which all but printable ASCII is percent-encoded.
pub fn message_trailer(error: &Error) -> String {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    utf8_percent_encode(&error.message, ESCAPED).to_string()
}
