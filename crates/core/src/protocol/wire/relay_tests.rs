//! Tests of relay frames: their bytes, and what becomes of those that a node does not understand.

use bytes::{Bytes, BytesMut};

use crate::access::{Grant, Rights};
use crate::base::cursor::crc32c;
use crate::base::limits::FRAME_BYTES_MAX;
use crate::protocol::relay::Relay;
use crate::protocol::wire::{EncodeError, Frame, FrameDecoder, HEADER_BYTES, WireError, encode_relay_frame};

fn request(rights: Rights) -> Relay {
    let id = 7;
    let path = "/a".into();
    Relay::Request { id, path, rights }
}

fn response(body: Bytes) -> Relay {
    Relay::Response {
        id: 7,
        status: 200,
        content_type: "a/b".into(),
        body,
    }
}

fn monitor() -> Rights {
    Rights::Granted([Grant::Monitor].into())
}

fn framed(relay: &Relay) -> BytesMut {
    let mut frame = BytesMut::new();
    encode_relay_frame(relay, &mut frame).expect("short");
    frame
}

#[test]
fn relay_frames_have_these_bytes_for_ever() {
    for (relay, bytes) in [
        (
            request(Rights::Unauthenticated),
            "0b000000d367265f02ea0107010107022f6101",
        ),
        (request(Rights::Open), "0b0000002794764c02ea0107010107022f6102"),
        (request(Rights::Anonymous), "0b00000024171dbe02ea0107010107022f6103"),
        (
            request(monitor()),
            "140000007781ab0502ea0110010107022f610401076d6f6e69746f72",
        ),
        (
            response("ok".into()),
            "10000000f848ac6002ea010c010207c80103612f62026f6b",
        ),
    ] {
        let mut frame = framed(&relay);
        assert_eq!(format!("{frame:x}"), bytes);
        let read = FrameDecoder::new().next_frame(&mut frame);
        assert_eq!(read, Ok(Some(Frame::Relay(Box::new(relay)))));
    }
}

#[test]
fn a_request_with_an_unknown_grant_is_skipped_and_the_next_frame_is_read() {
    let mut stream = framed(&request(monitor()));
    *stream.last_mut().expect("the grant's text") = b'x';
    let checksum = crc32c(&stream[HEADER_BYTES..]);
    stream[4..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    let next = response(Bytes::new());
    stream.extend_from_slice(&framed(&next));
    let decoder = FrameDecoder::new();
    assert_eq!(decoder.next_frame(&mut stream), Err(WireError::UnknownMessage));
    assert_eq!(decoder.next_frame(&mut stream), Ok(Some(Frame::Relay(Box::new(next)))));
}

#[test]
fn a_response_that_fits_no_frame_appends_nothing() {
    let relay = response(vec![0; FRAME_BYTES_MAX].into());
    let mut out = BytesMut::new();
    assert_eq!(encode_relay_frame(&relay, &mut out), Err(EncodeError::TooLarge));
    assert!(out.is_empty());
}
