//! Tests of the wire format of bundles: golden bytes and bounds.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::base::cursor::{Cursor, push_varint};
use crate::base::id::{BucketId, Epoch, NodeId, OpId};
use crate::base::limits::STEP_RECORDS_MAX;
use crate::model::causality::{LwwRecord, Record};
use crate::model::command::{Command, Options, Target, UpdateKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Update, UpdateReply};
use crate::model::outcome::{Answered, Outcome};
use crate::model::read::ReadWant;
use crate::model::storage::{Range, Space};
use crate::protocol::bundle::BUNDLE_ITEMS_MAX;
use crate::protocol::comparison::{COMPARED_READS_MAX, Compare, CompareReply};
use crate::protocol::message::{
    Envelope, Forward, ForwardReply, Message, Read, ReadAnswer, ReadReply, Refusal, Refused, WriteRecords, WriteReply,
    WriteResult,
};
use crate::protocol::wire::tests::{framed, hex, pulse};
use crate::protocol::wire::{decode, encode, forward};

const OP: OpId = OpId(9);

fn compare(count: usize, want: ReadWant) -> Message {
    Message::Compare(Compare {
        op: OP,
        wants_answers: true,
        reads: vec![(Epoch(3), want); count],
    })
}

fn compare_reply(answers: Vec<ReadAnswer>) -> Message {
    Message::CompareReply(CompareReply {
        op: OP,
        known: 4,
        digests: vec![6],
        answers,
    })
}

fn is_read(message: Message) -> bool {
    let mut out = BytesMut::new();
    encode(&Envelope { message, ..pulse() }, &mut out).expect("small");
    decode(out.freeze()).is_ok()
}

#[test]
fn the_items_of_bundles_have_these_bytes_for_ever() {
    let key = RecordKey::new(BucketId(1), 5, b"k", b"");
    let records = vec![(key.clone(), Arc::new(Record::Lww(LwwRecord::default())))];
    let read = |want| Read {
        op: OP,
        epoch: Epoch(3),
        attempt: 17,
        want,
    };
    let range = ReadWant::Range {
        range: Range {
            bucket: BucketId(1),
            start: Bytes::from("a"),
            end: Some(Bytes::from("b")),
        },
        records_max: 8,
        bytes_max: 100,
        above: crate::base::time::Hlc(4),
        summary: None,
    };
    let answer = ReadAnswer {
        records: records.clone(),
        ..ReadAnswer::default()
    };
    let write = WriteRecords {
        op: Some(OP),
        attempt: 1,
        epoch: Epoch(3),
        sessions: [(NodeId(7), 8)].into_iter().collect(),
        fallback_for: None,
        space: Space::NotNeeded,
        records,
    };
    let op = OP;
    let attempt = 1;
    let result = WriteResult::Done { winner: None };
    let refused = Refused {
        op: Some(OP),
        attempt,
        reason: Refusal::Busy,
    };
    let update = UpdateKey {
        target: Target {
            bucket: BucketId(1),
            key: "k".into(),
            sort: Bytes::new(),
        },
        update: Update::Incr {
            by: -1,
            expires_at: None,
        },
        options: Options::default(),
    };
    let forward = Forward {
        op,
        number: 2,
        epoch: Epoch(3),
        command: Command::Update(update),
        deadline_ms: 100,
        session: 8,
        retry: false,
        fallback: false,
    };
    let answered = Answered {
        answered: 2,
        n: 3,
        sloppy: false,
    };
    let outcome = Outcome::Updated(UpdateReply::Integer(-2), answered);
    let name = "0f0000000100000000000000056b0001";
    let record = format!("{name}1d0000000101000000000000000000000000000000000000000000000093b6ca89");
    for (item, expected) in [
        (
            Message::Read(read(ReadWant::records(vec![key]))),
            format!("0109000000000000001103800201{name}"),
        ),
        (
            Message::Read(read(range.clone())),
            "02090000000000000011036408040101610162".into(),
        ),
        (
            compare(1, range),
            "030900000000000000_0101_03026408040101610162".replace('_', ""),
        ),
        (
            compare_reply(vec![answer.clone()]),
            format!("040900000000000000040600000000000000000000000000000001_01{record}0000").replace('_', ""),
        ),
        (
            Message::Forward(forward),
            "08090000000000000002036408000000000000000000_01016b00_00000000_010c0100".replace('_', ""),
        ),
        (
            Message::ForwardReply(ForwardReply { op, outcome }),
            "090900000000000000_010203_020300".replace('_', ""),
        ),
        (
            Message::ReadReply(ReadReply { op, attempt, answer }),
            format!("0509000000000000000101{record}00"),
        ),
        (
            Message::Write(write),
            format!("06090000000000000001030708000000000000000101{record}"),
        ),
        (
            Message::WriteReply(WriteReply { op, attempt, result }),
            "07090000000000000001".into(),
        ),
        (Message::Refused(refused), "001082010d09090000000000000010031801".into()),
    ] {
        let message = Message::Bundle(vec![item.clone(), item]);
        let frame = hex(&framed(&Envelope { message, ..pulse() }));
        assert!(frame.ends_with(&expected.repeat(2)), "{frame} lacks {expected}");
    }
}

#[test]
fn a_bundle_that_is_empty_or_too_long_or_holds_other_messages_is_refused() {
    let item = compare_reply(Vec::new());
    let bundle = |count| Message::Bundle(vec![item.clone(); count]);
    let counts = [0, 2, BUNDLE_ITEMS_MAX, BUNDLE_ITEMS_MAX + 1];
    assert_eq!(counts.map(|count| is_read(bundle(count))), [false, true, true, false]);
    for other in [bundle(2), Message::Pulse] {
        assert!(!is_read(Message::Bundle(vec![item.clone(), other])));
    }
}

#[test]
fn a_comparison_with_more_reads_than_its_reply_has_bits_is_refused() {
    let want = ReadWant::records(vec![RecordKey::new(BucketId(1), 5, b"k", b"")]);
    assert!(is_read(compare(COMPARED_READS_MAX, want.clone())));
    assert!(!is_read(compare(COMPARED_READS_MAX + 1, want)));
}

#[test]
fn a_short_forward_with_more_fields_than_a_step_takes_is_refused() {
    let forward_with = |members: u32| {
        let mut item = vec![0; 13];
        item.extend_from_slice(b"\x01\x01k\0\0\0\0\0\x01\x0e");
        push_varint(&mut item, members.into());
        item.resize(item.len() + members as usize, 0);
        forward::read(OP, &mut Cursor::new(&item))
    };
    assert!(forward_with(STEP_RECORDS_MAX).is_ok());
    assert!(forward_with(STEP_RECORDS_MAX + 1).is_err() && forward_with(1 << 20).is_err());
}
