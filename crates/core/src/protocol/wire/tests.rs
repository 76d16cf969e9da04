//! Tests of the wire format: round trips, hostile bytes and golden bytes.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use prost::Message as _;

use crate::base::cursor::crc32c;
use crate::base::id::{BucketId, Epoch, NodeId, OpId};
use crate::base::limits::FRAME_BYTES_MAX;
use crate::base::time::{Hlc, Wall};
use crate::cluster::ring::RingEpoch;
use crate::gossip::member::{Incarnation, Load, MemberState, Usage, Witnesses};
use crate::gossip::message::GossipMessage;
use crate::model::causality::{LwwRecord, Payload, Record, Value};
use crate::model::command::{Command, Get, Options, Target};
use crate::model::key::RecordKey;
use crate::model::outcome::Outcome;
use crate::model::storage::{Range, Space};
use crate::protocol::message::{BootReply, Envelope, Forward, ForwardReply, Message, Pull, WriteRecords};
use crate::protocol::wire::arbitrary::envelope;
use crate::protocol::wire::{
    EncodeError, Frame, FrameDecoder, HEADER_BYTES, VERSION, WireError, decode, encode, encode_frame, v1,
};

pub(super) fn framed(envelope: &Envelope) -> BytesMut {
    let mut out = BytesMut::new();
    encode_frame(envelope, &mut out).expect("small");
    out
}

/// A frame whose checksum fits whatever is in it.
fn sealed(rest: &[u8]) -> BytesMut {
    let mut out = BytesMut::new();
    out.extend_from_slice(&(rest.len() as u32).to_le_bytes());
    out.extend_from_slice(&crc32c(rest).to_le_bytes());
    out.extend_from_slice(rest);
    out
}

