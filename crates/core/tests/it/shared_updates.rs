//! Coalesced updates: updates of one key that wait for one another share a read and a sync, and are answered as if each
//! had had its turn.

use bytes::Bytes;
use torc_core::base::id::{NodeId, RequestId};
use torc_core::model::command::{Command, Options, UpdateKey};
use torc_core::model::keyspace::{Steps, Update, UpdateReply};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_core::model::quorum::QuorumSize;

use crate::cluster::{Cluster, REDIS, put, target};

fn cluster() -> (Cluster, NodeId) {
    let cluster = Cluster::new(3);
    let replica = cluster.preference_list(REDIS, "k").0[0];
    (cluster, replica)
}

fn begin(cluster: &mut Cluster, replica: NodeId, update: Update, options: Options) -> RequestId {
    let target = target(REDIS, "k");
    let command = UpdateKey {
        target,
        update,
        options,
    };
    cluster.begin(replica, Command::Update(command))
}

fn begin_all(cluster: &mut Cluster, replica: NodeId, updates: Vec<Update>) -> Vec<RequestId> {
    let begun = updates.into_iter();
    begun
        .map(|update| begin(cluster, replica, update, Options::default()))
        .collect()
}

fn set(field: &'static str) -> Update {
    Update::HashSet(vec![(Bytes::from_static(field.as_bytes()), Bytes::from_static(b"v"))])
}

fn replies(cluster: &mut Cluster, asked: &[RequestId]) -> Vec<UpdateReply> {
    let outcomes = asked.iter().map(|&id| cluster.outcome(id));
    outcomes
        .map(|outcome| match outcome {
            Some(Outcome::Updated(reply, _)) => reply,
            other => panic!("{other:?}"),
        })
        .collect()
}

fn failure(cluster: &mut Cluster, id: RequestId) -> Failure {
    match cluster.outcome(id) {
        Some(Outcome::Failed(failure)) => failure,
        other => panic!("{other:?}"),
    }
}

fn carried(cluster: &Cluster, replica: NodeId) -> u64 {
    cluster.nodes[&replica].stats().updates_carried
}

#[test]
fn those_that_wait_share_one_commit_and_each_sees_the_one_before() {
    let (mut cluster, replica) = cluster();
    // The first is alone with its read; the second takes the others along.
    let asked = begin_all(
        &mut cluster,
        replica,
        vec![set("a"), set("b"), set("b"), set("a"), set("c")],
    );
    cluster.run_for_ms(100);
    let expected = [1, 1, 0, 0, 1].map(UpdateReply::Integer);
    assert_eq!(replies(&mut cluster, &asked), expected);
    assert_eq!(carried(&cluster, replica), 3);
}

#[test]
fn another_kind_keeps_its_turn_and_ends_the_company() {
    let (mut cluster, replica) = cluster();
    let asked = begin_all(
        &mut cluster,
        replica,
        vec![set("a"), set("b"), set("c"), Update::Del, set("d")],
    );
    cluster.run_for_ms(100);
    let expected = [1, 1, 1, 1, 1].map(UpdateReply::Integer);
    assert_eq!(replies(&mut cluster, &asked), expected);
    let gone = ["a", "b", "c"].map(|field| Bytes::from_static(field.as_bytes()));
    let asked = begin_all(&mut cluster, replica, vec![Update::HashDel(gone.to_vec())]);
    cluster.run_for_ms(100);
    assert_eq!(
        replies(&mut cluster, &asked),
        [UpdateReply::Integer(0)],
        "d alone came after"
    );
    assert_eq!(carried(&cluster, replica), 1);
}

