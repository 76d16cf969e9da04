//! Sloppy quorums: a put that no replica can stamp is stamped by a fallback.

use torc_core::available::hinted_handoff::HintLimits;
use torc_core::base::id::{BucketId, ClientRequestId, NodeId};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome, Written};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Input;

use crate::ask::quorums;
use crate::asked_runs::keys_alike;
use crate::basics::values;
use crate::cluster::{Cluster, DEFAULT, REDIS, get, put};

const TWO: Options = quorums(None, Some(QuorumSize::Count(2)));

/// Five nodes of which the three replicas of the key `k` are cut off; the replicas, and the other two.
fn without_replicas(bucket: BucketId) -> (Cluster, Vec<NodeId>, Vec<NodeId>) {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(bucket, "k");
    assert_eq!((replicas.len(), others.len()), (3, 2));
    for &replica in &replicas {
        cluster.cut(replica);
    }
    (cluster, replicas, others)
}

fn written(outcome: Outcome) -> Written {
    match outcome {
        Outcome::Written(written) => written,
        other => panic!("a put gave {other:?}"),
    }
}

fn failed(outcome: Outcome) -> Failure {
    match outcome {
        Outcome::Failed(failure) => failure,
        other => panic!("it was to fail, and gave {other:?}"),
    }
}

/// Brings everybody back, and lets hinted handoff finish.
fn back_together(cluster: &mut Cluster) {
    cluster.repair();
    cluster.run_for_ms(20_000);
    let pending: u64 = cluster.nodes.values().map(|node| node.hints().pending()).sum();
    assert_eq!(pending, 0);
}

#[test]
fn a_put_that_no_replica_can_take_is_stamped_by_a_fallback_and_reaches_the_replicas() {
    let (mut cluster, replicas, others) = without_replicas(DEFAULT);
    let first = written(cluster.ask(others[1], put(DEFAULT, "k", "first", None, TWO)));
    assert_eq!((first.answered.answered, first.answered.sloppy), (2, true));
    let second = written(cluster.ask(others[0], put(DEFAULT, "k", "second", Some(first.context), TWO)));
    let beside = written(cluster.ask(others[0], put(DEFAULT, "k", "beside", None, TWO)));
    let Outcome::Found(found) = cluster.ask(others[1], get(DEFAULT, "k", Options::default())) else {
        panic!("two fallbacks hold it")
    };
    assert_eq!(values(&found), ["beside", "second"]);
    back_together(&mut cluster);
    let held: Vec<_> = replicas
        .iter()
        .map(|replica| cluster.disks[replica].records.clone())
        .collect();
    assert!(held[0].len() == 1 && held[0] == held[1] && held[1] == held[2]);
    assert!(others.iter().all(|node| cluster.disks[node].records.is_empty()));
    let found = cluster.get(replicas[0], DEFAULT, "k");
    assert_eq!(values(&found), ["beside", "second"]);
    // Each of the two contexts covers its own value alone.
    cluster.put(replicas[1], DEFAULT, "k", "third", Some(second.context));
    assert_eq!(values(&cluster.get(replicas[2], DEFAULT, "k")), ["beside", "third"]);
    cluster.put(replicas[1], DEFAULT, "k", "fourth", Some(beside.context));
    assert_eq!(values(&cluster.get(replicas[2], DEFAULT, "k")), ["fourth", "third"]);
}

#[test]
fn a_put_that_a_fallback_stamped_replaces_what_its_client_had_seen_at_the_replicas() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(DEFAULT, "k");
    let before = cluster.put(replicas[0], DEFAULT, "k", "before", None);
    replicas.iter().for_each(|&replica| cluster.cut(replica));
    written(cluster.ask(others[0], put(DEFAULT, "k", "after", Some(before), TWO)));
    back_together(&mut cluster);
    assert_eq!(values(&cluster.get(replicas[2], DEFAULT, "k")), ["after"]);
}

