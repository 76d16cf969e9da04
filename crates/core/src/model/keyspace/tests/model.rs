//! Model-based tests: updates against what one Redis server would do, and convergence of replicas that get the same
//! writes in any order, some of them twice.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;

use crate::base::id::{ActorEpoch, ActorId, BucketId, NodeId};
use crate::base::time::{Hlc, HlcClock, Wall};
use crate::model::bucket::Conflict;
use crate::model::causality::{Dot, LwwRecord, Record, Timestamp};
use crate::model::key::RecordKey;
use crate::model::keyspace::chain::is_uniform;
use crate::model::keyspace::redis_key::RedisKey;
use crate::model::keyspace::{
    Chain, ExpireIf, ExpiryChange, Gathered, KeyView, NextTimestamp, Position, Steps, Update, UpdateReply, Want,
    add_want, decides, may_share, records_wanted, second_read, view, want_of,
};
use crate::model::outcome::Cause;
use crate::model::read::ReadWant;

const VALUE_BYTES_MAX: u32 = 12;

type Reply = Result<UpdateReply, Cause>;

/// One replica of one key, with the clock of the node that updates it.
#[derive(Clone)]
struct LocalReplica {
    records: BTreeMap<RecordKey, LwwRecord>,
    partition_cleared_at: Hlc,
    clock: HlcClock,
    node: u32,
    counter: u64,
    wall: Wall,
}

struct Stamper<'a> {
    replica: &'a mut LocalReplica,
    floor: Hlc,
}

impl NextTimestamp for Stamper<'_> {
    fn stamp(&mut self) -> Timestamp {
        let hlc = self.replica.clock.stamp(self.replica.wall, self.floor);
        self.replica.counter += 1;
        let actor = ActorId {
            node: NodeId(self.replica.node),
            actor_epoch: ActorEpoch(1),
            key_epoch: 1,
        };
        Timestamp {
            hlc,
            dot: Dot {
                actor,
                counter: self.replica.counter,
            },
        }
    }
}

fn head_key() -> RecordKey {
    RecordKey::new(BucketId(2), 3, b"key", b"")
}

impl LocalReplica {
    fn new(node: u32) -> Self {
        Self {
            records: BTreeMap::new(),
            partition_cleared_at: Hlc::ZERO,
            clock: HlcClock::default(),
            node,
            counter: 0,
            wall: Wall(1_000),
        }
    }

    /// Reads as a coordinator does, in pages of two records at most.
    fn gather(&self, gathered: &mut Gathered, want: &Want) {
        gathered.partition_cleared_at = self.partition_cleared_at;
        match records_wanted(&head_key(), want) {
            ReadWant::Records { keys, .. } => {
                for key in keys {
                    if let Some(record) = self.records.get(&key) {
                        gathered.absorb(&key, &Record::Lww(record.clone()));
                    }
                }
            }
            ReadWant::Range { range, above, .. } => {
                let within = |key: &RecordKey| {
                    key.as_bytes() >= &range.start[..] && range.end.as_ref().is_none_or(|end| key.as_bytes() < &end[..])
                };
                let found: Vec<_> = self.records.iter().filter(|(key, _)| within(key)).collect();
                let mut above = above;
                for (at, page) in found.chunks(2).enumerate() {
                    for (key, record) in page.iter().filter(|(_, record)| record.highest() > above) {
                        gathered.absorb(key, &Record::Lww((*record).clone()));
                    }
                    gathered.next = found.get(2 * at + 2).map(|(key, _)| key.to_bytes());
                    gathered.whole |= gathered.next.is_none();
                    if decides(gathered, want, self.wall) {
                        return;
                    }
                    above = gathered.pass_over();
                }
                gathered.whole = true;
            }
        }
    }

    /// All parts of a view as one.
    fn view(&self, want: &Want) -> KeyView {
        let mut gathered = Gathered::begin(want);
        self.gather(&mut gathered, want);
        let mut whole = view(&gathered, want, self.wall);
        if let KeyView::Hash { fields, next, .. } | KeyView::Set { fields, next, .. } = &mut whole
            && let Some(next) = next.take()
        {
            let rest = self.view(&Want::AllFields(next));
            if let KeyView::Hash { fields: others, .. } | KeyView::Set { fields: others, .. } = rest {
                fields.extend(others);
            }
            if fields.is_empty() {
                return KeyView::Absent;
            }
        }
        whole
    }

