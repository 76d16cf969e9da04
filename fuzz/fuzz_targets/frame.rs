//! A stream from a peer, plain or in chunks, and read in pieces: no bytes panic, and what is read twice is
//! equal. A handshake that was read can be written, and is read as the same again.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use torc_core::protocol::wire::chunks::LinkDecoder;
use torc_core::protocol::wire::{Frame, FrameDecoder, HEADER_BYTES, WireError, encode_hello_frame, encode_reply_frame};

fuzz_target!(|data: &[u8]| {
    let Some((&cut, stream)) = data.split_first() else {
        return;
    };
    let stream = with_checksums(stream);
    let whole = frames(&[&stream]);
    let cut = usize::from(cut).min(stream.len());
    let (head, tail) = stream.split_at(cut);
    assert_eq!(whole, frames(&[head, tail]));
});

fn frames(pieces: &[&[u8]]) -> Vec<String> {
    let mut decoder = LinkDecoder::default();
    let mut buffer = BytesMut::new();
    let mut read = Vec::new();
    for piece in pieces {
        buffer.extend_from_slice(piece);
        loop {
            match decoder.next_frame(&mut buffer) {
                Ok(Some(frame)) => {
                    read.push(format!("{frame:?}"));
                    repeat_handshake(frame);
                }
                Ok(None) => break,
                Err(WireError::UnknownMessage) => read.push("unknown".to_owned()),
                Err(error) => {
                    read.push(error.to_string());
                    return read;
                }
            }
        }
    }
    read
}

fn repeat_handshake(frame: Frame) {
    let mut bytes = BytesMut::new();
    let written = match &frame {
        Frame::Hello(hello) => encode_hello_frame(hello, &mut bytes),
        Frame::Reply(reply) => encode_reply_frame(reply, &mut bytes),
        Frame::Relay(relay) => torc_core::protocol::wire::encode_relay_frame(relay, &mut bytes),
        Frame::Envelope(_) => return,
    };
    assert_eq!(written, Ok(()));
    assert_eq!(FrameDecoder::new().next_frame(&mut bytes), Ok(Some(frame)));
}

/// The fuzzer can't guess checksums: they are recomputed, so that it gets at what is behind them.
fn with_checksums(stream: &[u8]) -> Vec<u8> {
    let mut repaired = stream.to_vec();
    let mut at = 0;
    while let Some(header) = repaired.get(at..at + HEADER_BYTES) {
        let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
        let Some(body) = repaired.get(at + HEADER_BYTES..(at + HEADER_BYTES).saturating_add(length)) else {
            break;
        };
        let checksum = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, body) as u32;
        repaired[at + 4..at + 8].copy_from_slice(&checksum.to_le_bytes());
        at += HEADER_BYTES + length;
    }
    repaired
}