#[test]
fn one_that_is_refused_costs_the_others_nothing() {
    let (mut cluster, replica) = cluster();
    let append = |bytes: usize| Update::Append(Bytes::from(vec![b'x'; bytes]));
    let most = 1 << 20;
    let asked = begin_all(&mut cluster, replica, vec![append(most - 2)]);
    cluster.run_for_ms(100);
    assert_eq!(replies(&mut cluster, &asked), [UpdateReply::Integer(most as i64 - 2)]);
    let asked = begin_all(&mut cluster, replica, vec![append(0), append(1), append(2), append(1)]);
    cluster.run_for_ms(100);
    let refused = failure(&mut cluster, asked[2]);
    assert!(matches!(refused.cause, Cause::ValueTooLarge { .. }), "{refused:?}");
    assert_eq!(refused.certainty, Certainty::NotApplied);
    let expected = [2, 1, 0].map(|less| UpdateReply::Integer(most as i64 - less));
    assert_eq!(replies(&mut cluster, &[asked[0], asked[1], asked[3]]), expected);
    assert_eq!(carried(&cluster, replica), 2);
}

#[test]
fn who_wants_to_be_surer_or_has_a_longer_timeout_waits_for_its_turn() {
    let (mut cluster, replica) = cluster();
    let within = |timeout_ms| Options {
        timeout_ms: Some(timeout_ms),
        ..Options::default()
    };
    let sure = Options {
        write: Some(QuorumSize::All),
        ..Options::default()
    };
    let asked = [
        begin(&mut cluster, replica, set("a"), Options::default()),
        begin(&mut cluster, replica, set("b"), Options::default()),
        begin(&mut cluster, replica, set("c"), sure),
        begin(&mut cluster, replica, set("d"), within(300)),
        begin(&mut cluster, replica, set("e"), within(1_400)),
        begin(&mut cluster, replica, set("f"), within(1_300)),
    ];
    cluster.run_for_ms(100);
    assert_eq!(replies(&mut cluster, &asked), [1; 6].map(UpdateReply::Integer));
    // f goes with e, which would wait more than a second longer than d.
    assert_eq!(carried(&cluster, replica), 1);
}

#[test]
fn what_went_along_is_unknown_when_its_time_is_up_and_what_waits_was_not_applied() {
    let (mut cluster, replica) = cluster();
    let others: Vec<NodeId> = cluster.names.iter().copied().filter(|&node| node != replica).collect();
    cluster.silent.extend(others);
    let options = |timeout_ms| Options {
        read: Some(QuorumSize::Count(1)),
        write: Some(QuorumSize::All),
        timeout_ms: Some(timeout_ms),
        ..Options::default()
    };
    let first = begin(&mut cluster, replica, set("a"), options(200));
    let [leads, coalesces] = ["b", "c"].map(|field| begin(&mut cluster, replica, set(field), options(2_000)));
    cluster.run_for_ms(1_000);
    assert_eq!(failure(&mut cluster, first).certainty, Certainty::Unknown);
    let waits = begin(&mut cluster, replica, set("d"), options(300));
    cluster.run_for_ms(500);
    assert_eq!(failure(&mut cluster, waits).certainty, Certainty::NotApplied);
    assert_eq!(carried(&cluster, replica), 1);
    cluster.run_for_ms(1_000);
    for id in [leads, coalesces] {
        assert_eq!(failure(&mut cluster, id).certainty, Certainty::Unknown);
    }
    assert_eq!(cluster.nodes[&replica].in_flight(), 0);
}

#[test]
fn a_field_that_cannot_be_read_keeps_waiting_only_those_that_ask_for_it() {
    let (mut cluster, replica) = cluster();
    let asked = begin_all(&mut cluster, replica, vec![set("b")]);
    cluster.run_for_ms(100);
    assert_eq!(replies(&mut cluster, &asked), [UpdateReply::Integer(1)]);
    let disk = cluster.disks.get_mut(&replica).expect("its disk");
    let field = disk.records.keys().find(|key| key.sort_key() == b"\x01b").cloned();
    disk.unreadable.insert(field.expect("the field"));
    let of_all = Options {
        read: Some(QuorumSize::All),
        ..Options::default()
    };
    let fields = ["a", "c", "b", "d", "e", "f"];
    let asked = fields.map(|field| begin(&mut cluster, replica, set(field), of_all));
    cluster.run_for_ms(100);
    assert_eq!(failure(&mut cluster, asked[2]).certainty, Certainty::NotApplied);
    let others = [0, 1, 3, 4, 5].map(|at| asked[at]);
    assert_eq!(replies(&mut cluster, &others), [1; 5].map(UpdateReply::Integer));
    // c went alone after all, for b could not be read; d took the last two along.
    assert_eq!(carried(&cluster, replica), 2);
}

