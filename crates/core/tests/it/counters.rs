//! Counters and sets of a merging bucket, written at replicas that don't hear one another.

use std::sync::Arc;

use torc_core::base::id::{BucketId, NodeId};
use torc_core::base::limits::SHARES_MAX;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::{LwwRecord, Record, Share, Shares, Timestamp, codec};
use torc_core::model::command::{Clear, Command, Import, Options, UpdateKey, ViewKey};
use torc_core::model::keyspace::{ExpireIf, KeyView, Position, Update, UpdateReply, Want};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::BootState;

use crate::ask::strict;
use crate::cluster::{Cluster, REDIS, get, put, target};

const VOTES: BucketId = BucketId(10);
const GRACE_MS: u64 = 8_000;
const EVERYWHERE: Options = strict(Some(QuorumSize::All), Some(QuorumSize::All));

/// Three replicas of one partition, each of which can work alone, in the order of the ring.
fn cluster() -> (Cluster, [NodeId; 3]) {
    let mut buckets = Bucket::initial();
    buckets.push(Bucket {
        r: QuorumSize::One,
        w: QuorumSize::One,
        ..Bucket::available(VOTES, "votes", Conflict::Merge)
    });
    let mut cluster = Cluster::with_buckets(3, 1, buckets);
    (cluster.nodes.values_mut()).for_each(|node| node.set_gc_grace_ms(GRACE_MS));
    let replicas = cluster.preference_list(VOTES, "k").0.try_into();
    (cluster, replicas.expect("three replicas"))
}

fn try_update(cluster: &mut Cluster, node: NodeId, key: &str, update: Update) -> Outcome {
    cluster.run_for_ms(20);
    let target = target(VOTES, key);
    let options = Options::default();
    let command = UpdateKey {
        target,
        update,
        options,
    };
    cluster.ask(node, Command::Update(command))
}

#[track_caller]
fn update(cluster: &mut Cluster, node: NodeId, update: Update) -> i64 {
    match try_update(cluster, node, "k", update) {
        Outcome::Updated(UpdateReply::Integer(number), _) => number,
        other => panic!("{other:?}"),
    }
}

fn by(by: i64) -> Update {
    Update::Incr { by, expires_at: None }
}

fn expire_in(cluster: &Cluster, ms: u64) -> Update {
    Update::Expire {
        at: Wall(cluster.now.wall.0 + ms),
        condition: ExpireIf::Always,
    }
}

/// What all replicas together show, once they are connected again.
fn total(cluster: &mut Cluster) -> Option<String> {
    cluster.repair();
    cluster.run_for_ms(1_000);
    let Outcome::Found(found) = cluster.ask(cluster.names[0], get(VOTES, "k", EVERYWHERE)) else {
        panic!("a read has failed")
    };
    let value = found.siblings.first().map(|sibling| sibling.value.data.to_vec());
    value.map(|value| String::from_utf8(value).expect("a number"))
}

fn record(cluster: &Cluster, node: NodeId) -> Record {
    Record::clone(&cluster.disks[&node].records[&cluster.name(VOTES, "k")])
}

fn shares(record: &Record) -> usize {
    let registers = record.as_lww().expect("registers");
    registers.shares.as_slice().len() + registers.observed_shares().len()
}

/// A record with a share of one increment for each clock.
fn counter(clocks: impl IntoIterator<Item = Hlc>) -> Record {
    let share = |hlc| Share {
        began: Timestamp { hlc, ..Timestamp::ZERO },
        steps: 1,
        sum: 1,
    };
    Record::Lww(LwwRecord {
        shares: Shares::from_sorted(clocks.into_iter().map(share).collect()).expect("sorted"),
        ..LwwRecord::default()
    })
}

/// Changes a disk behind its node's back.
fn store(cluster: &mut Cluster, node: NodeId, record: Record) {
    let name = cluster.name(VOTES, "k");
    (cluster.disks.get_mut(&node).expect("a disk").records).insert(name, Arc::new(record));
}

fn import(cluster: &mut Cluster, bucket: BucketId, record: Record) -> Outcome {
    let records = vec![(target(bucket, "k"), record)];
    let options = EVERYWHERE;
    cluster.ask(cluster.names[0], Command::Import(Import { records, options }))
}

