//! Idempotent retries: a request that is stamped at a replica which nobody hears, and again at another when its client
//! repeats it, is one write. What replaces it at one replica replaces it everywhere.

use torc_core::base::id::{ClientRequestId, NodeId};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::{Command, Options, PutContext};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_core::protocol::work::Work;

use crate::asked_runs::keys_alike;
use crate::basics::values;
use crate::cluster::{Cluster, DEFAULT, PAUSE, REDIS, RESUME, delete, put};

fn order(key: &str, id: &str) -> Command {
    let Command::Put(mut put) = put(DEFAULT, key, "bread", None, Options::default()) else {
        unreachable!()
    };
    put.request = ClientRequestId::parse(id);
    Command::Put(put)
}

fn written(cluster: &mut Cluster, node: NodeId, command: Command) -> ClientContext {
    match cluster.ask(node, command) {
        Outcome::Written(written) => written.context,
        other => panic!("a put gave {other:?}"),
    }
}

/// The node stamps, and what it sends to `deaf` replicas is lost. Then it is cut off, and its client can't tell.
fn stamp_unheard(cluster: &mut Cluster, node: NodeId, deaf: &[NodeId], command: Command) {
    let id = cluster.begin(node, command);
    while let Some((from, to, envelope)) = cluster.wire.pop_front() {
        let is_lost = from == node && deaf.contains(&to) && matches!(envelope.message, Message::Write(_));
        if !is_lost {
            cluster.step(to, Input::Message { from, envelope });
        }
    }
    assert!(!cluster.is_answered(id));
    cluster.cut(node);
    cluster.run_for_ms(6_000);
    match cluster.outcome(id) {
        Some(Outcome::Failed(failure)) => assert_eq!(failure.certainty, Certainty::Unknown),
        other => panic!("nobody heard of it, and it gave {other:?}"),
    }
}

/// Every order of two of the nodes, with a key for each.
fn pairs(nodes: &[NodeId]) -> Vec<(NodeId, NodeId, String)> {
    let all = nodes
        .iter()
        .flat_map(|&one| nodes.iter().map(move |&other| (one, other)));
    let pairs = all.filter(|(one, other)| one != other);
    pairs
        .zip(0..)
        .map(|((one, other), number)| (one, other, format!("k{number}")))
        .collect()
}

fn assert_gone(cluster: &mut Cluster, key: &str) {
    for node in cluster.names.clone() {
        assert_eq!(values(&cluster.get(node, DEFAULT, key)), [""; 0], "{key}");
    }
}

