//! How the work for a split bucket is shared out among the nodes.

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

use crate::fault_free::Calm;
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
    let mut calm = Calm::of_members((1..=nodes).map(member).collect(), 1_024, 1, nodes);
    calm.serve_clients();
    let bucket = split(&mut calm, groups);
    let (before, mut rng) = (calm.steps_by_node.clone(), Rng::new(0, 9));
    for number in 0..writes {
        let key = rng.below(1 << 20).to_string();
        let mut node = rng.index(nodes);
        if client == Client::Cluster {
            node = owner(&calm, node, slot_of(key.as_bytes()));
        }
        let call = Call {
            bucket,
            job: Job::of(&[b"SET", key.as_bytes(), b"value"]),
            wait_ms: 0,
            options: Options::default(),
        };
        calm.ask(node, RequestId(number), Command::Call(call));
        while calm.replies.is_empty() {
            calm.now.time.0 += 1;
            calm.turn();
        }
        let outcome = calm.replies.pop_front().map(|reply| reply.2);
        assert!(matches!(outcome, Some(Outcome::Replies(..))), "{outcome:?}");
    }
    let steps = (calm.steps_by_node.iter().zip(before)).map(|(now, before)| (now - before) as f64 / writes as f64);
    WriteSteps {
        at_busiest_node: steps.clone().fold(0.0, f64::max),
        at_all_nodes: steps.sum(),
    }
}

fn owner(calm: &Calm, asked: usize, slot: u16) -> usize {
    let mut owners = calm.topologies[asked].owners.iter();
    let (_, owner) = owners
        .find(|(slots, _)| slots.contains(slot))
        .expect("all slots have an owner");
    calm.nodes
        .iter()
        .position(|node| node.id() == *owner)
        .expect("it is a member")
}

/// Creates the bucket of database 0, and waits for its groups.
fn split(calm: &mut Calm, groups: u16) -> BucketId {
    let bucket = Bucket {
        groups,
        pipeline_order: PipelineOrder::Key,
        ..Bucket::consistent(BucketId(0), "split")
    };
    pass(calm, 3_000);
    let creation = calm.nodes[0].ring().cluster().to_create(bucket, Wanted::Copies(3));
    calm.step(0, Input::Propose(creation.into()));
    loop {
        pass(calm, 250);
        let cluster = calm.nodes[0].ring().cluster();
        let id = cluster.bucket_named("split").expect("it was created").id;
        if cluster.groups_of(id).filter(|(_, group)| group.is_serving).count() == usize::from(groups) {
            let (expected, databases) = (cluster.epoch(), [(0, "split".into())].into());
            calm.step(
                0,
                Input::Propose(cluster::Command::SetDatabases { expected, databases }.into()),
            );
            pass(calm, BALANCED_AFTER_MS);
            return id;
        }
    }
}

fn pass(calm: &mut Calm, ms: u64) {
    for _ in 0..ms / 10 {
        (calm.now.time, calm.now.wall.0) = (calm.now.time.plus_ms(10), calm.now.wall.0 + 10);
        calm.turn();
        while !calm.is_quiet() {
            calm.turn();
        }
    }
}
