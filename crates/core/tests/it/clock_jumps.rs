//! A home's wall clock jumps while a write waits there. The home must not sign by that clock: another one runs the write.

use bytes::Bytes;
use torc_core::causality::ClientContext;
use torc_core::command::{Command, Options, PutContext, UpdateKey};
use torc_core::id::{BucketId, ClientRequestId, NodeId, RequestId};
use torc_core::keyspace::Update;
use torc_core::outcome::Outcome;

use crate::cluster::{Cluster, DEFAULT, REDIS, delete, put, target};
use crate::stories::values;

const HOUR_MS: i64 = 3_600_000;

/// Where a write waits when the clock jumps.
#[derive(Clone, Copy, Debug)]
enum WaitsFor {
    Disk,
    Peers,
}

/// Begins the commands at `home`, lets its clock jump, and gives their outcomes.
fn across_a_jump(
    cluster: &mut Cluster,
    home: NodeId,
    commands: Vec<Command>,
    waits_for: WaitsFor,
    by_ms: i64,
) -> Vec<Outcome> {
    if matches!(waits_for, WaitsFor::Disk) {
        cluster.asleep.push(home);
    }
    let begun = commands.into_iter().map(|command| cluster.begin(home, command));
    let asked: Vec<RequestId> = begun.collect();
    if matches!(waits_for, WaitsFor::Disk) {
        cluster.deliver();
    }
    assert!(!asked.iter().any(|id| cluster.is_answered(*id)));
    cluster.clocks_off.insert(home, by_ms);
    cluster.wake();
    cluster.run_for_ms(100);
    let outcomes = asked.into_iter().map(|id| cluster.outcome(id));
    outcomes.map(|outcome| outcome.expect("an answer")).collect()
}

fn put_with_id(bucket: BucketId) -> Command {
    let Command::Put(mut put) = put(bucket, "k", "v", None, Options::default()) else {
        unreachable!()
    };
    put.request = ClientRequestId::parse("order-1");
    Command::Put(put)
}

fn context_of(outcome: Outcome) -> ClientContext {
    match outcome {
        Outcome::Written(written) => written.context,
        other => panic!("a put gave {other:?}"),
    }
}

/// Sets the clocks right, and writes the key at `home`. No stamp of the future must be left, in the record or in that node's clock.
fn assert_no_stamp_is_ahead(cluster: &mut Cluster, home: NodeId) {
    cluster.clocks_off.clear();
    let outcome = cluster.ask(home, put(REDIS, "k", "next", None, Options::default()));
    let ClientContext::Clock(stamp) = context_of(outcome) else {
        unreachable!()
    };
    let ahead_ms = stamp.wall().0.saturating_sub(cluster.now.wall.0);
    assert_eq!(ahead_ms, 0, "the next write is stamped in the future");
}

/// The home dated the request an hour back. Another home took its id for forgotten, and signed the repeat anew.
#[test]
fn a_repeat_undoes_no_delete_after_a_clock_jumped_back() {
    for waits_for in [WaitsFor::Disk, WaitsFor::Peers] {
        let mut cluster = Cluster::new(3);
        let homes = cluster.preference_list(DEFAULT, "k").0;
        let mut first = across_a_jump(&mut cluster, homes[0], vec![put_with_id(DEFAULT)], waits_for, -HOUR_MS);
        let seen = PutContext::Seen(context_of(first.remove(0)));
        context_of(cluster.ask(homes[1], delete(DEFAULT, "k", seen)));
        context_of(cluster.ask(homes[1], put_with_id(DEFAULT)));
        assert_eq!(values(&cluster.get(homes[1], DEFAULT, "k")), [""; 0], "{waits_for:?}");
    }
}

#[test]
fn a_put_is_not_stamped_by_a_clock_that_jumped_ahead() {
    let plain = put(REDIS, "k", "v", None, Options::default());
    for (command, waits_for) in [(plain, WaitsFor::Disk), (put_with_id(REDIS), WaitsFor::Peers)] {
        let mut cluster = Cluster::new(3);
        let homes = cluster.preference_list(REDIS, "k").0;
        context_of(across_a_jump(&mut cluster, homes[0], vec![command], waits_for, HOUR_MS).remove(0));
        assert_eq!(values(&cluster.get(homes[1], REDIS, "k")), ["v"]);
        assert_no_stamp_is_ahead(&mut cluster, homes[0]);
    }
}

/// The first update holds the key's lock, and the others wait for it.
#[test]
fn updates_are_not_stamped_by_a_clock_that_jumped_ahead() {
    let mut cluster = Cluster::new(3);
    let homes = cluster.preference_list(REDIS, "k").0;
    let append = Command::Update(UpdateKey {
        target: target(REDIS, "k"),
        update: Update::Append(Bytes::from_static(b"v")),
        options: Options::default(),
    });
    for outcome in across_a_jump(&mut cluster, homes[0], vec![append; 3], WaitsFor::Peers, HOUR_MS) {
        assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
    }
    assert_eq!(values(&cluster.get(homes[1], REDIS, "k")), ["vvv"]);
    assert_no_stamp_is_ahead(&mut cluster, homes[0]);
}
