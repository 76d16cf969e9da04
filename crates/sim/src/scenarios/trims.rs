//! A scenario about a large *trim* of a sorted set, which is answered at once and leaves the deletion of the members to
//! a background *sweep*. Meanwhile the key's Raft group splits and loses its leader.

use torc_core::base::id::GroupId;
use torc_core::cluster;
use torc_core::cluster::group_view::GroupView;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::{JobBuilder, RedisReplies, Reply};
use torc_txn::slots::SLOTS;

use crate::rng::Rng;
use crate::scenarios::fixture::Fixture;
use crate::scenarios::split_bucket::STRONG;

/// The sweep must free the space of the trimmed members, and leave all others with the right ranks. The key's hash slot
/// is in the upper half, which the split moves. Members 0 and 3,000 are trimmed and added again, so that each of the
/// sweep's two ways of deleting meets a member that it must spare.
pub(crate) fn a_trim_outlasts_a_split_and_a_leader(seed: u64) {
    let mut fixture = Fixture::with_split_bucket(seed, 3);
    for start in (0..4_000).step_by(500) {
        let pairs = String::from_iter((start..start + 500).map(|number| format!(" {number} {number}")));
        assert_eq!(run(&mut fixture, &[&format!("ZADD foo{pairs}")]), [Reply::Integer(500)]);
    }
    // Right after so many writes, one piece of the sweep would be enough.
    fixture.pass_ms(1_000);
    let bytes_before = group_of_key(&fixture)
        .and_then(|group| group.bytes)
        .expect("it is counted");

    let trims = [
        "ZREMRANGEBYRANK foo 0 99",
        "ZREMRANGEBYSCORE foo 1000 +inf",
        "ZADD foo 0 0 3000 3000",
        "ZSCORE foo 1",
    ];
    let counts = [100, 3_000, 2].map(Reply::Integer);
    assert_eq!(run(&mut fixture, &trims), [&counts[..], &[Reply::Nil]].concat());
    let group = GroupId::of(STRONG);
    let first = SLOTS / 2;
    fixture.decide(|_| cluster::Command::Split { group, first });
    fixture.pass_ms(Rng::new(seed, 1).below(500));
    fixture.until(|fixture| group_of_key(fixture).is_some());
    let leader = group_of_key(&fixture).and_then(|group| group.leader);
    let leader = fixture.world.index_of(leader.expect("it leads"));
    fixture.kill(leader);
    fixture.start(leader);

    fixture.until(|fixture| fixture.cluster().splits().count() == 0);
    fixture.until(|fixture| group_of_key(fixture).is_some_and(|group| group.bytes < Some(bytes_before / 3)));
    fixture.pass_ms(2_000);
    let reads = ["ZCARD foo", "ZRANK foo 0", "ZRANK foo 3000", "ZRANK foo 3001"];
    let counts = [902, 0, 901].map(Reply::Integer);
    assert_eq!(run(&mut fixture, &reads), [&counts[..], &[Reply::Nil]].concat());
}

/// The key's group as its leader sees it, once that knows the group's size.
fn group_of_key(fixture: &Fixture) -> Option<GroupView> {
    let nodes = fixture.world.hosts.iter().filter_map(|host| host.node.as_ref());
    let mut views = nodes.flat_map(|node| node.groups());
    views.find(|view| view.bytes.is_some() && view.slots.is_some_and(|slots| slots.end == SLOTS))
}

/// Runs commands as one transaction, and returns their replies.
fn run(fixture: &mut Fixture, commands: &[&str]) -> Vec<Reply> {
    let mut job = JobBuilder::transaction(&[]);
    for command in commands {
        job.push(Vec::from_iter(command.split(' ')));
    }
    let call = Call {
        bucket: STRONG,
        job: job.finish(),
        wait_ms: 0,
        options: Options::default(),
    };
    let request = fixture.world.request(0, Command::Call(call)).expect("the host runs");
    fixture.until(|fixture| fixture.outcomes.contains_key(&request));
    match &fixture.outcomes[&request] {
        Outcome::Replies(replies, _) if let Some([Reply::Array(replies)]) = replies.decode().as_deref() => {
            replies.clone()
        }
        outcome => panic!("{outcome:?}"),
    }
}
