//! Scenarios about *stale* reads, which a Raft follower may answer: for how long it does so once it hears no leader,
//! and how soon under a new one.

use torc_core::base::id::BucketId;
use torc_core::base::limits::STALE_MS_MAX;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_core::model::outcome::Outcome;
use torc_redis::{RedisReplies, Reply};

use crate::scenarios::fixture::{Fixture, id};
use crate::world::disk::SyncMode;
use crate::world::lifecycle::Death;

const STRONG: BucketId = BucketId(1);

/// A follower is cut off while the other members go on writing. It must show the old value for a while, fail stale
/// reads after `STALE_MS_MAX`, and show the new value once it is back.
pub(crate) fn a_follower_is_cut_off(seed: u64) {
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    let options = Options {
        stale: true,
        ..Options::default()
    };
    let ask = |fixture: &mut Fixture, host, command: &[u8]| fixture.call(host, STRONG, &[command, b"n"], options);
    assert_eq!(ask(&mut fixture, 0, b"INCR"), Some(Reply::Integer(1)));
    fixture.pass_ms(1_000);
    let view = fixture.world.hosts[0]
        .node
        .as_ref()
        .and_then(|node| node.groups().pop());
    let leader = (0..3).find(|host| view.as_ref().is_some_and(|view| view.leader == Some(id(*host))));
    let leader = leader.expect("the group has a leader");
    let follower = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let ways = [
        (follower, leader),
        (leader, follower),
        (follower, other),
        (other, follower),
    ];

    ways.into_iter()
        .for_each(|(from, to)| fixture.world.network.cut(from, to));
    assert_eq!(ask(&mut fixture, leader, b"INCR"), Some(Reply::Integer(2)));
    fixture.pass_ms(STALE_MS_MAX / 2);
    assert_eq!(ask(&mut fixture, follower, b"GET"), Some(Reply::Bulk("1".into())));
    fixture.pass_ms(STALE_MS_MAX / 2);
    assert_eq!(ask(&mut fixture, follower, b"GET"), None, "its records are too old");

    ways.into_iter()
        .for_each(|(from, to)| fixture.world.network.repair(from, to));
    fixture.pass_ms(10_000);
    assert_eq!(ask(&mut fixture, follower, b"GET"), Some(Reply::Bulk("2".into())));
}

/// All members lose power, and the last write is left only in the logs. A new leader does not know that it is committed
/// until its own first entry is, and slow syncs delay that. No stale read may miss that write, which is older than
/// `STALE_MS_MAX`.
pub(crate) fn all_members_lose_power(seed: u64) {
    const DOWN_MS: u64 = 2 * STALE_MS_MAX;
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"));
    let options = Options {
        stale: true,
        ..Options::default()
    };
    for count in 1..=2 {
        fixture.pass_ms(1_000);
        let counted = fixture.call(0, STRONG, &[b"INCR", b"n"], options);
        assert_eq!(counted, Some(Reply::Integer(count)));
    }
    (0..3).for_each(|host| fixture.world.kill(host, Death::Machine, DOWN_MS * 1_000));
    fixture.pass_ms(DOWN_MS + 1);
    fixture.outcomes.clear();
    for host in &mut fixture.world.hosts {
        host.disk.mode = SyncMode::Slow(100_000);
    }
    for turn in 0..400 {
        fixture.begin_call(turn % 3, STRONG, &[b"GET", b"n"], options);
        fixture.pass_ms(20);
    }
    let replies = Vec::from_iter(fixture.outcomes.values().filter_map(|outcome| match outcome {
        Outcome::Replies(replies, _) => replies.decode()?.pop(),
        _ => None,
    }));
    assert!(!replies.is_empty(), "no read was answered");
    assert_eq!(replies.iter().find(|reply| **reply != Reply::bulk("2")), None);
}
