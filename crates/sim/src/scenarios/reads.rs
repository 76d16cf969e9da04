//! Scenarios about linearizable reads of a consistent bucket: which messages they wait for.

use torc_core::model::bucket::Bucket;
use torc_redis::Reply;

use crate::scenarios::fixture::Fixture;
use crate::scenarios::split_bucket::STRONG;
use crate::setup::releases::ReleasePlan;

/// A group of `n` voters whose messages take 1 ms, and whose syncs take 20. The key `a` is 1 byte long. Returns the
/// hosts too, the leader first.
fn group_of(n: u8, seed: u64) -> (Fixture, Vec<usize>) {
    let bucket = Bucket {
        n,
        ..Bucket::consistent(STRONG, "strong")
    };
    let mut fixture = Fixture::with_setup(seed, n.into(), bucket, |setup| {
        setup.releases = ReleasePlan::PRESENT;
        setup.network.delay_us = (1_000, 1_000);
        setup.disk.sync_us = (20_000, 20_000);
    });
    fixture.run_line(0, "SET a 1");
    fixture.pass_ms(2_000);
    let (leader, _) = fixture.leaders().remove(0);
    let hosts = (0..n.into()).cycle().skip(leader).take(n.into());
    (fixture, hosts.collect())
}

/// A follower's read needs no heartbeat. The leader's own does not wait long for a follower that has stopped answering.
pub(crate) fn a_read_takes_one_round_trip_and_outlasts_a_silent_follower(seed: u64) {
    let (mut fixture, hosts) = group_of(3, seed);
    let leader = hosts[0];
    for &host in &hosts {
        assert_eq!(fixture.reply_within(3, host, "STRLEN a"), Some(Reply::Integer(1)));
    }
    for &follower in &hosts[1..] {
        fixture.world.network.cut(leader, follower);
        assert_eq!(fixture.reply_within(9, leader, "STRLEN a"), Some(Reply::Integer(1)));
        assert_eq!(fixture.reply_within(3, leader, "STRLEN a"), Some(Reply::Integer(1)));
        fixture.world.network.repair(leader, follower);
    }
}

/// A follower's read meets a write that is on no disk yet.
pub(crate) fn a_followers_read_shows_nothing_uncommitted(seed: u64) {
    let (mut fixture, hosts) = group_of(3, seed);
    fixture.send_line(hosts[0], "SET a 22");
    let read = fixture.send_line(hosts[1], "STRLEN a");
    fixture.pass_ms(15);
    assert_eq!(fixture.reply_to(read), None);
    fixture.pass_ms(100);
    assert_eq!(fixture.reply_to(read), Some(Reply::Integer(2)));
}

/// Three of five voters elect a new leader, and write. The old one and its last follower must not read the old value.
pub(crate) fn a_deposed_leader_keeps_one_of_four_followers(seed: u64) {
    let (mut fixture, hosts) = group_of(5, seed);
    let (minority, majority) = hosts.split_at(2);
    for &host in majority {
        for &other in minority {
            fixture.world.network.sever(host, other);
            fixture.world.disconnect(host, other);
        }
    }
    assert_eq!(fixture.run_line(majority[0], "SET a 22"), Reply::OK);
    assert_eq!(fixture.reply_within(50, minority[1], "STRLEN a"), None);
}

/// The leader's copy of a record is corrupt. A follower's client must get the value from the next leader, and no error.
pub(crate) fn a_followers_read_meets_a_corrupt_record(seed: u64) {
    let (mut fixture, hosts) = group_of(3, seed);
    fixture.run_line(0, "SET precious 22");
    fixture.pass_ms(1_000);
    // The next leader has no record in its memory.
    fixture.kill(hosts[0]);
    fixture.start(hosts[0]);
    fixture.pass_ms(5_000);
    let (leader, _) = fixture.leaders().remove(0);
    let disk = &mut fixture.world.hosts[leader].disk;
    let mut names = disk.all_names().into_iter();
    let name = names.find(|name| name.as_bytes().windows(8).any(|word| word == b"precious"));
    assert!(disk.flip_bit(&name.expect("the record is applied")));
    assert_eq!(fixture.run_line((leader + 1) % 3, "STRLEN precious"), Reply::Integer(2));
}
