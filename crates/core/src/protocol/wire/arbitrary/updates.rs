//! Proptest strategies for the updates of Redis keys.

use proptest::prelude::*;

use crate::base::time::Wall;
use crate::model::causality::arbitrary::bytes;
use crate::model::keyspace::{ExpireIf, ExpiryChange, Program, Steps, Update};

pub(super) fn update() -> impl Strategy<Value = Update> {
    let chain = prop::collection::vec(step(), 0..4).prop_map(|steps| Update::Chain(Steps(steps)));
    let program =
        (bytes(), prop::collection::vec(bytes(), 0..4), any::<[bool; 5]>()).prop_map(|(code, fields, flags)| {
            let [reads_all, counts, drains, deletes, adds] = flags;
            Update::Program(Box::new(Program {
                code,
                fields,
                reads_all,
                counts,
                drains,
                deletes,
                adds,
            }))
        });
    prop_oneof![8 => step(), 1 => chain, 1 => program]
}

fn step() -> impl Strategy<Value = Update> {
    let expiry = || {
        prop_oneof![
            Just(ExpiryChange::Keep),
            Just(ExpiryChange::Clear),
            any::<u64>().prop_map(|ms| ExpiryChange::At(Wall(ms)))
        ]
    };
    let condition = prop::sample::select(vec![
        ExpireIf::Always,
        ExpireIf::None,
        ExpireIf::Some,
        ExpireIf::Later,
        ExpireIf::Earlier,
        ExpireIf::SomeEarlier,
    ]);
    prop_oneof![
        (bytes(), expiry(), any::<bool>()).prop_map(|(value, expiry, return_old)| Update::Set {
            value,
            expiry,
            return_old
        }),
        bytes().prop_map(Update::Append),
        (any::<u32>(), bytes()).prop_map(|(offset, data)| Update::SetRange { offset, data }),
        Just(Update::GetDel),
        expiry().prop_map(Update::GetEx),
        Just(Update::Del),
        (any::<u64>(), condition).prop_map(|(at, condition)| Update::Expire {
            at: Wall(at),
            condition
        }),
        Just(Update::Persist),
        prop::collection::vec((bytes(), bytes()), 0..4).prop_map(Update::HashSet),
        prop::collection::vec((bytes(), bytes()), 0..4).prop_map(Update::HashSetEach),
        prop::collection::vec(bytes(), 0..4).prop_map(Update::HashDel),
        any::<(i64, Option<u64>)>().prop_map(|(by, at)| Update::Incr {
            by,
            expires_at: at.map(Wall)
        }),
        (bytes(), any::<i64>()).prop_map(|(field, by)| Update::HashIncr { field, by }),
        prop::collection::vec(bytes(), 0..4).prop_map(Update::SetAdd),
        prop::collection::vec(bytes(), 0..4).prop_map(Update::SetAddEach),
        prop::collection::vec(bytes(), 0..4).prop_map(Update::SetRemove),
    ]
}
