//! Proptest strategy for the items of a bundle.

use proptest::prelude::*;

use crate::base::id::NodeId;
use crate::model::read::ReadWant;
use crate::protocol::comparison::{Compare, CompareReply};
use crate::protocol::message::{Message, Read, ReadAnswer, ReadReply};
use crate::protocol::wire::arbitrary::message;

/// Any message that a bundle may hold.
pub(super) fn item() -> impl Strategy<Value = Message> {
    let item = |(message, digest, form): (Message, u128, u8)| match (message, form) {
        (
            Message::Read(Read {
                want: ReadWant::Range { range, summary, .. },
                ..
            }),
            _,
        ) if summary.is_some() || range.end.as_ref().is_some_and(|end| end.is_empty()) => None,
        (Message::Read(Read { op, epoch, want, .. }), 0) => {
            let reads = vec![(epoch, want); digest as usize % 3];
            let wants_answers = digest % 2 == 0;
            Some(Message::Compare(Compare {
                op,
                wants_answers,
                reads,
            }))
        }
        (Message::ReadReply(ReadReply { op, answer, .. }), 0) => {
            let known = digest as u64 & 0x8000_0000_0000_0005;
            let count = known.count_ones() as usize;
            let answer = ReadAnswer {
                records: answer.records,
                cleared: answer.cleared,
                complete_up_to: answer.complete_up_to.filter(|next| !next.is_empty()),
                ..Default::default()
            };
            Some(Message::CompareReply(CompareReply {
                op,
                known,
                digests: vec![digest; count],
                answers: vec![answer; count * (digest >> 127) as usize],
            }))
        }
        (Message::ReadReply(mut reply), 1) => {
            reply.answer = ReadAnswer {
                records: reply.answer.records,
                cleared: reply.answer.cleared,
                ..Default::default()
            };
            Some(Message::ReadReply(reply))
        }
        (Message::Write(write), 0) => Some(Message::RelayWrite(write)),
        (Message::Write(write), 1) => Some(Message::RelayedWrite(NodeId(digest as u32), write)),
        (message @ (Message::Read(_) | Message::ReadReply(_) | Message::Write(_)), _) => Some(message),
        (message, _) => message.bundled_bytes().map(|_| message),
    };
    (message(), any::<u128>(), 0_u8..4).prop_filter_map("it travels alone", item)
}