    /// Updates that share one read and one batch of writes.
    fn update(&mut self, updates: &[Update]) -> (Vec<Reply>, Vec<(RecordKey, LwwRecord)>) {
        let mut gathered = Gathered::default();
        let mut want = want_of(&updates[0]);
        updates[1..].iter().for_each(|update| add_want(&mut want, update));
        self.gather(&mut gathered, &want);
        if let Some(want) = second_read(&updates[0], &gathered, self.wall, Conflict::Merge) {
            self.gather(&mut gathered, &want);
        }
        for update in updates.iter().filter(|update| is_uniform(update)) {
            let again = second_read(update, &gathered, self.wall, Conflict::Merge);
            assert_eq!(again, None, "a second look is enough, and for all");
        }
        let floor = gathered.highest();
        let wall = self.wall;
        let head = head_key();
        let mut chain = Chain {
            head: &head,
            gathered: &mut gathered,
            wall,
            value_bytes_max: VALUE_BYTES_MAX,
            writes: BTreeMap::new(),
        };
        let mut stamper = Stamper { replica: self, floor };
        let last = updates.len() - 1;
        let updates = updates.iter().enumerate();
        let replies = updates.map(|(at, update)| chain.apply_steps(update, Conflict::Merge, at == last, &mut stamper));
        let replies = replies.collect();
        let writes: Vec<_> = chain
            .writes
            .into_iter()
            .map(|(sort, record)| (head_key().with_sort_key(&sort), record))
            .collect();
        for (key, record) in &writes {
            self.merge(key, record);
        }
        (replies, writes)
    }

    fn merge(&mut self, key: &RecordKey, record: &LwwRecord) {
        self.clock.observe(self.wall, record.highest());
        self.records.entry(key.clone()).or_default().merge(record);
    }

    fn flush(&mut self) {
        self.partition_cleared_at = self.clock.stamp(self.wall, Hlc::ZERO);
    }
}

#[derive(Clone, Debug)]
enum Step {
    Update(Vec<Update>),
    Flush,
    PassTime(u64),
}

fn names() -> impl Strategy<Value = Bytes> {
    prop_oneof![Just(""), Just("a"), Just("b"), Just("c")].prop_map(|name| Bytes::from_static(name.as_bytes()))
}

fn values() -> impl Strategy<Value = Bytes> {
    let bytes = proptest::collection::vec(any::<u8>(), 0..=VALUE_BYTES_MAX as usize + 1).prop_map(Bytes::from);
    prop_oneof![bytes, (-9..99).prop_map(|number: i32| number.to_string().into())]
}

/// Moments around the wall times that a run of steps passes.
fn moments() -> impl Strategy<Value = Wall> {
    (900..1_400_u64).prop_map(Wall)
}

fn expiry_changes() -> impl Strategy<Value = ExpiryChange> {
    prop_oneof![
        Just(ExpiryChange::Keep),
        Just(ExpiryChange::Clear),
        moments().prop_map(ExpiryChange::At)
    ]
}

fn updates() -> impl Strategy<Value = Update> {
    let conditions = prop_oneof![
        Just(ExpireIf::Always),
        Just(ExpireIf::None),
        Just(ExpireIf::Some),
        Just(ExpireIf::Later),
        Just(ExpireIf::Earlier),
        Just(ExpireIf::SomeEarlier)
    ];
    let some_names = || proptest::collection::vec(names(), 1..4);
    let increments = || prop_oneof![9 => -9..9_i64, 1 => Just(i64::MAX)];
    prop_oneof![
        2 => (values(), expiry_changes(), any::<bool>())
            .prop_map(|(value, expiry, return_old)| Update::Set { value, expiry, return_old }),
        1 => values().prop_map(Update::Append),
        1 => (0..16_u32, values()).prop_map(|(offset, data)| Update::SetRange { offset, data }),
        1 => Just(Update::GetDel),
        1 => expiry_changes().prop_map(Update::GetEx),
        3 => Just(Update::Del),
        5 => (moments(), conditions).prop_map(|(at, condition)| Update::Expire { at, condition }),
        1 => Just(Update::Persist),
        4 => proptest::collection::vec((names(), values()), 1..4).prop_map(Update::HashSet),
        2 => proptest::collection::vec((names(), values()), 1..4).prop_map(Update::HashSetEach),
        4 => some_names().prop_map(Update::HashDel),
        6 => (increments(), proptest::option::weighted(0.2, Just(Wall(9_000))))
            .prop_map(|(by, expires_at)| Update::Incr { by, expires_at }),
        4 => (names(), increments()).prop_map(|(field, by)| Update::HashIncr { field, by }),
        2 => some_names().prop_map(Update::SetAdd),
        2 => some_names().prop_map(Update::SetAddEach),
        4 => some_names().prop_map(Update::SetRemove),
    ]
}

/// The steps are of any kinds, as those of a program are.
fn updates_or_chains() -> impl Strategy<Value = Update> {
    let chains = proptest::collection::vec(updates(), 1..8).prop_map(|steps| Update::Chain(Steps(steps)));
    prop_oneof![updates(), chains]
}