#[test]
fn increments_on_both_sides_add_up_and_each_coordinator_keeps_one_share() {
    let (mut cluster, [a, b, _]) = cluster();
    cluster.put(a, VOTES, "k", "100", None);
    cluster.cut(b);
    for round in 1..=3 {
        assert_eq!(update(&mut cluster, a, by(1)), 100 + round);
        assert_eq!(update(&mut cluster, b, by(10)), 100 + 10 * round);
    }
    assert_eq!(total(&mut cluster).as_deref(), Some("133"));
    assert_eq!(shares(&record(&cluster, a)), 2);
}

#[test]
fn a_reset_takes_the_shares_that_began_before_it_with_what_is_added_to_them_later() {
    let (mut cluster, [a, b, c]) = cluster();
    cluster.cut(b);
    cluster.cut(c);
    update(&mut cluster, b, by(1));
    cluster.run_for_ms(20);
    cluster.ask(a, put(VOTES, "k", "1000", None, Options::default()));
    update(&mut cluster, b, by(10));
    update(&mut cluster, c, by(100));
    assert_eq!(total(&mut cluster).as_deref(), Some("1100"));
}

#[test]
fn a_share_of_a_fast_clock_does_not_outlast_a_later_reset() {
    let (mut cluster, [a, b, _]) = cluster();
    // A clock that is so far ahead does not spread to the other nodes.
    let ahead = counter([Hlc::at(Wall(cluster.now.wall.0 + 3_600_000))]);
    store(&mut cluster, b, ahead);
    cluster.ask(a, put(VOTES, "k", "0", None, EVERYWHERE));
    assert_eq!(cluster.nodes[&a].stats().restamps, 1);
    assert_eq!(total(&mut cluster).as_deref(), Some("0"));
}

#[test]
fn two_sides_that_start_an_expired_counter_again_keep_both_counts() {
    let (mut cluster, [a, b, _]) = cluster();
    update(&mut cluster, a, by(1000));
    let expire = expire_in(&cluster, 1_000);
    update(&mut cluster, a, expire);
    cluster.cut(b);
    cluster.run_for_ms(2_000);
    for (node, step) in [(a, 1), (b, 10)] {
        assert_eq!(update(&mut cluster, node, by(step)), step);
        let expire = expire_in(&cluster, 60_000);
        update(&mut cluster, node, expire);
    }
    assert_eq!(total(&mut cluster).as_deref(), Some("11"));
}

#[test]
fn what_was_counted_after_an_unknown_expiry_stays_and_a_new_expiry_brings_nothing_back() {
    let (mut cluster, [a, b, _]) = cluster();
    cluster.cut(b);
    update(&mut cluster, a, by(1000));
    let expire = expire_in(&cluster, 1_000);
    update(&mut cluster, a, expire);
    cluster.run_for_ms(2_000);
    update(&mut cluster, b, by(1));
    assert_eq!(total(&mut cluster).as_deref(), Some("1"));
    let expire = expire_in(&cluster, 60_000);
    update(&mut cluster, a, expire);
    assert_eq!(update(&mut cluster, a, by(1)), 2);
}

