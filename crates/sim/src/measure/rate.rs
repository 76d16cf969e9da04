//! Throughput of the core, in steps per second of CPU time: fault-free nodes, closed-loop clients, and no checkers.

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::model::causality::Value;
use torc_core::model::command::{Command, Get, Options, Put, PutAction, PutContext, Target, Ttl};
use torc_core::model::outcome::Outcome;

use crate::fault_free::{FaultFreeCluster, NODES};
use crate::rng::Rng;

/// The bucket of Redis clients.
const BUCKET: BucketId = BucketId(2);
const PARTITIONS: u32 = 256;
/// Clients of each node.
const CLIENTS: u64 = 50;
const KEYS: u64 = 10_000;
const VALUE_BYTES: usize = 100;
/// Bytes of a key as clients write it.
const KEY_BYTES: usize = 12;

/// What was measured.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// Calls of `Node::step`.
    pub steps: u64,
    /// Requests answered.
    pub requests: u64,
}

/// Lets the cluster take at least this many steps.
#[must_use]
pub fn measure(steps: u64, seed: u64) -> Rate {
    let mut cluster = FaultFreeCluster::new(PARTITIONS, seed);
    let mut rng = Rng::new(seed, 9);
    let value = Bytes::from(vec![b'x'; VALUE_BYTES]);
    for node in 0..NODES {
        for _ in 0..CLIENTS {
            ask(&mut cluster, node, KEYS, &value, &mut rng);
        }
    }
    let start = cluster.steps;
    let mut requests = 0;
    while cluster.steps - start < steps {
        cluster.now.time.0 += 100;
        cluster.now.wall.0 += u64::from(cluster.now.time.0.is_multiple_of(1_000));
        cluster.turn();
        cluster.notices.clear();
        while let Some((node, ..)) = cluster.replies.pop_front() {
            requests += 1;
            ask(&mut cluster, node, KEYS, &value, &mut rng);
        }
    }
    Rate {
        steps: cluster.steps - start,
        requests,
    }
}

/// Sends one request after the other, each at a moment of its own, and returns the steps that they took. Too little
/// time passes for gossip.
///
/// # Panics
///
/// If a request fails.
pub fn one_by_one(cluster: &mut FaultFreeCluster, requests: u64, keys: u64) -> u64 {
    let start = cluster.steps;
    let mut rng = Rng::new(0, 9);
    let value = Bytes::from(vec![b'x'; VALUE_BYTES]);
    for node in (0..NODES).cycle().take(requests as usize) {
        cluster.now.time.0 += 1;
        ask(cluster, node, keys, &value, &mut rng);
        cluster.drain();
        let outcome = cluster.replies.pop_front().map(|reply| reply.2);
        assert!(
            matches!(outcome, Some(Outcome::Found(_) | Outcome::Written(_))),
            "{outcome:?}"
        );
    }
    cluster.steps - start
}

/// The next request of a client: half reads, half writes, as plain Redis clients send them.
fn ask(cluster: &mut FaultFreeCluster, node: usize, keys: u64, value: &Bytes, rng: &mut Rng) {
    let key = format!("key:{:0width$}", rng.below(keys), width = KEY_BYTES - 4);
    let target = Target {
        bucket: BUCKET,
        key: Bytes::from(key.into_bytes()),
        sort: Bytes::new(),
    };
    let options = Options::default();
    let command = if rng.percent(50) {
        Command::Get(Get { target, options })
    } else {
        Command::Put(Put {
            target,
            action: PutAction::Value(Value::plain(value.clone()), Ttl::Never),
            context: PutContext::Blind,
            request: None,
            options,
        })
    };
    cluster.ask(node, RequestId(node as u64), command);
}
