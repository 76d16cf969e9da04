//! Input validation: what comes from clients, peers and disks is checked against its bounds before a node uses it.

use bytes::Bytes;
use torc_core::base::id::{ActorEpoch, ActorId, BucketId, ClientRequestId};
use torc_core::base::limits::{CLOCK_AHEAD_MS_MAX, CONTEXT_TOKEN_CHARS_MAX};
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::{ClientContext, Context, Dot, Payload, Record, RequestRecord, token};
use torc_core::model::command::{Command, Import, Keys, KeysStart, KeysWant, Options};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::{Cause, Failure, Outcome};
use torc_core::model::seal::Seals;
use torc_core::model::storage::{BootState, CleanMarker};

use crate::cluster::{Cluster, DEFAULT, REDIS, put, target};

const HOUR_MS: u64 = 3_600_000;

/// The record of the one key there is, as a replica holds it.
fn exported(cluster: &Cluster) -> Record {
    let disk = cluster.disks.values().next().expect("a node");
    let record = disk.records.values().next().expect("one key");
    Record::clone(record)
}

fn import(cluster: &mut Cluster, bucket: BucketId, record: Record) -> Outcome {
    let command = Import {
        records: vec![(target(bucket, "k"), record)],
        options: Options::default(),
    };
    cluster.ask(cluster.names[0], Command::Import(command))
}

#[test]
fn a_cursor_into_another_bucket_is_refused() {
    let mut cluster = Cluster::new(3);
    let of = |bucket| RecordKey::new(bucket, 0, b"a", b"").to_bytes();
    for name in [of(REDIS), of(BucketId(u32::MAX)), Bytes::from_static(b"\0")] {
        let keys = Keys {
            bucket: DEFAULT,
            start: KeysStart::At(name),
            want: KeysWant::Records(10),
            options: Options::default(),
        };
        let outcome = cluster.ask(cluster.names[0], Command::Keys(keys));
        let Outcome::Failed(Failure {
            cause: Cause::BadRequest(text),
            ..
        }) = outcome
        else {
            panic!("{outcome:?}")
        };
        assert!(text.starts_with("the cursor is not one"), "{text}");
    }
}

#[test]
fn an_import_brings_no_clock_from_the_future_and_undoes_no_write() {
    let mut cluster = Cluster::new(3);
    cluster.put(cluster.names[0], REDIS, "k", "v", None);
    let Record::Lww(valid) = exported(&cluster) else {
        panic!("a record of an lww bucket")
    };
    let ahead = |ms| Hlc::at(Wall(cluster.now.wall.0 + ms));
    let mut cleared = valid.clone();
    cleared.cleared_at = ahead(HOUR_MS);
    let mut expires = valid.clone();
    expires.expiry.timestamp.hlc = Hlc(u64::MAX);
    let mut written = valid.clone();
    written.timestamp.hlc = ahead(CLOCK_AHEAD_MS_MAX + 2);
    let mut near = valid;
    near.timestamp.hlc = ahead(CLOCK_AHEAD_MS_MAX / 2);
    for forged in [cleared, expires, written] {
        let mut cluster = Cluster::new(3);
        for expected in ["v", "later"] {
            let outcome = import(&mut cluster, REDIS, Record::Lww(forged.clone()));
            assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
            let found = cluster.get(cluster.names[0], REDIS, "k");
            assert_eq!(found.siblings[0].value.data, expected);
            let highest = exported(&cluster).as_lww().expect("its kind").highest();
            assert!(highest.wall() <= cluster.now.wall, "{highest:?}");
            cluster.put(cluster.names[1], REDIS, "k", "later", None);
        }
    }
    let outcome = import(&mut cluster, REDIS, Record::Lww(near));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
}

#[test]
fn an_import_over_a_record_from_the_future_leaves_room_for_later_writes() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    cluster.clocks_off.insert(node, HOUR_MS as i64);
    cluster.put(node, REDIS, "k", "v", None);
    cluster.clocks_off.clear();
    let Record::Lww(mut forged) = exported(&cluster) else {
        panic!("a record of an lww bucket")
    };
    let held = forged.highest();
    forged.timestamp.hlc = Hlc((1 << 63) - 1);
    let outcome = import(&mut cluster, REDIS, Record::Lww(forged));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    assert_eq!(exported(&cluster).as_lww().expect("its kind").highest(), held);
}

