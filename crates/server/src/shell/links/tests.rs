//! Tests of peer links: which messages are queued, postponed and refused.

use bytes::Bytes;
use torc_core::base::id::{BucketId, Epoch, GroupId};
use torc_core::base::time::{Hlc, Wall};
use torc_core::cluster::ring::RingEpoch;
use torc_core::model::keyspace::UpdateReply;
use torc_core::model::outcome::{Answered, Outcome};
use torc_core::model::read::ReadWant;
use torc_core::model::storage::Range;
use torc_core::protocol::comparison::{Compare, CompareReply};
use torc_core::protocol::consistent::{Answer, ConsistentMessage, GroupMessage};
use torc_core::protocol::message::{ForwardReply, Read, ReadAnswer, ReadReply};
use torc_txn::{CallId, Replies};

use super::outgoing::tests::drain;
use super::without_answer;
use super::*;

const QUEUE_BYTES_MAX: usize = 1 << 20;

/// Links to one peer, and what waits to be written to it.
fn linked() -> (Links, NodeId, Rc<Outgoing>) {
    let peer = NodeId(2);
    let mut links = Links::new(QUEUE_BYTES_MAX, 1);
    links.set_peers([peer].into_iter());
    let (outgoing, _) = links.connect(peer).expect("a member");
    (links, peer, outgoing)
}

fn envelope(message: Message) -> Envelope {
    Envelope {
        epoch: RingEpoch { number: 1, hash: 2 },
        hlc: Hlc(3),
        wall: Wall(4),
        session: 5,
        message,
    }
}

fn answer(bytes: usize) -> Envelope {
    let answer = ReadAnswer {
        complete_up_to: Some(Bytes::from(vec![7; bytes])),
        ..ReadAnswer::default()
    };
    envelope(Message::ReadReply(ReadReply {
        op: OpId(1),
        attempt: 0,
        answer,
    }))
}

fn read(op: u64, bytes: usize) -> Box<Envelope> {
    let range = Range {
        bucket: BucketId(1),
        start: Bytes::from(vec![7; bytes]),
        end: None,
    };
    let want = ReadWant::Range {
        range,
        records_max: 1,
        bytes_max: 1,
        above: Hlc(0),
        summary: None,
    };
    let op = OpId(op);
    let attempt = 0;
    let epoch = Epoch(0);
    Box::new(envelope(Message::Read(Read {
        op,
        attempt,
        epoch,
        want,
    })))
}

/// How long the queue is when the first of these is refused.
fn filled(links: &mut Links, peer: NodeId, outgoing: &Outgoing, with: &Envelope) -> usize {
    for _ in 0..10_000 {
        if !links.send(&[peer], with).is_empty() {
            return outgoing.len();
        }
    }
    panic!("a client fills the queue");
}

/// A client's pipeline of 100 KB reads must not close the connection, which would leave everybody's writes in doubt.
#[test]
fn long_answers_leave_room_for_short_ones_and_both_for_what_nodes_say_of_themselves() {
    let (mut links, peer, outgoing) = linked();
    let long = filled(&mut links, peer, &outgoing, &answer(100_000));
    assert!((QUEUE_BYTES_MAX / 8..=QUEUE_BYTES_MAX / 4).contains(&long), "{long}");
    let short = filled(&mut links, peer, &outgoing, &answer(1_000));
    assert!(
        (QUEUE_BYTES_MAX / 2..=QUEUE_BYTES_MAX / 4 * 3).contains(&short),
        "{short}"
    );
    assert_eq!(links.send(&[peer], &read(1, 1_000)).as_slice(), [peer], "reads neither");
    for _ in 0..100 {
        assert!(links.send(&[peer], &envelope(Message::Pulse)).is_empty());
    }
    assert!(!outgoing.is_given_up());
    drain(&outgoing);
    assert!(links.send(&[peer], &answer(100_000)).is_empty(), "there is room again");
    let stats = links.stats().next().expect("a peer").stats;
    assert_eq!((stats.refused, stats.overflows), (3, 0));
}

#[test]
fn one_message_alone_is_taken_whatever_its_length() {
    let (mut links, peer, outgoing) = linked();
    assert!(links.send(&[peer], &answer(2 * QUEUE_BYTES_MAX)).is_empty());
    assert!(!outgoing.is_given_up());
}

#[test]
fn reads_of_a_peer_wait_in_order_while_earlier_answers_have_not_left() {
    let (mut links, peer, outgoing) = linked();
    let is_at_once = |links: &mut Links, op| matches!(links.postpone(peer, read(op, 1), Time(0)), Postponed::No(_));
    assert!(is_at_once(&mut links, 1));
    assert!(links.send(&[peer], &answer(QUEUE_BYTES_MAX / 7)).is_empty());
    assert!(!is_at_once(&mut links, 2) && !is_at_once(&mut links, 3));
    let other = envelope(Message::Pulse);
    assert!(
        matches!(links.postpone(peer, Box::new(other), Time(0)), Postponed::No(_)),
        "nothing else waits"
    );
    assert_eq!(links.next_postponed(peer, Time(0)), None);
    drain(&outgoing);
    assert!(!is_at_once(&mut links, 4), "it does not pass those that wait");
    for op in [2, 3, 4] {
        assert_eq!(links.next_postponed(peer, Time(0)), Some(Resumed::Read(read(op, 1))));
    }
    assert_eq!(links.next_postponed(peer, Time(0)), None);
    assert!(is_at_once(&mut links, 5) && outgoing.postponed().is_empty());
}

