//! Framing of the stream between nodes, little-endian. The length counts what follows the checksum:
//!
//! ```text
//! | length u32 | CRC32C u32 of the rest | version u8 | prost body |
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message as _;

use crate::base::cursor::{SHARED_BYTES_MIN, crc32c, push_varint};
use crate::base::limits::{FRAME_BYTES_MAX, GROUP_FRAME_BYTES_MAX};
use crate::base::packed::{self, Packed};
use crate::cluster::handshake::{Hello, Reply};
use crate::protocol::consistent::ConsistentMessage;
use crate::protocol::message::{Envelope, Message};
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
    let Message::Consistent(consistent) = &envelope.message else {
        return push_frame(&message::pack(envelope)?, out);
    };
    // Its entries and replies may have many megabytes, so it is packed in its place. The buffer is not copied.
    let mut bytes = Vec::from(std::mem::take(out));
    let pushed = push_consistent(&message::pack_header(envelope), consistent, &mut bytes);
    *out = Bytes::from(bytes).into();
    pushed
}

fn push_consistent(header: &v1::Packet, message: &ConsistentMessage, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let start = out.len();
    out.reserve(256 + message.bytes_expected());
    push_front(header, out);
    push_varint(out, v1::CONSISTENT_KEY);
    let length_at = out.len();
    out.extend_from_slice(&[0; 4]);
    out.push(message::CONSISTENT_VERSION);
    message.pack(out);
    if out.len() - start > GROUP_FRAME_BYTES_MAX {
        out.truncate(start);
        return Err(EncodeError::TooLarge);
    }
    // Protocol Buffers allow a varint to have more bytes than it needs.
    let length = out.len() - length_at - 4;
    let varint = [length | 0x80, length >> 7 | 0x80, length >> 14 | 0x80, length >> 21].map(|bits| bits as u8);
    out[length_at..][..4].copy_from_slice(&varint);
    seal(&mut out[start..]);
    Ok(())
}

const _: () = assert!(GROUP_FRAME_BYTES_MAX < 1 << 28, "a length fits a varint of four bytes");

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
    let bytes = HEADER_BYTES + 1 + packet.encoded_len();
    if bytes > bytes_max_of(packet) {
        return Err(EncodeError::TooLarge);
    }
    out.reserve(bytes);
    let start = out.len();
    push_front(packet, out);
    seal(&mut out[start..]);
    Ok(())
}

/// Appends room for the header, the version, and the packet.
fn push_front(packet: &v1::Packet, out: &mut impl BufMut) {
    out.put_bytes(0, HEADER_BYTES);
    out.put_u8(VERSION);
    packet.encode(out).expect("the buffer grows");
}

/// Fills in the header.
fn seal(frame: &mut [u8]) {
    let (mut header, rest) = frame.split_at_mut(HEADER_BYTES);
    header.put_u32_le(rest.len() as u32);
    header.put_u32_le(crc32c(rest));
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
            // A long frame gets all its room at once, and some for the read that ends it. It is then not copied.
            if length > SHARED_BYTES_MIN && buffer.capacity() < HEADER_BYTES + length {
                buffer.reserve(length + SHARED_BYTES_MIN / 4 - buffer.len());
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
