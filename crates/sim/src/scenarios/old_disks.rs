//! A snapshot of a running node's disk is restored, and no peer that runs can tell. The node and a voter that was away
//! then commit other entries than those that the third voter has.

use torc_core::base::id::BucketId;
use torc_core::cluster::{Command, Member};
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_core::node::Node;
use torc_redis::Reply;

use crate::scenarios::fixture::{Set, id};
use crate::world::lifecycle::Death;

const STRONG: BucketId = BucketId(1);

fn three_nodes(seed: u64) -> Set {
    Set::with_setup(seed, 3, Bucket::consistent(STRONG, "strong"), |setup| {
        setup.has_upkeep = true
    })
}

fn node(set: &Set, host: usize) -> &Node {
    set.world.hosts[host].node.as_ref().expect("it runs")
}

/// The leader makes a first change, which only the returned host keeps. It then makes a second one without that host.
fn diverge(set: &mut Set, leader: usize, change: impl Fn(&mut Set, &'static str)) -> usize {
    let (keeper, away) = ((leader + 1) % 3, (leader + 2) % 3);
    set.kill(away);
    set.world.hosts[leader].copy = Some(set.world.hosts[leader].disk.copy());
    change(set, "lost");
    set.pass_ms(2_000);
    set.world.kill(leader, Death::Restore, u64::from(u32::MAX));
    set.kill(keeper);
    set.start(away);
    set.start(leader);
    set.pass_ms(5_000);
    change(set, "kept");
    set.start(keeper);
    set.pass_ms(20_000);
    keeper
}

/// All nodes end with the leader's cluster state.
pub(crate) fn the_cluster_group_loses_an_entry(seed: u64) {
    let mut set = three_nodes(seed);
    let leader = (0..3).find(|host| node(&set, *host).group().is_leading());
    let leader = leader.expect("the group has a leader");
    diverge(&mut set, leader, |set, address| {
        let known = set.world.cluster_at(leader).expect("it runs");
        let (id, member) = known.members().nth(usize::from(address == "lost")).expect("a member");
        let member = Member {
            address: address.into(),
            ..member.clone()
        };
        let expected = known.epoch();
        set.propose(|_| Command::Describe { expected, id, member });
    });
    let state = node(&set, leader).group().cluster();
    assert!(state.members().any(|(_, member)| &*member.address == "kept"));
    for host in 0..3 {
        assert!(node(&set, host).group().cluster() == state, "host {host} differs");
    }
}

/// The member that has the lost write gives it up, and serves what the leader has.
pub(crate) fn a_bucket_loses_a_write(seed: u64) {
    let mut set = three_nodes(seed);
    let call = |set: &mut Set, host, words: &[&[u8]], stale| {
        let options = Options {
            stale,
            ..Options::default()
        };
        set.call(host, STRONG, words, options)
    };
    assert_eq!(call(&mut set, 0, &[b"INCR", b"n"], false), Some(Reply::Integer(1)));
    set.pass_ms(1_000);
    let view = node(&set, 0).groups().pop().expect("the bucket has a group");
    let leader = (0..3).find(|host| view.leader == Some(id(*host)));
    let leader = leader.expect("the group has a leader");
    let keeper = diverge(&mut set, leader, |set, key| {
        assert_eq!(
            call(set, leader, &[b"INCR", key.as_bytes()], false),
            Some(Reply::Integer(1))
        );
    });
    for (key, count) in [(&b"n"[..], 1), (b"lost", 0), (b"kept", 1)] {
        assert_eq!(
            call(&mut set, keeper, &[b"EXISTS", key], true),
            Some(Reply::Integer(count))
        );
    }
    // The host still votes: two of three are needed.
    set.kill(leader);
    set.pass_ms(5_000);
    assert_eq!(
        call(&mut set, keeper, &[b"INCR", b"kept"], false),
        Some(Reply::Integer(2))
    );
}