#[test]
fn an_import_leaves_no_more_siblings_than_a_put_may() {
    let mut buckets = Bucket::initial();
    buckets[0].siblings_max = 3;
    let mut cluster = Cluster::with_buckets(3, 16, buckets);
    let mut elsewhere = Cluster::new(3);
    for value in ["a", "b", "c"] {
        elsewhere.put(elsewhere.names[1], DEFAULT, "k", value, None);
    }
    let brought = exported(&elsewhere);
    for _ in 0..2 {
        let outcome = import(&mut cluster, DEFAULT, brought.clone());
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    }
    elsewhere.put(elsewhere.names[1], DEFAULT, "k", "d", None);
    let outcome = import(&mut cluster, DEFAULT, exported(&elsewhere));
    let limited = matches!(
        &outcome,
        Outcome::Failed(failure) if matches!(failure.cause, Cause::TooManySiblings { limit: 3, actual: 4 })
    );
    assert!(limited, "{outcome:?}");
    assert_eq!(cluster.get(cluster.names[0], DEFAULT, "k").siblings.len(), 3);
}

/// The node's disk holds a clock reading of the year 10889, as from a client's forged context.
#[test]
fn a_node_whose_clock_was_driven_ahead_is_healthy_after_a_restart() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    let marker = CleanMarker {
        actor_epoch: ActorEpoch(5),
        key_epoch: 1,
        hlc: Hlc(u64::MAX),
        incarnation: 1,
    };
    cluster.cut(node);
    let boot = BootState {
        incarnation: 2,
        lineage: vec![1, 2],
        marker: Some(marker),
        ..BootState::default()
    };
    cluster.restart(node, boot);
    cluster.repair();
    cluster.run_for_ms(2_000);
    let ClientContext::Clock(written) = cluster.put(node, REDIS, "k", "v", None) else {
        panic!("an lww bucket")
    };
    assert!(
        written.wall().0 <= cluster.now.wall.0 + CLOCK_AHEAD_MS_MAX,
        "{written:?}"
    );
}

/// Forged contexts name dots that a replica never stamped: it must not conclude that it has lost data.
#[test]
fn a_context_beyond_what_a_replica_has_stamped_begins_no_rebuild() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let ClientContext::Dots(seen) = cluster.put(node, DEFAULT, "k", "v", None) else {
        panic!("a siblings bucket")
    };
    let beyond = seen.vector().iter().map(|&(actor, counter)| (actor, counter + 100));
    let forged = Context::from_parts(beyond, []);
    for asked in cluster.names.clone() {
        cluster.put(asked, DEFAULT, "k", "forged", Some(ClientContext::Dots(forged.clone())));
    }
    cluster.run_for_ms(5_000);
    assert!(cluster.nodes.values().all(|node| node.rebuilding().is_empty()));
    let found = cluster.get(node, DEFAULT, "k");
    cluster.put(node, DEFAULT, "k", "last", found.context);
    assert_eq!(cluster.get(node, DEFAULT, "k").siblings.len(), 1);
}

fn refusal(outcome: Outcome) -> Cause {
    match outcome {
        Outcome::Failed(failure) => failure.cause,
        other => panic!("{other:.300?}"),
    }
}

/// Without a limit the 32nd put would make a record that no frame can hold, and its partition could neither move nor be
/// rebuilt.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn puts_of_large_values_leave_a_record_that_can_be_sent() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let value = "v".repeat(1 << 20);
    (0..8).for_each(|_| drop(cluster.put(node, DEFAULT, "k", &value, None)));
    let one_more = cluster.ask(node, put(DEFAULT, "k", &value, None, Options::default()));
    assert_eq!(refusal(one_more), Cause::TooManySiblings { limit: 8, actual: 9 });
    let found = cluster.get(node, DEFAULT, "k");
    cluster.put(node, DEFAULT, "k", &value, found.context);
}

