//! The filter that mends a malformed `:authority`.

use bytes::BytesMut;
use loona_hpack::{Decoder, Encoder};
use torc_etcd::protocol::authority::AuthorityFilter;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    [
        &(payload.len() as u32).to_be_bytes()[1..],
        &[kind, flags, 0, 0, 0, 1],
        payload,
    ]
    .concat()
}

fn headers(authority: &str) -> [(&[u8], &[u8]); 2] {
    [(b":authority", authority.as_bytes()), (b"token", b"secret")]
}

/// Two requests. The first has padding, a priority and a continuation, and the second refers to its headers.
fn connection(authority: &str) -> Vec<u8> {
    let mut encoder = Encoder::new();
    let [first, second] = [(); 2].map(|()| encoder.encode(headers(authority)));
    let padded = [&[2, 0, 0, 0, 0, 9], &first[..4], &[0, 0]].concat();
    let frames = [
        frame(4, 0, &[]),
        frame(1, 0x28, &padded),
        frame(9, 4, &first[4..]),
        frame(0, 1, b"body"),
        frame(1, 5, &second),
    ];
    [PREFACE, &frames.concat()].concat()
}

fn filtered(input: &[u8], piece_bytes: usize) -> Option<Vec<u8>> {
    let mut filter = AuthorityFilter::new(|authority| !authority.contains(&b','));
    let mut out = BytesMut::new();
    let pushed = input
        .chunks(piece_bytes)
        .try_for_each(|piece| filter.push(piece, &mut out));
    pushed.ok().map(|()| out.into())
}

#[test]
fn other_connections_pass_as_they_are() {
    let too_long = [PREFACE, &frame(1, 4, &[0x82; 5_000])].concat();
    for input in [connection("host:1"), b"PUT / HTTP/1.1\r\n\r\n".into(), too_long] {
        for piece_bytes in [1, 10, 1_000] {
            assert_eq!(filtered(&input, piece_bytes).unwrap(), input);
        }
    }
}

#[test]
fn each_request_of_a_connection_with_a_malformed_authority_is_mended() {
    let block = b"\0\x0a:authority\x11malformed.invalid\0\x05token\x06secret";
    let decoded = Decoder::new().decode(block).unwrap();
    assert_eq!(
        decoded,
        headers("malformed.invalid").map(|(name, value)| (name.into(), value.into()))
    );
    let frames = [
        frame(4, 0, &[]),
        frame(1, 4, block),
        frame(0, 1, b"body"),
        frame(1, 5, block),
    ];
    let input = connection("a:1,b:1");
    for piece_bytes in [1, 10, 1_000] {
        assert_eq!(
            filtered(&input, piece_bytes).unwrap(),
            [PREFACE, &frames.concat()].concat()
        );
    }
    for block in [&[0x82; 5_000][..], &[0xbe; 2_000], &[0xff]] {
        assert_eq!(filtered(&[&input[..], &frame(1, 4, block)].concat(), 100), None);
    }
}
