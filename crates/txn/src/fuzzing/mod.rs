//! The fuzzer's entry point. It checks that no request makes a group's leader panic, or leaves records that its
//! successor can't read.

mod follower;

use bytes::Bytes;

use crate::database::languages::Languages;
use crate::database::memory::Memory;
use crate::model::context::Split;
use crate::model::feed::calls::Checkpoint;
use crate::model::job::{GROUP_LANGUAGE, Job, JobWriter};
use crate::model::names;
use crate::model::page::Range;
use crate::model::redirect::Redirect;
use crate::model::script_records::{SHA_BYTES, Script, Shelf};
use crate::model::slots::SlotRange;
use crate::model::step::Ending;
use crate::protocol::blocking::{QueuePosition, Rank};
use crate::protocol::checkpoints::Alignment;
use crate::protocol::effects::Effects;
use crate::protocol::fork::Fork;
use crate::protocol::locks::{LockHandle, LockMode, LockRequest};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::protocol::split::{Piece, SplitHandover};

pub(crate) fn group(slots: SlotRange) -> Memory {
    let mut group = Memory::new(Languages::default());
    group.context.split = Some(Split { salt: 1, slots });
    if slots.first > 0 {
        group.call(&Request::TakeMappedSlots.job());
    }
    group
}

pub(crate) fn reply_to(job: &Job, group: &mut Memory) -> Option<Reply> {
    match group.call(job).ending {
        Ending::Answered(replies) | Ending::TimedOut(replies) => Reply::from_bytes(&replies.0),
        _ => None,
    }
}

/// One request of each kind, in an order that makes sense.
fn samples(held: LockHandle) -> Vec<Request> {
    let head = Bytes::copy_from_slice(&names::head(1, names::place_in(9_000, 5), b"key"));
    let txn = held.txn;
    let writes = vec![(head.clone(), Some(Bytes::from_static(b"\0\x07value")))];
    let effects = Effects {
        revision: 7,
        feed_kept_ms: 100,
        writes: writes.clone(),
        ..Effects::default()
    };
    let upper = SlotRange {
        first: 8_192,
        ..SlotRange::ALL
    };
    let wanted = LockRequest {
        txn,
        mode: LockMode::Exclusive,
        slots: upper.into(),
        age_ms: 0,
        round: 0,
    };
    let piece = Piece {
        writes: writes.clone(),
        ..Piece::default()
    };
    let mut of_topics = writes.clone();
    of_topics.push((names::topic_change(Some(9_000), 7, 2), Some("record".into())));
    of_topics.push((names::topic_change(None, 0, 2), None));
    let attempt = 1;
    let from = Bytes::new();
    let Some(Reply::Offer(offer)) = reply_to(&Request::Offer(upper).job(), &mut group(SlotRange::ALL)) else {
        unreachable!("a group with slots makes an offer");
    };
    let handover = SplitHandover {
        inheritance: offer.inheritance.clone(),
        fork: Fork {
            parent: 0,
            child: upper.first,
            revision: 7,
            wall_ms: 9,
            is_dated: true,
        },
    };
    let sha = Bytes::from_static(&[b'a'; SHA_BYTES]);
    let position = QueuePosition {
        rank: Rank::default(),
        signals: vec!["\x02key".into()],
    };
    #[rustfmt::skip]
    let all = vec![
        Request::Lock(wanted.clone(), Reads {
            keys: vec!["key".into()], names: vec![head.clone()], is_no_touch: false,
        }),
        Request::Prepare { held, primary: 3, effects: effects.clone() },
        Request::Decide { held, others: vec![4], effects: Effects { writes: of_topics, ..effects } },
        Request::Peek(head.clone()),
        Request::End { txn, is_committed: true },
        Request::Get(held, head.clone()),
        Request::Scan(held, Range::backwards(from.clone(), head, 5)),
        Request::Await(held, vec!["\x02key".into()]),
        Request::Outcome(txn),
        Request::Forget(txn),
        Request::Measure(from.clone()),
        Request::Begin(8_192),
        Request::Piece { attempt, number: 1 },
        Request::Hand { held, attempt, pieces: 3, keys: 1 },
        Request::Clear { attempt, from: from.clone() },
        Request::Take { attempt, piece },
        Request::Activate(handover.clone()),
        Request::ActivateUnaligned(handover),
        Request::Serves,
        Request::TakeMappedSlots,
        Request::Tail { after: 7, revision_min: 9 },
        Request::Records { first: 0, from },
        Request::Load { stage: 1, writes },
        Request::Finish { stage: 1, flushes: 0, revision: 9 },
        Request::Align(Alignment { kept_ms: 9, revision_min: 9, checkpoint: Some(Checkpoint { since: 9, start: 8 }) }),
        Request::Rewind(9),
        Request::KeepScript(Script { sha: sha.clone(), shelf: Shelf::Loaded, text: "return".into(), flushed: 0 }),
        Request::HasScripts(vec![sha.clone()]),
        Request::GetScript(sha),
        Request::CheckpointPermit,
        Request::Replicated(upper),
        Request::Offer(upper),
        Request::Reread { slots: upper, from: Bytes::new() },
        Request::Resume { offer, is_copied: true },
        Request::Release(upper.first),
        Request::AwaitInQueue(held, position.clone()),
        Request::IsAligned,
        Request::Shared { held, from: names::STAMP, bytes: 100 },
        Request::LockInQueue { wanted, reads: Reads::default(), position, queues: true },
        Request::Leave(Rank::default()),
        Request::Follow { after: 7, revision_min: 9 },
        Request::RecordsBefore { first: 0, from: names::ROOT, end: names::STAMP },
    ];
    all
}

