//! Strategies for property tests: arbitrary parts and records.

use std::collections::BTreeSet;

use bytes::Bytes;
use proptest::prelude::*;
use smallvec::SmallVec;

use crate::base::id::{ActorEpoch, ActorId, BucketId, ClientRequestId, NodeId};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::request_records::ReplacedRequest;
use crate::model::causality::{
    ClientContext, Context, Dot, Due, Expiry, Fold, Growth, Lifetime, LwwRecord, Observed, Payload, Record,
    RequestRecord, RequestRecords, Share, Shares, SiblingsRecord, Step, Timestamp, Value, Version, Writes,
};
use crate::model::key::RecordKey;

/// One of a few actors, so that they collide.
pub(crate) fn actor() -> impl Strategy<Value = ActorId> {
    let few = |bound: u64| (0..bound).prop_map(|word| word);
    (
        few(3),
        prop_oneof![few(2), Just(u64::MAX)],
        prop_oneof![few(2), Just(1 << 40)],
    )
        .prop_map(|(node, actor_epoch, key_epoch)| ActorId {
            node: NodeId(node as u32),
            actor_epoch: ActorEpoch(actor_epoch),
            key_epoch,
        })
}

/// A dot with a small counter.
pub(crate) fn dot() -> impl Strategy<Value = Dot> {
    (actor(), 1_u64..12).prop_map(|(actor, counter)| Dot { actor, counter })
}

/// A context whose counters are small enough to write out as a set.
pub(crate) fn context() -> impl Strategy<Value = Context> {
    let vector = prop::collection::vec((actor(), 0_u64..9), 0..4);
    (vector, prop::collection::vec(dot(), 0..8)).prop_map(|(vector, dots)| Context::from_parts(vector, dots))
}

/// Either kind of client context.
pub(crate) fn client_context() -> impl Strategy<Value = ClientContext> {
    prop_oneof![
        context().prop_map(ClientContext::Dots),
        hlc().prop_map(ClientContext::Clock)
    ]
}

/// A reading that a clock can have made, often one of a few.
pub(crate) fn hlc() -> impl Strategy<Value = Hlc> {
    prop_oneof![(0_u64..4).prop_map(Hlc), (0..Hlc::IMPOSSIBLE.0).prop_map(Hlc)]
}

/// A calendar moment, or none.
pub(crate) fn expiry_moment() -> impl Strategy<Value = Option<Wall>> {
    prop_oneof![
        Just(None),
        (0_u64..4).prop_map(|ms| Some(Wall(ms))),
        any::<u64>().prop_map(|ms| Some(Wall(ms)))
    ]
}

/// A few bytes.
pub(crate) fn bytes() -> impl Strategy<Value = Bytes> {
    prop::collection::vec(any::<u8>(), 0..20).prop_map(Bytes::from)
}

/// A value, mostly without a content type.
pub(crate) fn value() -> impl Strategy<Value = Value> {
    let content_type = prop_oneof![Just(Bytes::new()), bytes()];
    (bytes(), content_type).prop_map(|(data, content_type)| Value { data, content_type })
}

/// Any payload.
pub(crate) fn payload() -> impl Strategy<Value = Payload> {
    prop_oneof![
        Just(Payload::Tombstone),
        Just(Payload::HashHead),
        value().prop_map(Payload::Value)
    ]
}

/// A client request id.
pub(crate) fn request_id() -> impl Strategy<Value = ClientRequestId> {
    "[a-c]|[A-Za-z0-9_-]{1,64}".prop_map(|text| ClientRequestId::parse(&text).expect("legal"))
}

/// Up to `count` request records, and sometimes as many requests without one.
pub(crate) fn marks(count: usize) -> impl Strategy<Value = RequestRecords> {
    let ahead_ms = prop_oneof![Just(0), 0_u64..4, any::<u64>()];
    let mark = (hlc(), ahead_ms, request_id(), any::<u64>(), dot());
    let mark = mark.prop_map(|(order, ahead_ms, id, body, dot)| RequestRecord {
        order,
        ahead_ms,
        id,
        body,
        dot,
    });
    let replaced = (hlc(), 0_u64..3, 0_u64..9);
    let replaced = replaced.prop_map(|(order, ahead_ms, hash)| ReplacedRequest { order, ahead_ms, hash });
    let replaced = prop_oneof![Just(BTreeSet::new()), prop::collection::btree_set(replaced, 0..=count)];
    let lists = (prop::collection::btree_set(mark, 0..=count), replaced);
    lists.prop_map(|(marks, replaced)| {
        RequestRecords::from_sorted(marks.into_iter().collect(), replaced.into_iter().collect()).expect("sorted")
    })
}

/// A name of a record.
pub(crate) fn record_key() -> impl Strategy<Value = RecordKey> {
    let part = |least| prop::collection::vec(prop_oneof![Just(0_u8), any::<u8>()], least..12);
    (any::<u32>(), any::<u64>(), part(1), part(0))
        .prop_map(|(bucket, hash, key, sort)| RecordKey::new(BucketId(bucket), hash, &key, &sort))
}

/// What orders last-writer-wins writes.
pub(crate) fn timestamp() -> impl Strategy<Value = Timestamp> {
    prop_oneof![
        Just(Timestamp::ZERO),
        (hlc(), dot()).prop_map(|(hlc, dot)| Timestamp { hlc, dot })
    ]
}

