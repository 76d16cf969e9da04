//! Framing of the stream between nodes, little-endian. The length counts what follows the checksum:
//!
//! ```text
//! | length u32 | CRC32C u32 of the rest | version u8 | prost body |
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message as _;

use crate::base::cursor::crc32c;
use crate::base::limits::{FRAME_BYTES_MAX, GROUP_FRAME_BYTES_MAX};
use crate::base::packed;
use crate::cluster::handshake::{Hello, Reply};
use crate::protocol::message::Envelope;
use crate::protocol::relay::Relay;
use crate::protocol::wire::{EncodeError, WireError, handshake, message, v1};

/// The version of frames and messages. Version 1, in which record keys begin with their partition, is incompatible.
pub const VERSION: u8 = 2;
const RELAY_VERSION: u8 = 1;
/// Length and checksum.
pub const HEADER_BYTES: usize = 8;
/// Longest frame that a peer may send before it has said who it is.
pub(crate) const HELLO_BYTES_MAX: usize = 4 << 10;

/// Shorter frames are copied out of the connection's buffer. A slice of one would keep the whole buffer for as long as
/// its write waits.
const COPIED_BYTES_MAX: usize = 16 << 10;
/// A longer frame gets all its room at once, and some for the read that ends it. It is then not copied as it arrives.
const LARGE_BYTES: usize = 1 << 20;

/// What a frame holds.
#[derive(Clone, PartialEq, Debug)]
pub enum Frame {
    /// The caller's first frame.
    Hello(Box<Hello>),
    /// The first frame of the node that was called.
    Reply(Box<Reply>),
    /// A message.
    Envelope(Box<Envelope>),
    /// A request that a node relays for a client, or its response.
    Relay(Box<Relay>),
}

/// Appends a frame with `envelope`.
///
/// # Errors
/// [`EncodeError`]; nothing was appended.
pub fn encode_frame(envelope: &Envelope, out: &mut BytesMut) -> Result<(), EncodeError> {
    push_frame(&message::pack(envelope)?, out)
}

/// Appends a frame with a handshake.
///
/// # Errors
/// `TooLarge` if its names are absurdly long; nothing was appended.
pub fn encode_hello_frame(hello: &Hello, out: &mut BytesMut) -> Result<(), EncodeError> {
    push_bare(v1::Body::Hello(Box::new(handshake::pack_hello(hello))), out)
}

/// Appends a frame with the reply to a handshake.
///
/// # Errors
/// `TooLarge` if its snapshot is too large; nothing was appended.
pub fn encode_reply_frame(reply: &Reply, out: &mut BytesMut) -> Result<(), EncodeError> {
    push_bare(v1::Body::HelloReply(Box::new(handshake::pack_reply(reply))), out)
}

/// Appends a frame with a relayed request or its response.
///
/// # Errors
/// `TooLarge`; nothing was appended.
pub fn encode_relay_frame(relay: &Relay, out: &mut BytesMut) -> Result<(), EncodeError> {
    push_bare(v1::Body::Relay(packed::to_bytes(RELAY_VERSION, relay)), out)
}

pub(super) fn unpack_relay(bytes: &[u8]) -> Result<Frame, WireError> {
    let relay = packed::from_bytes(RELAY_VERSION, bytes).ok_or(WireError::UnknownMessage)?;
    Ok(Frame::Relay(Box::new(relay)))
}

fn push_bare(body: v1::Body, out: &mut BytesMut) -> Result<(), EncodeError> {
    let packet = v1::Packet {
        body: Some(body),
        ..v1::Packet::default()
    };
    push_frame(&packet, out)
}

fn push_frame(packet: &v1::Packet, out: &mut BytesMut) -> Result<(), EncodeError> {
    let length = 1 + packet.encoded_len();
    if HEADER_BYTES + length > bytes_max_of(packet) {
        return Err(EncodeError::TooLarge);
    }
    out.reserve(HEADER_BYTES + length);
    let start = out.len();
    out.put_u32_le(length as u32);
    out.put_u32_le(0);
    out.put_u8(VERSION);
    packet.encode(out).expect("a BytesMut grows");
    let checksum = crc32c(&out[start + HEADER_BYTES..]);
    out[start + 4..start + HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    Ok(())
}

fn bytes_max_of(packet: &v1::Packet) -> usize {
    match packet.body {
        Some(v1::Body::Consistent(_)) => GROUP_FRAME_BYTES_MAX,
        Some(_) | None => FRAME_BYTES_MAX,
    }
}

/// Takes frames off the front of a buffer that a connection reads into.
#[derive(Clone, Debug)]
pub struct FrameDecoder {
    bytes_max: usize,
}

impl Default for FrameDecoder {
    fn default() -> Self {
        Self {
            bytes_max: GROUP_FRAME_BYTES_MAX,
        }
    }
}

impl FrameDecoder {
    /// Accepts frames up to `FRAME_BYTES_MAX`, and those of consistent buckets up to `GROUP_FRAME_BYTES_MAX`.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// For a connection whose peer has not said who it is: frames up to `HELLO_BYTES_MAX`.
    #[must_use]
    pub fn before_hello() -> Self {
        Self {
            bytes_max: HELLO_BYTES_MAX,
        }
    }

    /// The next whole frame, whose bytes leave `buffer`; `None` if more must be read first. Values in the frame are
    /// slices of the bytes that were taken.
    ///
    /// # Errors
    /// [`WireError`]: each says whether the stream may be read further.
    pub fn next_frame(&self, buffer: &mut BytesMut) -> Result<Option<Frame>, WireError> {
        let Some(header) = buffer.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let [l0, l1, l2, l3, c0, c1, c2, c3] = *header;
        let length = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
        if length > self.bytes_max - HEADER_BYTES {
            return Err(WireError::TooLarge(length));
        }
        if length == 0 {
            return Err(WireError::Malformed);
        }
        if buffer.len() < HEADER_BYTES + length {
            if length > LARGE_BYTES && buffer.capacity() < HEADER_BYTES + length {
                buffer.reserve(length + LARGE_BYTES / 4 - buffer.len());
            }
            return Ok(None);
        }
        buffer.advance(HEADER_BYTES);
        let mut frame = if length <= COPIED_BYTES_MAX {
            let copy = Bytes::copy_from_slice(&buffer[..length]);
            buffer.advance(length);
            copy
        } else {
            buffer.split_to(length).freeze()
        };
        if crc32c(&frame) != u32::from_le_bytes([c0, c1, c2, c3]) {
            return Err(WireError::BadChecksum);
        }
        let version = frame.get_u8();
        if version != VERSION {
            return Err(WireError::BadVersion(version));
        }
        let packet = v1::Packet::decode(frame)?;
        if HEADER_BYTES + length > bytes_max_of(&packet) {
            return Err(WireError::TooLarge(length));
        }
        message::unpack(packet).map(Some)
    }
}
