//! Scenarios in which a disk forgets. In most, a Raft group diverges: a snapshot of a running node's disk is restored,
//! and no peer that runs can tell. The node and a voter that was away then commit other entries than those that the
//! third voter has.

use torc_core::base::id::BucketId;
use torc_core::cluster::{Command, Member};
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_core::node::Node;
use torc_core::raft::MemberId;
use torc_redis::Reply;

use crate::scenarios::fixture::{Fixture, id};
use crate::world::lifecycle::Death;

const STRONG: BucketId = BucketId(1);

fn three_nodes(seed: u64) -> Fixture {
    Fixture::with_bucket(seed, 3, Bucket::consistent(STRONG, "strong"))
}

fn node(fixture: &Fixture, host: usize) -> &Node {
    fixture.world.hosts[host].node.as_ref().expect("it runs")
}

/// The leader makes a first change, loses it with its disk, and makes a second one with the voter that was away.
/// Returns the third host, which alone has kept the first change.
fn diverge(fixture: &mut Fixture, leader: usize, change: impl Fn(&mut Fixture, &'static str)) -> usize {
    let keeper = (leader + 1) % 3;
    let away = (leader + 2) % 3;
    fixture.kill(away);
    fixture.world.hosts[leader].copy = Some(fixture.world.hosts[leader].disk.copy());
    change(fixture, "lost");
    fixture.pass_ms(2_000);
    fixture.world.kill(leader, Death::Restore, u64::from(u32::MAX));
    fixture.kill(keeper);
    fixture.start(away);
    fixture.start(leader);
    fixture.pass_ms(5_000);
    change(fixture, "kept");
    fixture.start(keeper);
    fixture.pass_ms(20_000);
    keeper
}

/// All nodes end with the leader's cluster state.
pub(crate) fn the_cluster_group_loses_an_entry(seed: u64) {
    let mut fixture = three_nodes(seed);
    let leader = (0..3).find(|host| node(&fixture, *host).group().is_leading());
    let leader = leader.expect("the group has a leader");
    diverge(&mut fixture, leader, |fixture, address| {
        let known = fixture.world.cluster_at(leader).expect("it runs");
        let (id, member) = known.members().nth(usize::from(address == "lost")).expect("a member");
        let member = Member {
            address: address.into(),
            ..member.clone()
        };
        let expected = known.epoch();
        fixture.propose(|_| Command::Describe { expected, id, member });
    });
    let state = node(&fixture, leader).group().cluster();
    assert!(state.members().any(|(_, member)| &*member.address == "kept"));
    for host in 0..3 {
        assert!(node(&fixture, host).group().cluster() == state, "host {host} differs");
    }
}

/// A wiped node takes a new member id in the cluster group. After a restart it must keep that when a peer returns that
/// still remembers the lost disk, or the group would lack its vote once more, perhaps while another voter is away.
pub(crate) fn a_peer_returns_that_remembers_a_wiped_disk(seed: u64) {
    const WIPED: usize = 3;
    const AWAY: usize = 4;
    let mut fixture = Fixture::founded(seed, 5, 3);
    let voters = |fixture: &Fixture| node(fixture, 0).snapshot().start.voters;
    let first = voters(&fixture);
    fixture.kill(AWAY);
    fixture.world.kill(WIPED, Death::Wipe, 100_000);
    fixture.pass_ms(10_000);
    let second = voters(&fixture);
    assert!(
        second != first && second.iter().any(|voter| voter.node == id(WIPED)),
        "{second:?}"
    );
    fixture.kill(WIPED);
    fixture.start(WIPED);
    fixture.start(AWAY);
    fixture.pass_ms(10_000);
    let of_wiped = |voters: &[MemberId]| voters.iter().copied().find(|voter| voter.node == id(WIPED));
    assert_eq!(of_wiped(&voters(&fixture)), of_wiped(&second));
}

/// The member that has the lost write gives it up, and serves what the leader has.
pub(crate) fn a_bucket_loses_a_write(seed: u64) {
    let mut fixture = three_nodes(seed);
    let call = |fixture: &mut Fixture, host, words: &[&[u8]], stale| {
        let options = Options {
            stale,
            ..Options::default()
        };
        fixture.call(host, STRONG, words, options)
    };
    assert_eq!(call(&mut fixture, 0, &[b"INCR", b"n"], false), Some(Reply::Integer(1)));
    fixture.pass_ms(1_000);
    let view = node(&fixture, 0).groups().pop().expect("the bucket has a group");
    let leader = (0..3).find(|host| view.leader == Some(id(*host)));
    let leader = leader.expect("the group has a leader");
    let keeper = diverge(&mut fixture, leader, |fixture, key| {
        assert_eq!(
            call(fixture, leader, &[b"INCR", key.as_bytes()], false),
            Some(Reply::Integer(1))
        );
    });
    for (key, count) in [(&b"n"[..], 1), (b"lost", 0), (b"kept", 1)] {
        assert_eq!(
            call(&mut fixture, keeper, &[b"EXISTS", key], true),
            Some(Reply::Integer(count))
        );
    }
    // The host still votes: two of three are needed.
    fixture.kill(leader);
    fixture.pass_ms(5_000);
    assert_eq!(
        call(&mut fixture, keeper, &[b"INCR", b"kept"], false),
        Some(Reply::Integer(2))
    );
}