/// Two such puts must not make a context whose token is too long to be sent back, and that each honest put then adds
/// to.
#[test]
fn forged_contexts_leave_a_token_that_nodes_take() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let ClientContext::Dots(seen) = cluster.put(node, DEFAULT, "k", "v", None) else {
        panic!("a siblings bucket")
    };
    let actor = seen.vector()[0].0;
    for from in [1_000, 4_000] {
        let dots = (0..700).map(|at| from + 2 * at).map(|counter| Dot { actor, counter });
        let forged = Some(ClientContext::Dots(Context::from_parts([], dots)));
        cluster.ask(node, put(DEFAULT, "k", "forged", forged, Options::default()));
    }
    let token_chars = |context: &ClientContext| token::encode(context, &Seals::public().of_key("default", b"k")).len();
    for chars_max in [CONTEXT_TOKEN_CHARS_MAX, CONTEXT_TOKEN_CHARS_MAX, 200] {
        let context = cluster.get(node, DEFAULT, "k").context.expect("it was written");
        assert!(token_chars(&context) <= chars_max, "{}", token_chars(&context));
        cluster.put(node, DEFAULT, "k", "honest", Some(context));
    }
}

/// Counting siblings and entries is not enough: each of these records, once stored, would hurt its readers or its
/// replicas.
#[test]
fn an_import_is_held_to_all_limits_of_a_put() {
    let mut cluster = Cluster::new(3);
    cluster.put(cluster.names[0], DEFAULT, "k", "v", None);
    let Record::Siblings(valid) = exported(&cluster) else {
        panic!("a record of a siblings bucket")
    };
    let (dot, version) = valid.siblings[0].clone();
    let mut long_token = valid.clone();
    for key_epoch in u64::MAX - 99..u64::MAX {
        let actor = ActorId { key_epoch, ..dot.actor };
        let counter = u64::MAX;
        long_token.put(&Context::new(), Dot { actor, counter }, version.clone());
    }
    let mut long_type = valid.clone();
    if let Payload::Value(value) = &mut long_type.siblings[0].1.payload {
        value.content_type = "t".repeat(257).into();
    }
    let mut many_marks = valid;
    for order in 0..400 {
        let request = (ClientRequestId::parse("id").expect("short"), 1);
        many_marks.mark(RequestRecord::new(Hlc(order), Wall(0), request, dot));
    }
    for forged in [long_token, long_type, many_marks] {
        let cause = refusal(import(&mut cluster, DEFAULT, Record::Siblings(forged)));
        assert!(matches!(cause, Cause::BadRequest(_)), "{cause:?}");
    }
}

/// Replicas that can't hear one another may each stamp as much as puts may. A backup of that must be restorable.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_may_have_larger_siblings_than_one_replica_would_stamp() {
    let [mut cluster, mut elsewhere] = [(); 2].map(|()| Cluster::new(3));
    let value = "v".repeat(1 << 20);
    for _ in 0..5 {
        cluster.put(cluster.names[0], DEFAULT, "k", &value, None);
        elsewhere.put(elsewhere.names[1], DEFAULT, "k", &value, None);
    }
    let outcome = import(&mut cluster, DEFAULT, exported(&elsewhere));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    assert_eq!(cluster.get(cluster.names[0], DEFAULT, "k").siblings.len(), 10);
}

/// Merges can exceed every limit of a put, and a backup holds what they have made.
#[test]
fn a_bucket_that_is_being_restored_takes_a_record_beyond_the_limits_of_a_put() {
    let mut buckets = Bucket::initial();
    buckets[0].is_hidden = true;
    let mut cluster = Cluster::with_buckets(3, 16, buckets);
    let mut elsewhere = Cluster::new(3);
    elsewhere.put(elsewhere.names[0], DEFAULT, "k", "v", None);
    let Record::Siblings(mut record) = exported(&elsewhere) else {
        panic!("a record of a siblings bucket")
    };
    let (dot, version) = record.siblings[0].clone();
    for key_epoch in u64::MAX - 200..u64::MAX {
        let actor = ActorId { key_epoch, ..dot.actor };
        let counter = u64::MAX;
        record.put(&Context::new(), Dot { actor, counter }, version.clone());
    }
    refusal(import(&mut elsewhere, DEFAULT, Record::Siblings(record.clone())));
    let outcome = import(&mut cluster, DEFAULT, Record::Siblings(record));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    assert_eq!(cluster.get(cluster.names[0], DEFAULT, "k").siblings.len(), 201);
}