#[test]
fn a_comparison_is_refused_on_a_crowded_link_only_if_it_wants_answers() {
    let (mut links, peer, _outgoing) = linked();
    assert!(links.send(&[peer], &answer(QUEUE_BYTES_MAX / 7)).is_empty());
    let mut offer = |wants_answers| {
        let compare = Compare {
            op: OpId(7),
            wants_answers,
            reads: Vec::new(),
        };
        links.postpone(peer, Box::new(envelope(Message::Compare(compare))), Time(0))
    };
    assert!(matches!(offer(false), Postponed::No(_)));
    assert!(matches!(offer(true), Postponed::Full(OpId(7), 0)));
}

#[test]
fn a_comparison_whose_reply_is_refused_is_told() {
    let (mut links, peer, _outgoing) = linked();
    assert!(links.send(&[peer], &answer(QUEUE_BYTES_MAX)).is_empty());
    let reply = envelope(Message::CompareReply(CompareReply {
        op: OpId(7),
        known: 1,
        digests: vec![1],
        answers: Vec::new(),
    }));
    assert_eq!(links.send(&[peer], &reply)[..], [peer]);
    assert_eq!(waiting_for(&reply.message), Some(OpId(7)));
}

#[test]
fn too_many_reads_that_wait_are_refused() {
    let (mut links, peer, _outgoing) = linked();
    assert!(links.send(&[peer], &answer(QUEUE_BYTES_MAX / 7)).is_empty());
    for op in 0..POSTPONED_MAX as u64 {
        assert!(matches!(links.postpone(peer, read(op, 1), Time(0)), Postponed::Yes));
    }
    assert!(matches!(
        links.postpone(peer, read(7, 1), Time(0)),
        Postponed::Full(OpId(7), 0)
    ));
}

/// Answering them however late would delay the reads that somebody still waits for.
#[test]
fn a_read_that_has_waited_for_a_second_is_refused_even_while_there_is_no_room() {
    let (mut links, peer, outgoing) = linked();
    assert!(links.send(&[peer], &answer(QUEUE_BYTES_MAX / 7)).is_empty());
    let at = |ms: u64| Time(ms * 1_000);
    for (op, ms) in [(1, 0), (2, 500)] {
        assert!(matches!(links.postpone(peer, read(op, 1), at(ms)), Postponed::Yes));
    }
    assert_eq!(links.next_postponed(peer, at(1_000)), None);
    let late = at(1_001);
    assert_eq!(links.next_postponed(peer, late), Some(Resumed::TooLate(OpId(1), 0)));
    assert_eq!(links.next_postponed(peer, late), None, "the other one may wait");
    drain(&outgoing);
    assert_eq!(links.next_postponed(peer, late), Some(Resumed::Read(read(2, 1))));
}

fn outcome(bytes: usize) -> Envelope {
    let reply = UpdateReply::Value(Some(Bytes::from(vec![7; bytes])));
    let outcome = Outcome::Updated(reply, Answered::default());
    envelope(Message::ForwardReply(ForwardReply { op: OpId(1), outcome }))
}

/// Updates that return the old value, such as GETSET and GETDEL of long values, must not close the connection.
#[test]
fn long_outcomes_of_forwarded_commands_leave_room_for_what_nodes_say_of_themselves() {
    let (mut links, peer, outgoing) = linked();
    let length = filled(&mut links, peer, &outgoing, &outcome(100_000));
    assert!(
        (QUEUE_BYTES_MAX / 2..=QUEUE_BYTES_MAX / 4 * 3).contains(&length),
        "{length}"
    );
    for _ in 0..100 {
        let unknown = envelope(Message::ForwardReply(without_answer(OpId(1))));
        assert!(
            links.send(&[peer], &unknown).is_empty(),
            "this one is in doubt, the others are not"
        );
    }
    assert!(!outgoing.is_given_up());
}

#[tokio::test]
async fn a_large_message_keeps_its_place_while_another_thread_encodes_it() {
    let (mut links, peer, outgoing) = linked();
    let reply = |bytes| {
        let answers = vec![(CallId::default(), Answer::Done(Replies(vec![7; bytes].into())))];
        let message = ConsistentMessage::Group(GroupId(1), Box::new(GroupMessage::Answers(answers)));
        envelope(Message::Consistent(message))
    };
    let mut expected = BytesMut::new();
    for sent in [1, LARGE_FRAME_BYTES, 2].map(reply) {
        assert!(links.send(&[peer], &sent).is_empty());
        encode_frame(&sent, &mut expected).expect("it fits");
    }
    outgoing.finish();
    let mut written = BytesMut::new();
    while let Some(bytes) = outgoing.next().await {
        written.extend_from_slice(&bytes);
    }
    assert!(written == expected && outgoing.large_bytes() == 0);
}
