//! The wire format between nodes: Protocol Buffers (prost) in checksummed frames. Unknown fields are skipped, so
//! versions can be mixed during a rolling upgrade. Records travel in their stored form, and every list is one field
//! with a layout of its own (`lists`), so a frame never takes much more memory than its bytes. Keys and values are
//! slices of the frame.

use bytes::{Bytes, BytesMut};
use prost::Message as _;

use crate::base::cursor::Malformed;
use crate::model::causality::codec::CodecError;
use crate::protocol::message::Envelope;

mod anti_entropy;
#[cfg(test)]
pub(crate) mod arbitrary;
mod bundle;
#[cfg(test)]
mod bundle_tests;
pub mod chunks;
mod cluster;
mod command;
mod forward;
mod frame;
mod gossip;
mod handshake;
mod lists;
mod message;
mod outcome;
mod raft;
mod read;
#[cfg(test)]
mod relay_tests;
#[cfg(test)]
mod tests;
mod tombstone_gc;
mod v1;

pub(crate) use frame::HELLO_BYTES_MAX;
pub use frame::{
    Frame, FrameDecoder, HEADER_BYTES, VERSION, encode_frame, encode_hello_frame, encode_relay_frame,
    encode_reply_frame,
};

/// Checks a counter, such as a boot number or a GC generation. No real counter reaches the limit. A corrupt value near
/// the maximum must be refused, because the counter could never rise above it.
fn counted(number: u64) -> Result<u64, WireError> {
    const COUNTED_MAX: u64 = 1 << 62;
    if number <= COUNTED_MAX {
        Ok(number)
    } else {
        Err(WireError::Malformed)
    }
}

/// Why an envelope can't be sent. Nothing was written.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EncodeError {
    /// Nodes forward puts and updates; every other command runs where it was received.
    #[error("this kind of command or outcome is never forwarded")]
    NeverForwarded,
    /// The frame would be longer than [`crate::base::limits::FRAME_BYTES_MAX`].
    #[error("the message is larger than a frame may be")]
    TooLarge,
}

/// Why bytes from a peer are no message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum WireError {
    /// The frame claims more bytes than are allowed. The stream is out of step: close it.
    #[error("a frame of {0} bytes is larger than allowed")]
    TooLarge(usize),
    /// The peer speaks a version that this node does not know. Close the connection.
    #[error("a frame has version {0}, which this node does not know")]
    BadVersion(u8),
    /// The bytes were changed on the way. The stream may be out of step: close it.
    #[error("a frame's checksum does not match")]
    BadChecksum,
    /// The checksum matches, but this is no message. Close the connection: the peer has a bug.
    #[error("a message is malformed")]
    Malformed,
    /// A kind of message that this version does not know, from a newer peer. The frame was skipped, the stream is in
    /// step.
    #[error("a message is of a kind that this node does not know")]
    UnknownMessage,
}

impl From<Malformed> for WireError {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

impl From<CodecError> for WireError {
    fn from(_: CodecError) -> Self {
        Self::Malformed
    }
}

impl From<prost::DecodeError> for WireError {
    fn from(_: prost::DecodeError) -> Self {
        Self::Malformed
    }
}

/// Appends the message of `envelope`, without a frame.
///
/// # Errors
/// [`EncodeError::NeverForwarded`].
pub fn encode(envelope: &Envelope, out: &mut BytesMut) -> Result<(), EncodeError> {
    let packet = message::pack(envelope)?;
    out.reserve(packet.encoded_len());
    packet.encode(out).expect("a BytesMut grows");
    Ok(())
}

/// Reads what [`encode`] wrote.
///
/// # Errors
/// `Malformed` or `UnknownMessage`.
pub fn decode(bytes: Bytes) -> Result<Envelope, WireError> {
    match message::unpack(v1::Packet::decode(bytes)?)? {
        Frame::Envelope(envelope) => Ok(*envelope),
        Frame::Hello(_) | Frame::Reply(_) | Frame::Relay(_) => Err(WireError::UnknownMessage),
    }
}
