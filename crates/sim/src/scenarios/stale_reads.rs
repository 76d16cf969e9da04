//! How long a follower answers stale reads once it hears no leader.

use torc_core::base::id::BucketId;
use torc_core::base::limits::STALE_MS_MAX;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::{RedisJob, RedisReplies, Reply};
use torc_txn::Job;

use crate::scenarios::set::{Set, id};

const STRONG: BucketId = BucketId(1);

/// The others go on writing. The follower shows the old value for a while, then nothing, and in the end the new one.
pub(crate) fn a_follower_is_cut_off(seed: u64) {
    let mut set = Set::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    assert_eq!(ask(&mut set, 0, b"INCR"), Some(Reply::Integer(1)));
    set.pass_ms(1_000);
    let view = set.world.hosts[0].node.as_ref().and_then(|node| node.groups().pop());
    let leader = (0..3).find(|host| view.as_ref().is_some_and(|view| view.leader == Some(id(*host))));
    let leader = leader.expect("the group has a leader");
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let ways = [
        (follower, leader),
        (leader, follower),
        (follower, other),
        (other, follower),
    ];

    ways.into_iter().for_each(|(from, to)| set.world.network.cut(from, to));
    assert_eq!(ask(&mut set, leader, b"INCR"), Some(Reply::Integer(2)));
    set.pass_ms(STALE_MS_MAX / 2);
    assert_eq!(ask(&mut set, follower, b"GET"), Some(Reply::Bulk("1".into())));
    set.pass_ms(STALE_MS_MAX / 2);
    assert_eq!(ask(&mut set, follower, b"GET"), None, "its records are too old");

    ways.into_iter()
        .for_each(|(from, to)| set.world.network.repair(from, to));
    set.pass_ms(10_000);
    assert_eq!(ask(&mut set, follower, b"GET"), Some(Reply::Bulk("2".into())));
}

/// Runs a command on the counter, stale if it only reads; `None` if it fails.
fn ask(set: &mut Set, host: usize, command: &[u8]) -> Option<Reply> {
    let call = Call {
        bucket: STRONG,
        job: Job::of(&[command, b"n"]),
        wait_ms: 0,
        options: Options {
            stale: true,
            ..Options::default()
        },
    };
    let request = set.world.request(host, Command::Call(call)).expect("the host runs");
    set.until(|set| set.outcomes.contains_key(&request));
    match &set.outcomes[&request] {
        Outcome::Replies(replies, _) => replies.decode()?.pop(),
        _ => None,
    }
}
