//! Measures how the work for a split bucket, which has many Raft groups, is shared out among the nodes.

use torc_core::base::features;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{self, Member};
use torc_core::model::bucket::{Bucket, PipelineOrder};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;
use torc_redis::{Job, RedisJob};
use torc_txn::slots::slot_of;

use crate::fault_free::FaultFreeCluster;
use crate::rng::Rng;

/// Longer than leaders take to reach their preferred nodes.
const BALANCED_AFTER_MS: u64 = 20_000;

/// Where a client sends its commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Client {
    /// To a random node.
    Plain,
    /// To the node that a random node names for the key's slot, as in `CLUSTER SLOTS`.
    Cluster,
}

/// The mean number of steps of the state machine for one write.
#[derive(Clone, Copy, Debug)]
pub struct WriteSteps {
    pub at_busiest_node: f64,
    pub at_all_nodes: f64,
}

/// Counts the steps that a `SET` of a random key takes.
///
/// # Panics
/// If one fails.
#[must_use]
pub fn steps_for_a_write(nodes: usize, groups: u16, client: Client, writes: u64) -> WriteSteps {
    let member = |number| Member {
        features: features::ALL,
        ..Member::named(&format!("n{number}"))
    };
    let mut cluster = FaultFreeCluster::of_members((1..=nodes).map(member).collect(), 1_024, 1, nodes);
    cluster.serve_clients();
    let bucket = split(&mut cluster, groups);
    let before = cluster.steps_by_node.clone();
    let mut rng = Rng::new(0, 9);
    for number in 0..writes {
        let key = rng.below(1 << 20).to_string();
        let mut node = rng.index(nodes);
        if client == Client::Cluster {
            node = owner(&cluster, node, slot_of(key.as_bytes()));
        }
        let call = Call {
            bucket,
            job: Job::of(&[b"SET", key.as_bytes(), b"value"]),
            wait_ms: 0,
            options: Options::default(),
        };
        cluster.ask(node, RequestId(number), Command::Call(call));
        while cluster.replies.is_empty() {
            cluster.now.time.0 += 1;
            cluster.turn();
        }
        let outcome = cluster.replies.pop_front().map(|reply| reply.2);
        assert!(matches!(outcome, Some(Outcome::Replies(..))), "{outcome:?}");
    }
    let steps = (cluster.steps_by_node.iter().zip(before)).map(|(now, before)| (now - before) as f64 / writes as f64);
    WriteSteps {
        at_busiest_node: steps.clone().fold(0.0, f64::max),
        at_all_nodes: steps.sum(),
    }
}

/// The node that the node `asked` names to clients for a hash slot.
fn owner(cluster: &FaultFreeCluster, asked: usize, slot: u16) -> usize {
    let mut owners = cluster.topologies[asked].owners.iter();
    let (_, owner) = owners
        .find(|(slots, _)| slots.contains(slot))
        .expect("all slots have an owner");
    cluster
        .nodes
        .iter()
        .position(|node| node.id() == *owner)
        .expect("it is a member")
}

/// Creates the bucket of database 0, and waits for its groups.
fn split(cluster: &mut FaultFreeCluster, groups: u16) -> BucketId {
    let bucket = Bucket {
        groups,
        pipeline_order: PipelineOrder::Key,
        ..Bucket::consistent(BucketId(0), "split")
    };
    pass(cluster, 3_000);
    let creation = cluster.nodes[0].ring().cluster().to_create(bucket, Wanted::Copies(3));
    cluster.step(0, Input::Propose(creation.into()));
    loop {
        pass(cluster, 250);
        let known = cluster.nodes[0].ring().cluster();
        let id = known.bucket_named("split").expect("it was created").id;
        if known.groups_of(id).filter(|(_, group)| group.is_serving).count() == usize::from(groups) {
            let expected = known.epoch();
            let databases = [(0, "split".into())].into();
            cluster.step(
                0,
                Input::Propose(cluster::Command::SetDatabases { expected, databases }.into()),
            );
            pass(cluster, BALANCED_AFTER_MS);
            return id;
        }
    }
}

fn pass(cluster: &mut FaultFreeCluster, ms: u64) {
    for _ in 0..ms / 10 {
        cluster.now.time = cluster.now.time.plus_ms(10);
        cluster.now.wall.0 += 10;
        cluster.turn();
        while !cluster.is_quiet() {
            cluster.turn();
        }
    }
}
