//! The memory budget for reads: replicas send long values and many fields only once the coordinator has reserved memory
//! for all of them.

use bytes::Bytes;
use torc_core::base::id::{NodeId, RequestId};
use torc_core::base::limits::{GATHER_BYTES_MAX, SHORT_ANSWER_BYTES_MAX};
use torc_core::model::command::{Command, CommandBatch, Options, UpdateKey, ViewKey};
use torc_core::model::keyspace::{KeyView, Position, Update, Want};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::protocol::message::Message;

use crate::cluster::{Cluster, REDIS, get, target};

const LONG: usize = 100_000;

/// What the replicas have sent to a node of records that were asked for.
fn bytes_on_their_way(cluster: &Cluster, to: NodeId) -> usize {
    let messages = cluster.wire.iter().filter(|message| message.1 == to);
    let weight = |message: &Message| match message {
        Message::ReadReply(reply) => reply.answer.records.iter().map(|record| record.1.weight()).sum(),
        _ => 0,
    };
    messages.map(|(.., envelope)| weight(&envelope.message)).sum()
}

fn outcomes(cluster: &mut Cluster, ids: &[RequestId]) -> (usize, usize) {
    let mut found = 0;
    let mut refused = 0;
    for &id in ids {
        match cluster.outcome(id).expect("an outcome") {
            Outcome::Found(value) => {
                assert_eq!(value.siblings[0].value.data.len(), LONG);
                found += 1;
            }
            Outcome::Failed(failure) if failure.cause == Cause::NoMemory => refused += 1,
            other => panic!("{other:?}"),
        }
    }
    (found, refused)
}

/// Otherwise all replicas would send their values at once, for each of the clients.
#[test]
fn of_many_reads_of_long_values_so_many_run_at_a_time_as_fit_the_budget() {
    // Without a cache no read is conditional, so the replicas send their values.
    let (mut cluster, node) = Cluster::new(3).uncached().with_first_node();
    cluster.put(node, REDIS, "k", &"x".repeat(LONG), None);
    cluster.is_slow = true;
    let room = 10 * LONG;
    cluster.nodes.get_mut(&node).expect("a node").set_read_budget(room);
    let ids: Vec<RequestId> = (0..300)
        .map(|_| cluster.begin(node, get(REDIS, "k", Options::default())))
        .collect();
    let mut most = 0;
    for _ in 0..50 {
        cluster.run_for_ms(20);
        most = most.max(bytes_on_their_way(&cluster, node));
        assert!(cluster.nodes[&node].read_budget_taken() <= room);
    }
    assert!((LONG..=room).contains(&most), "{most}");
    let (found, refused) = outcomes(&mut cluster, &ids);
    assert!(found > 10 && refused > 10, "{found} found, {refused} refused");
    assert_eq!(cluster.nodes[&node].read_budget_taken(), 0);
    assert_eq!(cluster.nodes[&node].in_flight(), 0);
}

/// If each waiter only polled on its own timer, budget would lie idle, and the last ones would be refused.
#[test]
fn those_that_wait_for_memory_follow_one_another_at_once() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    cluster.put(node, REDIS, "k", &"x".repeat(LONG), None);
    cluster.is_slow = true;
    cluster.nodes.get_mut(&node).expect("a node").set_read_budget(10 * LONG);
    let ids: Vec<RequestId> = (0..100)
        .map(|_| cluster.begin(node, get(REDIS, "k", Options::default())))
        .collect();
    cluster.run_in_steps(1, 600);
    assert_eq!(outcomes(&mut cluster, &ids), (100, 0));
}

/// If the later parts of each batch waited behind the first parts of all others, whose budget they need, most would be
/// refused.
#[test]
fn of_many_batches_that_need_memory_the_first_are_done_first() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let keys: Vec<String> = (0..60).map(|at| format!("k{at}")).collect();
    for key in &keys {
        cluster.put(node, REDIS, key, &"x".repeat(LONG), None);
    }
    cluster.is_slow = true;
    cluster
        .nodes
        .get_mut(&node)
        .expect("a node")
        .set_read_budget(100 * LONG);
    let begin = |_| {
        let commands = keys.iter().map(|key| get(REDIS, key, Options::default()));
        let commands = commands.collect();
        cluster.begin(node, Command::Batch(CommandBatch { commands }))
    };
    let ids: Vec<RequestId> = (0..4).map(begin).collect();
    cluster.run_in_steps(1, 700);
    let mut is_whole = |id: &RequestId| {
        let Some(Outcome::Batch(outcomes)) = cluster.outcome(*id) else {
            panic!("a batch")
        };
        outcomes.iter().all(|outcome| matches!(outcome, Outcome::Found(_)))
    };
    assert_eq!(ids.iter().filter(|id| is_whole(id)).count(), 4);
}