#[test]
fn a_last_writer_is_the_last_whoever_stamped() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(REDIS, "k");
    cluster.put(replicas[0], REDIS, "k", "one", None);
    replicas.iter().for_each(|&replica| cluster.cut(replica));
    for (node, value) in [(others[0], "two"), (others[1], "three"), (others[0], "four")] {
        let put = written(cluster.ask(node, put(REDIS, "k", value, None, TWO)));
        assert!(matches!(put.context, ClientContext::Clock(_)));
    }
    back_together(&mut cluster);
    assert_eq!(values(&cluster.get(replicas[1], REDIS, "k")), ["four"]);
    cluster.put(replicas[2], REDIS, "k", "five", None);
    assert_eq!(values(&cluster.get(others[0], REDIS, "k")), ["five"]);
}

#[test]
fn strict_puts_and_more_answers_than_nodes_are_refused_before_anything_is_written() {
    let (mut cluster, _, others) = without_replicas(DEFAULT);
    let strict = Options { strict: true, ..TWO };
    let three = Options {
        write: Some(QuorumSize::Count(3)),
        ..TWO
    };
    for (options, needed, answered) in [(strict, 2, 0), (three, 3, 2)] {
        let failure = failed(cluster.ask(others[0], put(DEFAULT, "k", "v", None, options)));
        assert_eq!(failure.certainty, Certainty::NotApplied);
        let n = 3;
        assert_eq!(failure.cause, Cause::NotEnoughReplicas { needed, answered, n });
    }
    back_together(&mut cluster);
    assert!(cluster.get(others[0], DEFAULT, "k").context.is_none());
}

#[test]
fn a_request_that_one_fallback_answered_is_answered_the_same_by_the_other_and_by_the_replicas() {
    let (mut cluster, replicas, others) = without_replicas(DEFAULT);
    let repeat = || {
        let Command::Put(mut put) = put(DEFAULT, "k", "v", None, TWO) else {
            unreachable!()
        };
        put.request = ClientRequestId::parse("order-1");
        Command::Put(put)
    };
    let first = written(cluster.ask(others[0], repeat()));
    let again = written(cluster.ask(others[1], repeat()));
    assert_eq!(first.context, again.context);
    back_together(&mut cluster);
    let at_replica = written(cluster.ask(replicas[2], repeat()));
    assert_eq!(first.context, at_replica.context);
    assert_eq!(values(&cluster.get(replicas[0], DEFAULT, "k")), ["v"]);
}

/// What was stamped before is delivered and forgotten here; the actor goes on all the same, or every outage would leave
/// an entry in the context for good.
#[test]
fn a_fallback_goes_on_with_its_actor_after_it_has_handed_over() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(DEFAULT, "k");
    let mut context = None;
    for outage in 0..3 {
        replicas.iter().for_each(|&replica| cluster.cut(replica));
        let value = format!("v{outage}");
        let put = written(cluster.ask(others[0], put(DEFAULT, "k", &value, context, TWO)));
        context = Some(put.context);
        back_together(&mut cluster);
        assert_eq!(values(&cluster.get(replicas[1], DEFAULT, "k")), [value]);
    }
    let record = cluster.disks[&replicas[0]]
        .records
        .values()
        .next()
        .expect("one key")
        .clone();
    let seen = &record.as_siblings().expect("a siblings bucket").seen;
    assert_eq!(seen.entries(), 1, "{seen:?}");
}

#[test]
fn a_fallback_without_room_leaves_it_to_the_next() {
    let (mut cluster, _, others) = without_replicas(DEFAULT);
    let limits = HintLimits {
        bytes_max: 0,
        ..HintLimits::default()
    };
    cluster
        .nodes
        .get_mut(&others[0])
        .expect("a node")
        .set_hint_limits(limits);
    let one = Options {
        write: Some(QuorumSize::One),
        ..TWO
    };
    written(cluster.ask(others[1], put(DEFAULT, "k", "v", None, one)));
}

