//! How the work for a split bucket is shared out among the nodes.

use torc_core::base::features;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::cluster::Member;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;
use torc_redis::{Job, RedisJob};

use crate::measure::calm::Calm;
use crate::rng::Rng;

/// Longer than leaders take to reach their preferred nodes.
const BALANCED_AFTER_MS: u64 = 20_000;

/// The steps of the state machine for one `SET` of a random key at a random node: at the busiest node, and at all.
///
/// # Panics
/// If one fails.
#[must_use]
pub fn steps_for_a_write(nodes: usize, groups: u16, writes: u64) -> (f64, f64) {
    let member = |number| Member {
        features: features::ALL,
        ..Member::named(&format!("n{number}"))
    };
    let mut calm = Calm::of_members((1..=nodes).map(member).collect(), 1_024, 1, nodes);
    let bucket = split(&mut calm, groups);
    let (before, mut rng) = (calm.steps_by_node.clone(), Rng::new(0, 9));
    for number in 0..writes {
        let call = Call {
            bucket,
            job: Job::of(&[b"SET", rng.below(1 << 20).to_string().as_bytes(), b"value"]),
            wait_ms: 0,
            options: Options::default(),
        };
        calm.ask(rng.index(nodes), RequestId(number), Command::Call(call));
        while calm.replies.is_empty() {
            calm.now.time.0 += 1;
            calm.turn();
        }
        let outcome = calm.replies.pop_front().map(|reply| reply.2);
        assert!(matches!(outcome, Some(Outcome::Replies(..))), "{outcome:?}");
    }
    let steps = (calm.steps_by_node.iter().zip(before)).map(|(now, before)| (now - before) as f64 / writes as f64);
    (steps.clone().fold(0.0, f64::max), steps.sum())
}

/// Creates a bucket, and waits for its groups.
fn split(calm: &mut Calm, groups: u16) -> BucketId {
    let bucket = Bucket {
        groups,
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