/// The steps of an update that its reply covers.
fn as_run(update: &Update, reply: &Reply) -> Update {
    match reply {
        Ok(UpdateReply::Chain(replies)) => Update::Chain(Steps(update.steps()[..replies.0.len()].to_vec())),
        _ => update.clone(),
    }
}

/// Updates that may share a read.
fn groups() -> impl Strategy<Value = Vec<Update>> {
    (
        updates_or_chains(),
        proptest::collection::vec(updates_or_chains(), 0..12),
    )
        .prop_map(|(first, mut others)| {
            others.retain(|other| may_share(&first, other));
            others.insert(0, first);
            others
        })
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => updates().prop_map(|update| Step::Update(vec![update])),
        4 => groups().prop_map(Step::Update),
        1 => Just(Step::Flush),
        4 => (0..60_u64).prop_map(Step::PassTime),
    ];
    proptest::collection::vec(step, 1..40)
}

fn wants() -> Vec<Want> {
    let names: Vec<Bytes> = ["c", "", "missing", "a"]
        .iter()
        .map(|name| Bytes::from_static(name.as_bytes()))
        .collect();
    vec![Want::Head, Want::AllFields(Position::default()), Want::Fields(names)]
}

/// `Want::Fields` can't tell a hash without the named fields from no key: both answer nil for each.
fn as_answered(view: KeyView) -> KeyView {
    match view {
        KeyView::Hash { fields, .. } | KeyView::Set { fields, .. }
            if !fields.is_empty() && fields.iter().all(|(_, value)| value.is_none()) =>
        {
            KeyView::Absent
        }
        KeyView::Absent | KeyView::String { .. } | KeyView::Hash { .. } | KeyView::Set { .. } => view,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if cfg!(debug_assertions) { 1_000 } else { 50_000 }))]

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_key_on_one_replica_is_what_redis_would_have(steps in steps()) {
        let mut replica = LocalReplica::new(1);
        let mut model = RedisKey::default();
        for step in steps {
            match step {
                Step::PassTime(ms) => {
                    replica.wall.0 += ms;
                    model.pass_time(replica.wall);
                }
                Step::Flush => {
                    replica.flush();
                    model = RedisKey::default();
                }
                Step::Update(updates) => {
                    let (got, _) = replica.update(&updates);
                    let wall = replica.wall;
                    prop_assert!(!got[0].as_ref().is_ok_and(|reply| reply.steps().is_empty()), "a first step runs");
                    let apply = |(update, reply)| model.update(&as_run(update, reply), wall, VALUE_BYTES_MAX);
                    let expected: Vec<_> = updates.iter().zip(&got).map(apply).collect();
                    prop_assert_eq!(got, expected, "{:?}", updates);
                }
            }
            for want in wants() {
                prop_assert_eq!(as_answered(replica.view(&want)), as_answered(model.view(&want)), "{:?}", want);
            }
        }
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn replicas_that_get_the_same_writes_in_any_order_and_twice_hold_the_same(
        steps in proptest::collection::vec((any::<bool>(), any::<bool>(), groups()), 1..30), seed in any::<u64>(),
    ) {
        // Two nodes update the key, seeing one another's writes only now and then.
        let mut nodes = [LocalReplica::new(1), LocalReplica::new(2)];
        let mut all = Vec::new();
        let mut seen = [0, 0];
        for (at, (which, meets, updates)) in steps.into_iter().enumerate() {
            let which = usize::from(which);
            nodes[which].wall = Wall(1_000 + 7 * at as u64);
            if meets {
                for (key, record) in &all[seen[which]..] {
                    nodes[which].merge(key, record);
                }
                seen[which] = all.len();
            }
            let (_, writes) = nodes[which].update(&updates);
            all.extend(writes);
        }
        let mut random = crate::base::random::Random::new(seed);
        let mut shuffled = all.clone();
        for _ in 0..all.len() {
            shuffled.push(all[random.below(all.len() as u64) as usize].clone());
        }
        for at in (1..shuffled.len()).rev() {
            shuffled.swap(at, random.below(at as u64 + 1) as usize);
        }
        let mut third = LocalReplica::new(3);
        let mut fourth = LocalReplica::new(4);
        for (key, record) in &all {
            third.merge(key, record);
        }
        for (key, record) in &shuffled {
            fourth.merge(key, record);
        }
        prop_assert_eq!(&third.records, &fourth.records);
        for node in &mut nodes {
            for (key, record) in &all {
                node.merge(key, record);
            }
            prop_assert_eq!(&third.records, &node.records);
        }
    }
}
