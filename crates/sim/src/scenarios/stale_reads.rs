//! How long a follower answers stale reads once it hears no leader.

use torc_core::base::id::BucketId;
use torc_core::base::limits::STALE_MS_MAX;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_redis::Reply;

use crate::scenarios::set::{Set, id};

const STRONG: BucketId = BucketId(1);

/// The others go on writing. The follower shows the old value for a while, then nothing, and in the end the new one.
pub(crate) fn a_follower_is_cut_off(seed: u64) {
    let mut set = Set::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    let options = Options {
        stale: true,
        ..Options::default()
    };
    let ask = |set: &mut Set, host, command: &[u8]| set.call(host, STRONG, &[command, b"n"], options);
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