#[test]
fn fallbacks_that_are_all_full_refuse_writes_and_keep_those_that_they_have_acknowledged() {
    let (mut cluster, replicas, others) = without_replicas(DEFAULT);
    written(cluster.ask(others[0], put(DEFAULT, "k", "kept", None, TWO)));
    for node in cluster.nodes.values_mut() {
        node.set_hint_limits(HintLimits {
            bytes_max: node.hints().bytes(),
            ..HintLimits::default()
        });
    }
    failed(cluster.ask(others[0], put(DEFAULT, "k", "refused", None, TWO)));
    back_together(&mut cluster);
    assert_eq!(values(&cluster.get(replicas[0], DEFAULT, "k")), ["kept"]);
}

#[test]
fn hints_beyond_their_age_stay_until_w_replicas_have_them() {
    let (mut cluster, replicas, others) = without_replicas(DEFAULT);
    let limits = HintLimits {
        age_ms_max: 1_000,
        ..HintLimits::default()
    };
    cluster.nodes.values_mut().for_each(|node| node.set_hint_limits(limits));
    written(cluster.ask(others[0], put(DEFAULT, "k", "v", None, TWO)));
    let has_hints = |cluster: &Cluster, node| cluster.nodes[node].hints().pending() > 0;
    for &replica in &replicas[1..] {
        cluster.run_for_ms(45_000);
        assert!(others.iter().all(|node| has_hints(&cluster, node)));
        cluster.bring_back(replica);
    }
    cluster.run_until(|cluster| !others.iter().any(|node| has_hints(cluster, node)));
    assert!(replicas[1..].iter().all(|node| cluster.disks[node].records.len() == 1));
}

#[test]
fn where_all_replicas_are_full_nobody_stands_in() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(DEFAULT, "k");
    for &replica in &replicas {
        let full = StoreHealth {
            space: DiskSpace::Scarce,
            ..StoreHealth::default()
        };
        cluster.step(replica, Input::StoreHealth(full));
    }
    let failure = failed(cluster.ask(others[0], put(DEFAULT, "k", "v", None, TWO)));
    assert_eq!(
        (failure.cause, failure.certainty),
        (Cause::DiskFull, Certainty::NotApplied)
    );
    // Two that are away and a full one are another matter.
    cluster.cut(replicas[0]);
    cluster.cut(replicas[1]);
    let put = written(cluster.ask(others[0], put(DEFAULT, "k", "v", None, TWO)));
    assert!(put.answered.sloppy);
}

/// More than are looked at in one step.
const HINTS: usize = 2_500;

/// Hints that wait for unreachable replicas must not all be scanned every second.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn hints_that_wait_for_other_replicas_are_seldom_looked_at() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(DEFAULT, "k0");
    cluster.cut(replicas[1]);
    cluster.cut(replicas[2]);
    let keys = keys_alike(&cluster, HINTS);
    let all = Options {
        write: Some(QuorumSize::Count(3)),
        ..TWO
    };
    for key in &keys {
        written(cluster.ask(replicas[0], put(DEFAULT, key, "v", None, all)));
    }
    cluster.cut(replicas[0]);
    cluster.bring_back(replicas[2]);
    cluster.run_for_ms(10_000);
    assert!(
        replicas[2..]
            .iter()
            .all(|replica| cluster.disks[replica].records.len() == HINTS)
    );
    let looked_at = |cluster: &Cluster| -> u64 {
        let fallbacks = others.iter().map(|node| cluster.nodes[node].stats().hints_looked_at);
        fallbacks.sum()
    };
    let before = looked_at(&cluster);
    cluster.run_for_ms(60_000);
    let looked_at = looked_at(&cluster) - before;
    assert!(looked_at <= 3 * HINTS as u64, "{looked_at} in a minute");
    back_together(&mut cluster);
}

/// It can't compare replicas that it does not have, so `dirty_ranges` must fall to 0 without that.
#[test]
fn a_node_that_stamped_for_others_knows_of_nothing_that_differs_once_they_are_back() {
    let (mut cluster, _, others) = without_replicas(DEFAULT);
    written(cluster.ask(others[0], put(DEFAULT, "k", "v", None, TWO)));
    back_together(&mut cluster);
    cluster.run_for_ms(60_000);
    for node in cluster.nodes.values() {
        assert_eq!(node.anti_entropy().dirty_ranges, 0);
    }
}