/// The job with one byte set: `change` ends with its offset and its value. Language and flags stay.
fn mutated(job: &Job, change: [u8; 3]) -> Job {
    let mut job = job.as_bytes().to_vec();
    if let Some(byte) = job.get_mut(3 + usize::from(change[1])) {
        *byte = change[2];
    }
    Job::from_bytes(job.into()).expect("it has a language")
}

/// Decodes `bytes` as a reply, and runs them as a request. Then each three bytes mutate a sample request: they say
/// which one, at which offset, and to which value.
pub fn take_untrusted(bytes: &[u8]) {
    drop((Reply::from_bytes(bytes), Redirect::from_bytes(bytes)));
    follower::take_untrusted(bytes);
    for slots in [SlotRange::ALL, SlotRange::default()] {
        let mut group = group(slots);
        let mut held = LockHandle::default();
        let mut raw = JobWriter::new(GROUP_LANGUAGE);
        raw.out().extend_from_slice(bytes);
        reply_to(&raw.finish(), &mut group);
        for change in bytes.as_chunks::<3>().0.iter().take(64) {
            let all = samples(held);
            let job = mutated(&all[usize::from(change[0]) % all.len()].job(), *change);
            if let Some(Reply::Granted(grant)) = reply_to(&job, &mut group) {
                held.ticket = grant.ticket;
            }
            group.pass(u64::from(change[2]));
            group.sweep_once();
        }
        group.change_leader();
        let reply = reply_to(&Request::Renew(0).job(), &mut group);
        assert_eq!(reply, Some(Reply::Done), "the next leader can read the group's records");
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::state::group::prepared::TxnRecord;

    proptest! {
        #[test]
        #[ignore = "slow: cargo xtask ci slow-tests"]
        fn no_changed_request_panics(bytes in vec(any::<u8>(), 0..150)) {
            take_untrusted(&bytes);
        }
    }

    #[test]
    fn transaction_records_have_these_bytes_for_ever() {
        let all = samples(LockHandle { txn: 1, ticket: 2 });
        let (Request::Lock(wanted, _), Request::Prepare { held, primary, effects }) = (all[0].clone(), all[1].clone())
        else {
            panic!("they come first");
        };
        let slots = wanted.slots;
        let floor = 6;
        let prepared = TxnRecord::Prepared {
            held,
            primary,
            slots,
            floor,
            effects,
        };
        let bytes = b"\0\x01\x02\x03\x01\x80\x40\x80\x80\x01\x06\x07\0\0\0\x64\0\0\x01\
                      \x0b\0\x01H\x8c\xa0\0\0\x05key\x01\x07\0\x07value";
        assert_eq!(prepared.encode(), bytes[..]);
        assert_eq!(
            TxnRecord::Decided {
                txn: 1,
                others: vec![4, 5]
            }
            .encode(),
            [1, 1, 2, 4, 5][..]
        );
    }
}
