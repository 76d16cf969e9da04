//! Robustness: no arguments, jobs, replies or records make the database panic.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof, proptest};
use proptest::sample::{Index, select};
use torc_redis::limits::REPLY_DEPTH_MAX;
use torc_redis::{Job, JobBuilder, Memory, Redis, RedisReplies, Replies, Reply, commands};
use torc_txn::{Ending, Language};

use crate::lines::{ask, job, shown, tell};
use crate::node_forms::with_old_nodes;

const KEYS: &str = "string hash list set sorted-set stream";
const NUMBERS: &str = "0 1 2 -1 9223372036854775807 -9223372036854775808 4294967295 18446744073709551615 1e308 -inf";
const OPTIONS: &str = " * - + $ > (1 [a g 1-1 #1 i64 nx xx gt get set px exat bit not idx count match left min limit";

fn filled() -> Memory {
    let mut memory = Memory::new(None);
    ask(
        &mut memory,
        "set old 1; flushdb; set string 10 px 9; hset hash 0 1 1 2; rpush list 0 1 2; sadd set 0 1; \
         zadd sorted-set 0 0 1 1; xadd stream 1-1 f v",
    );
    memory
}

/// Each collection has a root above several leaves.
fn filled_with_trees(has_old_nodes: bool) -> Memory {
    let mut memory = Memory::new(None);
    if has_old_nodes {
        memory = with_old_nodes();
        tell(&mut memory, "rename k sorted-set; rename l list -> OK OK");
    }
    let numbers = String::from_iter((0..150).map(|number| format!(" {number} {number}")));
    for command in ["hset hash", "rpush list", "sadd set", "zadd sorted-set"] {
        ask(&mut memory, &format!("{command}{numbers}"));
    }
    for number in 1..150 {
        ask(&mut memory, &format!("xadd stream 1-{number} f v"));
    }
    memory
}

/// Any command with enough words. Its first key is mostly of the type that it needs.
fn any_command() -> impl Strategy<Value = Job> {
    let words: Vec<_> = [KEYS, NUMBERS, NUMBERS, NUMBERS, OPTIONS]
        .iter()
        .flat_map(|words| words.split(' '))
        .collect();
    (
        select(commands().collect::<Vec<_>>()),
        vec(select(words), 12),
        0..4_usize,
    )
        .prop_map(|(spec, mut words, more)| {
            if more < 3 {
                words[spec.keys.0 as usize] = KEYS
                    .split(' ')
                    .find(|key| *key == spec.group.replace('_', "-"))
                    .unwrap_or("string");
            }
            words[0] = spec.name;
            words.truncate(usize::from(spec.arity.unsigned_abs()) + if spec.arity < 0 { more } else { 0 });
            job(JobBuilder::pipeline(), &words.join(" "))
        })
}

fn run(memory: &mut Memory, job: &Job) -> Ending {
    memory.abort_after = Some(20);
    memory.call(job).ending
}

/// Puts any bytes in the place of one.
fn damaged(bytes: &[u8], (place, patch): &(Index, Vec<u8>)) -> Bytes {
    let (before, after) = bytes.split_at(place.index(bytes.len() + 1));
    [before, patch, after.get(1..).unwrap_or_default()].concat().into()
}

fn damage() -> impl Strategy<Value = (Index, Vec<u8>)> {
    let largest = [&[0xff; 9][..], &[1]].concat();
    (
        any::<Index>(),
        prop_oneof![vec(any::<u8>(), 0..3), vec(0..6_u8, 1), Just(largest)],
    )
}