/// A share or a fold, often one that another call gives too.
fn share() -> impl Strategy<Value = Share> {
    let of_few = (0_u64..6).prop_map(|hlc| Timestamp {
        hlc: Hlc(hlc),
        ..Timestamp::ZERO
    });
    let began = prop_oneof![3 => of_few, 3 => timestamp(), 1 => hlc().prop_map(Timestamp::end_of)];
    let steps = prop_oneof![1_u64..4, any::<u64>()];
    let sum = prop_oneof![-3_i128..4, any::<i128>()];
    (began, steps, sum).prop_map(|(began, steps, sum)| Share { began, steps, sum })
}

/// Any last-writer-wins record.
pub(crate) fn lww_record() -> impl Strategy<Value = LwwRecord> {
    let payload = prop::option::weighted(0.2, prop_oneof![Just(Payload::SetHead), Just(Payload::Member)]);
    let merging = (registers(), payload, prop::collection::vec(share(), 0..5));
    let merging = merging.prop_map(|(mut record, payload, shares)| {
        record.payload = payload.unwrap_or(record.payload);
        for share in shares {
            record.shares.merge(&Shares::of(share));
        }
        record.shares.drop_up_to(record.timestamp);
        record
    });
    // Unboxed, three of these overflow the stack of an unoptimised test.
    let merging = merging.boxed();
    let observing = (merging.clone(), observed().boxed()).prop_map(|(mut record, observed)| {
        record.change_observed(|own| *own = observed);
        record
    });
    prop_oneof![registers().boxed(), merging, observing.boxed()]
}

fn lifetime() -> impl Strategy<Value = Lifetime> {
    (hlc(), expiry_moment()).prop_map(|(set_at, at)| Lifetime {
        set_at,
        ends_at: at.unwrap_or(Lifetime::NEVER),
    })
}

fn writes() -> impl Strategy<Value = Writes> {
    let sum = prop_oneof![-3_i128..4, any::<i128>()];
    let step = (hlc(), 0_u64..3, sum).prop_map(|(clock, count, sum)| match clock {
        Hlc::ZERO => Step::default(),
        _ => Step { clock, count, sum },
    });
    let step = step.boxed();
    let due = (lifetime(), step.clone()).prop_map(|(lifetime, up_to)| Due { lifetime, up_to });
    ([step.clone(), step.clone(), step], prop::collection::vec(due, 0..3)).prop_map(|(steps, dues)| {
        let [written, taken, expired] = steps;
        let dues = dues.into();
        Writes {
            written,
            taken,
            expired,
            dues,
        }
    })
}

/// The state of observed removes, which may have what a merge would drop.
fn observed() -> impl Strategy<Value = Observed> {
    let began = || share().prop_map(|share| share.began).boxed();
    let fold = prop::option::weighted(0.2, (began(), -3_i128..4).prop_map(|(into, sum)| Fold { into, sum }));
    let shares = prop::collection::btree_map(began(), writes().boxed(), 0..4);
    let writers = prop::collection::btree_map((0_u32..3).prop_map(NodeId), writes().boxed(), 0..3);
    let floor = prop_oneof![3 => (0_u64..4).prop_map(Hlc), 1 => hlc()];
    let parts = (floor, fold, shares, writers, prop::option::weighted(0.1, lifetime()));
    parts.prop_map(|(floor, fold, shares, writers, lifetime)| Observed {
        floor,
        shares: Vec::from_iter(shares),
        fold,
        writers: Vec::from_iter(writers),
        lifetime,
    })
}

/// A last-writer-wins record of a bucket that does not merge.
fn registers() -> impl Strategy<Value = LwwRecord> {
    let expiry = (self::timestamp(), expiry_moment(), any::<bool>());
    (timestamp(), payload(), hlc(), expiry, marks(3)).prop_map(|(timestamp, payload, cleared_at, expiry, marks)| {
        let (own, at, is_same) = expiry;
        let expiry = Expiry {
            timestamp: if is_same { timestamp } else { own },
            at,
        };
        LwwRecord {
            timestamp,
            payload,
            cleared_at,
            expiry,
            marks,
            shares: Shares::default(),
            observed: None,
        }
    })
}

/// A siblings record of any shape that has a stored form, whether or not a history leads to it.
pub(crate) fn siblings_record() -> impl Strategy<Value = SiblingsRecord> {
    let version = (payload(), hlc(), expiry_moment()).prop_map(|(payload, written_at, expires_at)| Version {
        payload,
        written_at,
        expires_at,
    });
    let moments = prop::collection::vec(any::<(prop::sample::Index, u32)>(), 0..4);
    let parts = (
        context(),
        prop::collection::btree_map(dot(), version, 0..4),
        marks(3),
        moments,
    );
    parts.prop_map(|(seen, siblings, marks, moments)| {
        let siblings: SmallVec<(Dot, Version), 1> = siblings.into_iter().collect();
        let mut growth = Growth::default();
        if !seen.vector().is_empty() {
            for (which, at) in moments.iter() {
                let actor = seen.vector()[which.index(seen.vector().len())].0;
                growth.record(actor, Wall(u64::from(*at)));
            }
        }
        SiblingsRecord {
            seen,
            siblings,
            marks,
            growth,
        }
    })
}

/// A record of either kind.
pub(crate) fn record() -> impl Strategy<Value = Record> {
    prop_oneof![
        lww_record().prop_map(Record::Lww),
        siblings_record().prop_map(Record::Siblings)
    ]
}