#[test]
fn the_last_add_or_remove_of_each_member_wins() {
    let (mut cluster, [a, b, _]) = cluster();
    let names = |names: &[&'static str]| names.iter().map(|&name| name.into()).collect();
    update(&mut cluster, a, Update::SetAdd(names(&["x", "y"])));
    cluster.cut(b);
    assert_eq!(update(&mut cluster, a, Update::SetRemove(names(&["x"]))), 1);
    assert_eq!(update(&mut cluster, b, Update::SetAdd(names(&["x", "y", "z"]))), 1);
    assert_eq!(update(&mut cluster, a, Update::SetRemove(names(&["y", "z"]))), 1);
    cluster.repair();
    cluster.run_for_ms(1_000);
    let view = ViewKey {
        target: target(VOTES, "k"),
        want: Want::AllFields(Position::default()),
        options: EVERYWHERE,
    };
    let Outcome::View(view, _) = cluster.ask(a, Command::View(view)) else {
        panic!("a read has failed")
    };
    let KeyView::Set { fields, .. } = *view else {
        panic!("{view:?}")
    };
    assert_eq!(Vec::from_iter(fields.into_iter().map(|field| field.0)), ["x", "z"]);
}

#[test]
fn fields_that_have_outlived_a_delete_keep_their_type() {
    let hash = Update::HashSet(vec![("f".into(), "v".into())]);
    let set = Update::SetAdd(vec!["m".into()]);
    for (own, other) in [(&hash, &set), (&set, &hash), (&hash, &by(1))] {
        let (mut cluster, [a, b, _]) = cluster();
        update(&mut cluster, a, own.clone());
        cluster.cut(b);
        update(&mut cluster, a, Update::Del);
        update(&mut cluster, b, own.clone());
        cluster.repair();
        cluster.run_until(Cluster::disks_agree);
        let outcome = try_update(&mut cluster, a, "k", other.clone());
        let is_refused = matches!(&outcome, Outcome::Failed(failure) if failure.cause == Cause::WrongType);
        assert!(is_refused, "{outcome:?}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_hundred_crashes_leave_an_exact_total_in_a_short_record() {
    let (mut cluster, [a, ..]) = cluster();
    let mut bytes_max = 0;
    for crash in 1..=100 {
        cluster.cut(a);
        let boot = BootState {
            incarnation: 1 + crash,
            lineage: (0..=crash).map(|boot| 99 + u64::from(a.0) + boot).collect(),
            replica_states: cluster.all_complete(a).into_iter().collect(),
            ..BootState::default()
        };
        cluster.restart(a, boot);
        cluster.repair();
        cluster.run_for_ms(2_000);
        assert_eq!(update(&mut cluster, a, by(1)), crash as i64);
        bytes_max = bytes_max.max(codec::encode(&record(&cluster, a)).len());
    }
    assert_eq!(total(&mut cluster).as_deref(), Some("100"));
    assert!((400..800).contains(&bytes_max), "{bytes_max} bytes");
}

#[test]
fn a_counter_that_cannot_be_folded_refuses_at_its_limit_and_recovers_by_itself() {
    let (mut cluster, [a, b, _]) = cluster();
    import(&mut cluster, VOTES, counter((1..=SHARES_MAX as u64).map(Hlc)));
    cluster.cut(b);
    for _ in 0..2 {
        let Outcome::Failed(failure) = try_update(&mut cluster, a, "k", by(1)) else {
            panic!("it has counted")
        };
        assert!(matches!(failure.cause, Cause::BadRequest(text) if text.contains("1000 shares")));
    }
    cluster.repair();
    cluster.run_for_ms(1_000);
    try_update(&mut cluster, a, "k", by(0));
    assert_eq!(update(&mut cluster, a, by(1)), 1_001);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn failed_folds_are_remembered_until_one_succeeds_or_none_is_tried() {
    let (mut cluster, [a, b, _]) = cluster();
    let failed = |cluster: &Cluster| Vec::from_iter(cluster.nodes[&a].failed_folds().map(|(failed, _)| failed));
    import(&mut cluster, VOTES, counter((1..=20).map(Hlc)));
    cluster.cut(b);
    update(&mut cluster, a, by(1));
    cluster.run_for_ms(60_000);
    update(&mut cluster, a, by(1));
    let [fold] = failed(&cluster)[..] else {
        panic!("one counter has failed")
    };
    // The imported shares follow timestamps, and are folded apart from the new one.
    assert_eq!((fold.bucket, fold.shares), (VOTES, 20));
    assert!(fold.first_at.ms_until(fold.last_at) >= 50_000, "{fold:?}");

    cluster.run_for_ms(610_000);
    assert_eq!(failed(&cluster), []);
    update(&mut cluster, a, by(1));
    assert_eq!(failed(&cluster).len(), 1);
    cluster.repair();
    cluster.run_for_ms(5_000);
    update(&mut cluster, a, by(1));
    assert_eq!(failed(&cluster), []);
}

/// The two exports have the same share, with different steps.
#[test]
fn a_share_that_an_import_has_brought_back_is_not_extended() {
    let (mut cluster, [a, ..]) = cluster();
    update(&mut cluster, a, by(1));
    let first = record(&cluster, a);
    update(&mut cluster, a, by(1000));
    let second = record(&cluster, a);
    update(&mut cluster, a, Update::Del);
    cluster.run_for_ms(120_000);
    assert!(cluster.disks[&a].records.is_empty());
    import(&mut cluster, VOTES, first);
    assert_eq!(update(&mut cluster, a, by(10)), 11);
    import(&mut cluster, VOTES, second);
    assert_eq!(total(&mut cluster).as_deref(), Some("1011"));
}

#[test]
fn an_import_brings_the_whole_count_although_a_flush_lies_between_its_shares() {
    let (mut source, [a, b, _]) = cluster();
    let (mut cluster, _) = cluster();
    update(&mut source, a, by(1));
    cluster.run_for_ms(1_000);
    let bucket = VOTES;
    let options = EVERYWHERE;
    cluster.ask(a, Command::Clear(Clear { bucket, options }));
    source.cut(b);
    source.run_for_ms(2_000);
    update(&mut source, b, by(10));
    for _ in 0..2 {
        import(&mut cluster, VOTES, record(&source, b));
        assert_eq!(total(&mut cluster).as_deref(), Some("11"));
    }
    let Outcome::Failed(failure) = import(&mut cluster, REDIS, record(&source, b)) else {
        panic!("a bucket that does not merge has taken shares")
    };
    assert!(matches!(failure.cause, Cause::BadRequest(text) if text.contains("no counters")));
}

/// Lets the dead key go through one round of tombstone GC, whose order `node` misses.
fn collect_without(cluster: &mut Cluster, primary: NodeId, node: NodeId) {
    let name = cluster.name(VOTES, "k");
    let old = record(cluster, node);
    cluster.run_for_ms(10_000);
    cluster.run_until(|cluster| {
        cluster.disks[&primary]
            .records
            .get(&name)
            .is_none_or(|now| **now != old)
    });
    store(cluster, node, old);
}

#[test]
fn an_expired_count_becomes_a_tombstone_first_which_a_late_copy_cannot_undo() {
    let (mut cluster, [a, b, _]) = cluster();
    cluster.put(a, VOTES, "k", "1000", None);
    update(&mut cluster, a, by(100));
    let expire = expire_in(&cluster, 1_000);
    update(&mut cluster, a, expire);
    collect_without(&mut cluster, a, b);
    update(&mut cluster, a, by(1));
    let expire = expire_in(&cluster, 60_000);
    update(&mut cluster, a, expire);
    assert_eq!(total(&mut cluster).as_deref(), Some("1"));
}

#[test]
fn a_late_copy_of_an_emptied_set_gives_a_new_counter_no_expiry() {
    let (mut cluster, [a, b, _]) = cluster();
    update(&mut cluster, a, Update::SetAdd(vec!["x".into()]));
    let expire = expire_in(&cluster, 150_000);
    update(&mut cluster, a, expire);
    update(&mut cluster, a, Update::SetRemove(vec!["x".into()]));
    cluster.run_until(|cluster| cluster.disks[&a].records.len() == 1);
    collect_without(&mut cluster, a, b);
    cluster.cut(b);
    update(&mut cluster, a, by(1));
    cluster.run_for_ms(150_000);
    assert_eq!(total(&mut cluster).as_deref(), Some("1"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn counters_that_keep_expiring_level_off() {
    let (mut cluster, [a, ..]) = cluster();
    cluster.run_for_ms(61_000);
    let held = |cluster: &Cluster| cluster.disks.values().map(|disk| disk.records.len()).max();
    for second in 0..150 {
        for number in 0..10 {
            let expires_at = Some(Wall(cluster.now.wall.0 + 1_000));
            let key = format!("{second}.{number}");
            try_update(&mut cluster, a, &key, Update::Incr { by: 1, expires_at });
        }
        cluster.run_for_ms(800);
        assert!(held(&cluster) < Some(45 * 10), "{:?} records", held(&cluster));
    }
    cluster.run_for_ms(50_000);
    assert_eq!(held(&cluster), Some(0));
}