#[test]
fn few_go_along_where_each_copies_a_long_string() {
    let (mut cluster, replica) = cluster();
    let append = |bytes: usize| Update::Append(Bytes::from(vec![b'x'; bytes]));
    let asked = begin_all(&mut cluster, replica, vec![append(1_000_000)]);
    cluster.run_for_ms(100);
    assert_eq!(replies(&mut cluster, &asked), [UpdateReply::Integer(1_000_000)]);
    let asked = begin_all(&mut cluster, replica, vec![append(1); 10]);
    cluster.run_for_ms(100);
    let lengths: Vec<UpdateReply> = (1..=10).map(|more| UpdateReply::Integer(1_000_000 + more)).collect();
    assert_eq!(replies(&mut cluster, &asked), lengths);
    // The first alone, the second with four, the seventh with the last three.
    assert_eq!(carried(&cluster, replica), 7);
}

/// If it got its place in the queue back although it has gone, it would get the lock in the end, and nobody could
/// update the key until a restart.
#[test]
fn who_goes_while_it_is_carried_never_gets_the_lock() {
    let (mut cluster, replica) = cluster();
    let within = |timeout_ms| Options {
        timeout_ms: Some(timeout_ms),
        ..Options::default()
    };
    begin(&mut cluster, replica, set("a"), Options::default());
    cluster.run_for_ms(100);
    let disk = cluster.disks.get_mut(&replica).expect("a disk");
    disk.unreadable.extend(disk.records.keys().cloned());
    cluster.asleep.push(replica);
    // The second takes the third along once the first has given up.
    let asked = [400, 4_000, 1_000].map(|timeout_ms| begin(&mut cluster, replica, set("a"), within(timeout_ms)));
    cluster.run_for_ms(1_500);
    assert_eq!(carried(&cluster, replica), 1);
    assert_eq!(failure(&mut cluster, asked[2]).certainty, Certainty::Unknown);
    assert!(!cluster.is_answered(asked[1]), "it waits for the disk");
    cluster.wake();
    cluster.run_for_ms(100);
    assert_eq!(failure(&mut cluster, asked[1]).certainty, Certainty::NotApplied);
    cluster.disks.get_mut(&replica).expect("a disk").unreadable.clear();
    let last = begin(&mut cluster, replica, set("b"), Options::default());
    cluster.run_for_ms(100);
    assert_eq!(replies(&mut cluster, &[last]), [UpdateReply::Integer(1)]);
}

/// The fallback has a hint of the field `a`, and knows nothing of `b`. Alone, the `HDEL` would not count its answer.
#[test]
fn a_chain_does_not_count_a_fallback_that_knows_of_one_step() {
    let mut cluster = Cluster::new(4);
    let replicas = cluster.preference_list(REDIS, "k").0;
    let primary = replicas[0];
    replicas[1..].iter().for_each(|&replica| cluster.cut(replica));
    let Command::Put(mut field) = put(REDIS, "k", "v", None, Options::default()) else {
        panic!("a put")
    };
    field.target.sort = Bytes::from_static(b"\x01a");
    assert!(matches!(cluster.ask(primary, Command::Put(field)), Outcome::Written(_)));
    let chain = Update::Chain(Steps(vec![set("a"), Update::HashDel(vec!["b".into()])]));
    let id = begin(&mut cluster, primary, chain, Options::default());
    cluster.deliver();
    assert_eq!(failure(&mut cluster, id).certainty, Certainty::NotApplied);
    let id = begin(&mut cluster, primary, set("a"), Options::default());
    cluster.deliver();
    assert_eq!(replies(&mut cluster, &[id]), [UpdateReply::Integer(0)]);
}