fn any_reply() -> impl Strategy<Value = Reply> {
    let texts: &[fn(Bytes) -> Reply] = &[
        Reply::Status,
        Reply::Error,
        Reply::Bulk,
        Reply::BigNumber,
        Reply::Verbatim,
    ];
    let leaf = prop_oneof![
        select(vec![Reply::Nil, Reply::NilArray, Reply::Bool(true), Reply::Bool(false)]),
        any::<i64>().prop_map(Reply::Integer),
        any::<f64>().prop_map(Reply::Double),
        (select(texts), vec(any::<u8>(), 0..4)).prop_map(|(make, bytes)| make(bytes.into())),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        let items = (select(vec![Reply::Array, Reply::Set]), vec(inner.clone(), 0..3));
        let pairs = (
            select(vec![Reply::Map, Reply::Pairs, Reply::Keyed]),
            vec((inner.clone(), inner), 0..3),
        );
        prop_oneof![
            items.prop_map(|(make, items)| make(items)),
            pairs.prop_map(|(make, pairs)| make(pairs))
        ]
    })
}

proptest! {
    #[test]
    fn any_words_get_one_reply(jobs in vec(any_command(), 20)) {
        let mut memory = filled();
        for job in jobs {
            memory.abort_after = Some(20);
            assert_eq!(memory.replies(&job).len(), 1);
        }
    }

    #[test]
    fn damaged_records_cause_no_panic(damages in vec((any::<Index>(), damage()), 5), jobs in vec(any_command(), 20)) {
        let mut memory = filled();
        for (which, damage) in damages {
            let which = which.index(memory.records.len());
            let record = memory.records.values_mut().nth(which).unwrap();
            *record = damaged(record, &damage);
        }
        memory.change_leader();
        for job in jobs {
            run(&mut memory, &job);
            memory.pass(1);
            memory.sweep_once();
        }
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn damaged_nodes_cause_no_panic(
        has_old_nodes: bool,
        damages in vec((any::<Index>(), any::<Index>(), any::<u8>()), 40),
        jobs in vec(any_command(), 60),
    ) {
        let mut memory = filled_with_trees(has_old_nodes);
        assert!(memory.records.len() > 20, "the collections have nodes below their roots");
        // A node that has another length than its rows claim is refused as a whole, so the length stays.
        for (which, place, byte) in damages {
            let which = which.index(memory.records.len());
            let record = memory.records.values_mut().nth(which).unwrap();
            let mut bytes = record.to_vec();
            if let Some(old) = bytes.get_mut(place.index(record.len() + 1)) {
                *old = byte;
            }
            *record = bytes.into();
        }
        memory.change_leader();
        for job in jobs {
            run(&mut memory, &job);
        }
    }

    #[test]
    fn a_damaged_job_is_refused_or_answered(damage in damage()) {
        let valid = job(JobBuilder::transaction(&[("a".into(), 0)]), "set a 1; get a");
        let checked = |bytes| Redis::default().check(Job::from_bytes(bytes)?);
        assert_eq!(checked(valid.as_bytes().clone()).as_ref(), Some(&valid));
        if let Some(job) = checked(damaged(valid.as_bytes(), &damage)) {
            job.first_key();
            Redis::default().later_keys(&job);
            Memory::new(None).replies(&job);
        }
    }

    #[test]
    fn replies_come_back_as_they_were(replies in vec(any_reply(), 0..3), damage in damage()) {
        let encoded = Replies::of(&replies);
        assert_eq!(encoded.decode(), Some(replies));
        Replies(damaged(&encoded.0, &damage)).decode();
    }
}

#[test]
fn replies_nest_only_so_deep() {
    let nested = |depth| [(0..depth).fold(Reply::Nil, |inner, _| Reply::Array(vec![inner]))];
    assert_eq!(
        Replies::of(&nested(REPLY_DEPTH_MAX)).decode().unwrap(),
        nested(REPLY_DEPTH_MAX)
    );
    assert!(shown(&Replies::of(&nested(REPLY_DEPTH_MAX + 1)).decode().unwrap()).contains("too large"));
    assert_eq!(Replies(b"*\x01".repeat(100_000).into()).decode(), None);
}

#[test]
fn a_job_that_claims_only_to_read_writes_nothing() {
    let job = Job::from_bytes(Bytes::from_static(b"\0\x02\x04incr\x01a")).unwrap();
    assert_eq!(Memory::new(None).call(&job).writes, []);
}