/// It must not draw its timestamp when the disk answers, long after the delete.
#[test]
fn a_put_that_waited_for_the_disk_does_not_undo_a_delete_of_its_repeat() {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    let order = || {
        let Command::Put(mut put) = put(REDIS, "k", "v", None, Options::default()) else {
            unreachable!()
        };
        put.request = ClientRequestId::parse("order-1");
        Command::Put(put)
    };
    cluster.asleep.push(replicas[0]);
    let first = cluster.begin(replicas[0], order());
    cluster.run_for_ms(6_000);
    assert!(matches!(cluster.outcome(first), Some(Outcome::Failed(_))));
    written(&mut cluster, replicas[1], order());
    written(&mut cluster, replicas[1], delete(REDIS, "k", PutContext::Blind));
    cluster.wake();
    cluster.run_for_ms(60_000);
    for node in cluster.names.clone() {
        assert_eq!(values(&cluster.get(node, REDIS, "k")), [""; 0]);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_was_deleted_after_a_repeat_elsewhere_stays_deleted() {
    let mut cluster = Cluster::new(3);
    for (first, second, key) in pairs(&cluster.names.clone()) {
        let others = cluster.names.clone();
        stamp_unheard(&mut cluster, first, &others, order(&key, "order-1"));
        let answer = written(&mut cluster, second, order(&key, "order-1"));
        written(&mut cluster, second, delete(DEFAULT, &key, PutContext::Seen(answer)));
        cluster.repair();
        cluster.run_for_ms(60_000);
        assert_gone(&mut cluster, &key);
    }
}

/// The replica that stamped first does not know the name that the delete brings.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_delete_at_the_replica_that_stamped_first_deletes_what_the_repeat_wrote() {
    let mut cluster = Cluster::new(3);
    for (first, second, key) in pairs(&cluster.names.clone()) {
        let others = cluster.names.clone();
        stamp_unheard(&mut cluster, first, &others, order(&key, "order-1"));
        let answer = written(&mut cluster, second, order(&key, "order-1"));
        cluster.loses_comparisons = true;
        cluster.repair();
        written(&mut cluster, first, delete(DEFAULT, &key, PutContext::Seen(answer)));
        cluster.loses_comparisons = false;
        cluster.run_for_ms(60_000);
        assert_gone(&mut cluster, &key);
    }
}

/// A proxy repeats what was answered and deleted, at a replica that has heard of neither.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_repeat_that_comes_after_the_delete_brings_nothing_back() {
    let mut cluster = Cluster::new(3);
    for (first, second, key) in pairs(&cluster.names.clone()) {
        cluster.cut(first);
        let answer = written(&mut cluster, second, order(&key, "order-1"));
        written(&mut cluster, second, delete(DEFAULT, &key, PutContext::Seen(answer)));
        let Command::Put(mut late) = order(&key, "order-1") else {
            unreachable!()
        };
        late.options.write = Some(QuorumSize::One);
        written(&mut cluster, first, Command::Put(late));
        cluster.repair();
        cluster.run_for_ms(60_000);
        assert_gone(&mut cluster, &key);
    }
}

/// The replica was away while the key went on being written with ids: more of them than a record remembers in full.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_was_deleted_stays_deleted_however_busy_the_key_was_since() {
    let mut cluster = Cluster::new(3);
    for (first, second, key) in pairs(&cluster.names.clone()) {
        let others = cluster.names.clone();
        stamp_unheard(&mut cluster, first, &others, order(&key, "order-0"));
        let mut seen = written(&mut cluster, second, order(&key, "order-0"));
        for number in 1..=100 {
            let Command::Put(mut next) = order(&key, &format!("order-{number}")) else {
                unreachable!()
            };
            next.context = PutContext::Seen(seen);
            seen = written(&mut cluster, second, Command::Put(next));
        }
        written(&mut cluster, second, delete(DEFAULT, &key, PutContext::Seen(seen)));
        cluster.repair();
        cluster.run_for_ms(60_000);
        assert_gone(&mut cluster, &key);
    }
}

/// The replica that stamped was heard only by the fallbacks of the others, and they hand off their hints when all is
/// over.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_fallbacks_kept_of_the_first_attempt_stays_deleted() {
    let mut cluster = Cluster::new(5);
    let (replicas, fallbacks) = cluster.preference_list(DEFAULT, "k0");
    let keys = keys_alike(&cluster, 6);
    for ((first, second, _), key) in pairs(&replicas).into_iter().zip(keys) {
        for &node in &fallbacks {
            cluster.control(node, Work::Hints, PAUSE);
        }
        let away: Vec<NodeId> = replicas.iter().copied().filter(|replica| *replica != first).collect();
        away.iter().for_each(|&replica| cluster.cut(replica));
        cluster.silent = fallbacks.clone();
        let id = cluster.begin(first, order(&key, "order-1"));
        cluster.run_for_ms(6_000);
        assert!(matches!(cluster.outcome(id), Some(Outcome::Failed(_))));
        cluster.silent.clear();
        cluster.cut(first);
        fallbacks.iter().for_each(|&node| cluster.cut(node));
        away.iter().for_each(|&replica| cluster.bring_back(replica));
        let answer = written(&mut cluster, second, order(&key, "order-1"));
        written(&mut cluster, second, delete(DEFAULT, &key, PutContext::Seen(answer)));
        for &node in &fallbacks {
            cluster.control(node, Work::Hints, RESUME);
        }
        cluster.repair();
        cluster.run_for_ms(60_000);
        assert_gone(&mut cluster, &key);
    }
}