/// Otherwise a value that is longer than the whole budget could never be read.
#[test]
fn one_read_alone_is_answered_however_small_the_budget_is() {
    let mut cluster = Cluster::new(3);
    for node in cluster.names.clone() {
        cluster.put(node, REDIS, "k", &"x".repeat(LONG), None);
        cluster.nodes.get_mut(&node).expect("a node").set_read_budget(0);
        assert_eq!(cluster.get(node, REDIS, "k").siblings.len(), 1);
    }
}

/// Finding out that it is too much must not take reading everything.
#[test]
fn what_a_batch_finds_has_a_limit_and_beyond_it_nothing_is_read() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let value = "x".repeat(1 << 20);
    cluster.put(node, REDIS, "k", &value, None);
    let name = cluster.name(REDIS, "k");
    let record = cluster.disks[&node].records[&name].clone();
    let keys: Vec<String> = (0..200).map(|at| format!("k{at}")).collect();
    for key in &keys {
        let name = cluster.name(REDIS, key);
        for disk in cluster.disks.values_mut() {
            disk.records.insert(name.clone(), record.clone());
        }
    }
    let commands = keys.iter().map(|key| get(REDIS, key, Options::default()));
    let commands = commands.collect();
    let Outcome::Batch(outcomes) = cluster.ask(node, Command::Batch(CommandBatch { commands })) else {
        panic!("a batch")
    };
    let found = outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Found(_)));
    assert_eq!(found.count(), GATHER_BYTES_MAX >> 20);
    let is_too_large = |outcome: &Outcome| {
        matches!(outcome,
        Outcome::Failed(failure) if matches!(failure.cause, Cause::ResultTooLarge { .. }))
    };
    assert!(is_too_large(&outcomes[199]), "{:?}", outcomes[199]);
    assert_eq!(cluster.nodes[&node].read_budget_taken(), 0);
}

/// HLEN and HSCAN of large hashes must not be refused while other clients hold much of the budget.
#[test]
fn a_hash_is_read_in_short_parts_while_there_is_no_memory_for_long_ones() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let field = |at: usize| (Bytes::from(format!("f{at}")), Bytes::from(vec![b'v'; 1_000]));
    for part in 0..5 {
        let update = Update::HashSet((part * 100..(part + 1) * 100).map(field).collect());
        let target = target(REDIS, "h");
        let options = Options::default();
        let set = UpdateKey {
            target,
            update,
            options,
        };
        let outcome = cluster.ask(node, Command::Update(set));
        assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
    }
    let long_parts = parts(&mut cluster, node);
    assert!(long_parts.iter().any(|&fields| fields > 100), "{long_parts:?}");
    // One read holds the whole budget, for as long as others don't answer it.
    cluster.put(node, REDIS, "k", &"x".repeat(LONG), None);
    cluster.nodes.get_mut(&node).expect("a node").set_read_budget(0);
    cluster.silent = cluster.names[1..].to_vec();
    let holder = cluster.begin(node, get(REDIS, "k", Options::default()));
    cluster.deliver();
    assert!(cluster.nodes[&node].read_budget_taken() > 0);
    cluster.silent.clear();
    let short_parts = parts(&mut cluster, node);
    let most = SHORT_ANSWER_BYTES_MAX / 1_000 + 1;
    assert!(short_parts.iter().all(|&fields| fields <= most), "{short_parts:?}");
    assert!(!cluster.is_answered(holder));
}

/// How many fields each part of a hash of 500 has.
fn parts(cluster: &mut Cluster, node: NodeId) -> Vec<usize> {
    let mut parts = Vec::new();
    let mut position = Position::default();
    loop {
        let target = target(REDIS, "h");
        let options = Options::default();
        let want = Want::AllFields(position);
        let outcome = cluster.ask(node, Command::View(ViewKey { target, want, options }));
        let Outcome::View(view, _) = outcome else {
            panic!("{outcome:?}")
        };
        let KeyView::Hash { fields, next, .. } = *view else {
            panic!("{view:?}")
        };
        parts.push(fields.len());
        match next {
            Some(next) => position = next,
            None => break,
        }
    }
    assert_eq!(parts.iter().sum::<usize>(), 500);
    parts
}
