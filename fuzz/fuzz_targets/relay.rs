//! The body of a relay frame: it is understood or skipped, and never ends the link. What is understood can be written,
//! and is read as the same again.
#![no_main]

use bytes::{BufMut, BytesMut};
use libfuzzer_sys::fuzz_target;
use torc_core::protocol::wire::{Frame, FrameDecoder, VERSION, WireError, encode_relay_frame};

/// Field 29 of a packet, which has a length.
const RELAY_FIELD: [u8; 2] = [0xea, 0x01];
/// The longest body whose length takes two bytes.
const BYTES_MAX: usize = (1 << 14) - 1;

fuzz_target!(|data: &[u8]| {
    let data = &data[..data.len().min(BYTES_MAX)];
    let length = [data.len() as u8 | 0x80, (data.len() >> 7) as u8];
    let body = [&[VERSION][..], &RELAY_FIELD, &length, data].concat();
    let mut bytes = BytesMut::new();
    bytes.put_u32_le(body.len() as u32);
    bytes.put_u32_le(crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, &body) as u32);
    bytes.put_slice(&body);
    match FrameDecoder::new().next_frame(&mut bytes) {
        Ok(Some(Frame::Relay(relay))) => {
            assert_eq!(encode_relay_frame(&relay, &mut bytes), Ok(()));
            assert_eq!(
                FrameDecoder::new().next_frame(&mut bytes),
                Ok(Some(Frame::Relay(relay)))
            );
        }
        other => assert_eq!(other, Err(WireError::UnknownMessage)),
    }
    assert!(bytes.is_empty());
});