pub(super) fn pulse() -> Envelope {
    Envelope {
        epoch: RingEpoch {
            number: 1,
            hash: 0x0102_0304_0506_0708,
        },
        hlc: Hlc(0x1112_1314_1516_1718),
        wall: Wall(300),
        session: 0x2122_2324_2526_2728,
        message: Message::Pulse,
    }
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn frames_have_these_bytes_for_ever() {
    assert_eq!(
        hex(&framed(&pulse())),
        "2400000028cc429d02080111080706050403020119181716151413121120ac02292827262524232221aa0100"
    );
    let write = WriteRecords {
        op: Some(OpId(9)),
        attempt: 1,
        epoch: Epoch(3),
        sessions: [(NodeId(7), 8)].into_iter().collect(),
        fallback_for: None,
        space: Space::NotNeeded,
        records: vec![(
            RecordKey::new(BucketId(1), 5, b"k", b""),
            Arc::new(Record::Lww(LwwRecord::default())),
        )],
    };
    assert_eq!(
        hex(&framed(&Envelope {
            message: Message::Write(write),
            ..pulse()
        })),
        "760000009a8cd1ad02080111080706050403020119181716151413121120ac0229282726252423222162530909000000000000001001\
         1a0c07000000080000000000000022340f0000000000000100000000000000056b00011d000000010100000000000000000000000000\
         0000000000000000000093b6ca8930013803"
    );
}

/// The node in question would have to take a higher boot number, and there is none.
#[test]
fn a_number_that_nobody_counts_to_is_no_number_of_a_boot() {
    let reply = |highest_before| {
        let reply = BootReply {
            nonce: 1,
            highest_before,
            regressed: false,
            collected: None,
        };
        let mut bytes = BytesMut::new();
        let message = Message::BootReply(reply);
        encode(&Envelope { message, ..pulse() }, &mut bytes).expect("may be sent");
        decode(bytes.freeze())
    };
    assert!(reply(1 << 62).is_ok());
    assert_eq!(reply(u64::MAX), Err(WireError::Malformed));
}

/// A full disk must not take a write that is not marked as allowed there.
#[test]
fn a_write_that_says_nothing_of_space_needs_it() {
    let mut packet = super::message::pack(&pulse()).expect("may be sent");
    packet.body = Some(v1::Body::Write(v1::Write::default()));
    let mut bytes = BytesMut::new();
    packet.encode(&mut bytes).expect("room");
    let Ok(Message::Write(write)) = decode(bytes.freeze()).map(|envelope| envelope.message) else {
        panic!("a write")
    };
    assert_eq!(write.space, Space::Needed);
}

#[test]
fn gossip_has_these_bytes_for_ever() {
    let own = MemberState {
        node: NodeId(7),
        incarnation: Incarnation { boot: 3, refutation: 1 },
        heartbeat: 300,
        load: Load {
            operations: 5,
            full: false,
            slow: true,
            usage: Some(Usage {
                busy_percent: 70,
                disk_percent: 9,
                data_bytes: 1 << 20,
                free_bytes: 3,
                copied_bytes_per_second: 4,
                transfers_seconds_left: None,
                is_ready: true,
            }),
        },
        death: None,
    };
    let dead = MemberState {
        node: NodeId(8),
        death: Some(Witnesses {
            first: NodeId(7),
            second: NodeId(9),
        }),
        ..own
    };
    let digest = GossipMessage::Digest {
        own,
        members: vec![(NodeId(8), dead.version())],
    };
    let delta = GossipMessage::Delta {
        states: vec![own, dead],
        wanted: vec![NodeId(10)],
    };
    let report = GossipMessage::ProbeReport {
        node: NodeId(8),
        nonce: 0x3132_3334_3536_3738,
        is_reached: true,
    };
    for (message, bytes) in [
        (
            digest,
            "44000000abf4d7c702080111080706050403020119181716151413121120ac02292827262524232221b201200801121207000000\
             0302ac02050646090180804003041a08080000000303ac02",
        ),
        (
            delta,
            "5a00000088b2703502080111080706050403020119181716151413121120ac02292827262524232221b201360802122c07000000\
             0302ac0205064609018080400304080000000303ac0205064609018080400304070000000900000022040a000000",
        ),
        (
            report,
            "36000000d3c5bfec02080111080706050403020119181716151413121120ac02292827262524232221b201120806293837363534\
             33323135080000003801",
        ),
    ] {
        let envelope = Envelope {
            message: Message::Gossip(message),
            ..pulse()
        };
        assert_eq!(hex(&framed(&envelope)), bytes);
    }
}

#[test]
fn a_frame_longer_than_allowed_is_refused_before_it_is_read() {
    let mut claims = BytesMut::from(&[0xff_u8; HEADER_BYTES][..]);
    assert_eq!(
        FrameDecoder::new().next_frame(&mut claims),
        Err(WireError::TooLarge(u32::MAX as usize))
    );
    let envelope = Envelope {
        message: Message::Pull(Pull {
            bytes_per_second: 0,
            held: Vec::new(),
            epoch: Epoch(0),
            op: OpId(1),
            range: Range {
                bucket: BucketId(1),
                start: Bytes::from(vec![0; 5_000]),
                end: None,
            },
        }),
        ..pulse()
    };
    let mut before_hello = framed(&envelope);
    assert!(matches!(
        FrameDecoder::before_hello().next_frame(&mut before_hello),
        Err(WireError::TooLarge(_))
    ));
    let too_long = Range {
        bucket: BucketId(1),
        start: Bytes::from(vec![0; FRAME_BYTES_MAX]),
        end: None,
    };
    let envelope = Envelope {
        message: Message::Pull(Pull {
            bytes_per_second: 0,
            held: Vec::new(),
            epoch: Epoch(0),
            op: OpId(1),
            range: too_long,
        }),
        ..pulse()
    };
    let mut out = BytesMut::new();
    assert_eq!(encode_frame(&envelope, &mut out), Err(EncodeError::TooLarge));
    assert!(out.is_empty());
}

#[test]
fn a_frame_is_refused_by_cause() {
    let good = framed(&pulse());
    let mut newer = sealed(&[&[VERSION + 1], &good[HEADER_BYTES + 1..]].concat());
    assert_eq!(
        FrameDecoder::new().next_frame(&mut newer),
        Err(WireError::BadVersion(VERSION + 1))
    );
    let mut flipped = good.clone();
    let last = flipped.len() - 1;
    flipped[last] ^= 1;
    assert_eq!(
        FrameDecoder::new().next_frame(&mut flipped),
        Err(WireError::BadChecksum)
    );
    assert_eq!(
        FrameDecoder::new().next_frame(&mut sealed(&[])),
        Err(WireError::Malformed)
    );
    assert_eq!(
        FrameDecoder::new().next_frame(&mut sealed(&[VERSION, 0xff])),
        Err(WireError::Malformed)
    );
}

#[test]
fn a_message_of_an_unknown_kind_leaves_the_stream_in_step() {
    // Field 200, length-delimited, two bytes: a message that a later version may have.
    let mut buffer = sealed(&[VERSION, 0xc2, 0x0c, 0x02, 0x08, 0x01]);
    buffer.extend_from_slice(&framed(&pulse()));
    let decoder = FrameDecoder::new();
    assert_eq!(decoder.next_frame(&mut buffer), Err(WireError::UnknownMessage));
    assert_eq!(
        decoder.next_frame(&mut buffer),
        Ok(Some(Frame::Envelope(Box::new(pulse()))))
    );
    assert_eq!(decoder.next_frame(&mut buffer), Ok(None));
}

#[test]
fn commands_that_run_where_they_were_received_are_not_sent() {
    let target = Target {
        bucket: BucketId(1),
        key: "k".into(),
        sort: Bytes::new(),
    };
    let command = Command::Get(Get {
        target,
        options: Options::default(),
    });
    let forward = Forward {
        op: OpId(1),
        number: 3,
        epoch: Epoch(3),
        command,
        deadline_ms: 1,
        session: 2,
        retry: false,
        fallback: false,
    };
    let reply = ForwardReply {
        op: OpId(1),
        outcome: Outcome::Batch(Vec::new()),
    };
    for message in [Message::Forward(forward), Message::ForwardReply(reply)] {
        let mut out = BytesMut::new();
        assert_eq!(
            encode(&Envelope { message, ..pulse() }, &mut out),
            Err(EncodeError::NeverForwarded)
        );
        assert!(out.is_empty());
    }
}

#[test]
fn a_long_value_is_a_slice_of_the_buffer_and_a_short_one_does_not_keep_the_buffer() {
    assert!(is_slice_of_the_buffer(100_000));
    assert!(!is_slice_of_the_buffer(100));
}

fn is_slice_of_the_buffer(value_bytes: usize) -> bool {
    let value = Value::plain(Bytes::from(vec![7; value_bytes]));
    let record = LwwRecord {
        payload: Payload::Value(value),
        ..LwwRecord::default()
    };
    let key = RecordKey::new(BucketId(1), 5, b"k", b"");
    let records = vec![(key, Arc::new(Record::Lww(record)))];
    let message = Message::Write(WriteRecords {
        op: None,
        attempt: 0,
        epoch: Epoch::default(),
        sessions: [].into_iter().collect(),
        fallback_for: None,
        space: Space::Needed,
        records,
    });
    let mut buffer = framed(&Envelope { message, ..pulse() });
    let frame = buffer.as_ptr_range();
    let Ok(Some(Frame::Envelope(envelope))) = FrameDecoder::new().next_frame(&mut buffer) else {
        panic!("no frame")
    };
    let Message::Write(write) = &envelope.message else {
        panic!("another message")
    };
    let payload = &write.records[0].1.as_lww().expect("as sent").payload;
    let Payload::Value(value) = payload else {
        panic!("another payload")
    };
    frame.contains(&value.data.as_ptr())
}

proptest! {
    #[test]
    fn an_envelope_gives_itself_back(envelope in envelope()) {
        let mut out = BytesMut::new();
        encode(&envelope, &mut out).expect("may be sent");
        prop_assert_eq!(decode(out.freeze()), Ok(envelope));
    }

    /// However the stream is cut into reads, the same frames come out.
    #[test]
    fn frames_survive_any_cutting(envelopes in prop::collection::vec(envelope(), 1..4), cut in 1_usize..200) {
        let mut stream = Vec::new();
        for envelope in &envelopes {
            stream.extend_from_slice(&framed(envelope));
        }
        let mut buffer = BytesMut::new();
        let mut got = Vec::new();
        for piece in stream.chunks(cut) {
            buffer.extend_from_slice(piece);
            while let Some(frame) = FrameDecoder::new().next_frame(&mut buffer).expect("good frames") {
                let Frame::Envelope(envelope) = frame else { panic!("no handshake was sent") };
                got.push(*envelope);
            }
        }
        prop_assert_eq!(got, envelopes);
        prop_assert!(buffer.is_empty());
    }

    #[test]
    fn a_flipped_bit_is_never_another_message(envelope in envelope(), at: prop::sample::Index, bit in 0_u8..8) {
        let mut bytes = framed(&envelope);
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        let frame = FrameDecoder::new().next_frame(&mut bytes);
        prop_assert!(!matches!(frame, Ok(Some(_))), "a flipped bit was not noticed");
    }

    /// The checksum fits, the message does not: a peer with a bug, or somebody who is no peer.
    #[test]
    fn altered_messages_never_panic(envelope in envelope(), at: prop::sample::Index, to: u8, is_cut: bool) {
        let mut rest = framed(&envelope)[HEADER_BYTES..].to_vec();
        let at = at.index(rest.len());
        if is_cut {
            rest.truncate(at);
        } else {
            rest[at] = to;
        }
        let _ = FrameDecoder::new().next_frame(&mut sealed(&rest));
    }

    #[test]
    fn no_bytes_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = decode(Bytes::from(bytes.clone()));
        let _ = FrameDecoder::new().next_frame(&mut BytesMut::from(&bytes[..]));
        let _ = FrameDecoder::new().next_frame(&mut sealed(&[&[VERSION][..], &bytes].concat()));
    }

    #[test]
    fn fields_of_a_later_version_are_skipped(envelope in envelope(), field in 100_u32..1_000, word: u64) {
        let mut out = BytesMut::new();
        encode(&envelope, &mut out).expect("may be sent");
        prost::encoding::uint64::encode(field, &word, &mut out);
        prost::encoding::string::encode(field + 1, &"later".to_owned(), &mut out);
        prop_assert_eq!(decode(out.freeze()), Ok(envelope));
    }
}

#[test]
fn the_longest_expected_packet_length_is_exact() {
    let packet = super::message::pack(&pulse()).expect("may be sent");
    assert_eq!(
        framed(&pulse()).len(),
        HEADER_BYTES + 1 + v1::Packet::encoded_len(&packet)
    );
}
