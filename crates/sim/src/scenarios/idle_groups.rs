//! Scenarios about a *quiescent* Raft group, which is idle and has stopped its heartbeats. It keeps its clock for ttls,
//! and its followers answer stale reads, as if it were awake.

use torc_core::base::limits::STALE_MS_MAX;
use torc_core::raft::ELECTION_TIMEOUT_MS;
use torc_redis::Reply;

use crate::rng::Rng;
use crate::scenarios::fixture::Fixture;
use crate::scenarios::split_bucket::NODES;
use crate::world::lifecycle::Death;

const TTL_MS: i64 = 1_000_000;

/// Builds a group of `n` that has been quiescent for longer than a heartbeat is valid. Returns its leader and its
/// followers too.
fn idle(seed: u64, n: u8) -> (Fixture, usize, Vec<usize>) {
    let mut fixture = Fixture::with_split_bucket(seed, n);
    fixture.run_line(0, &format!("SET n 1 PX {TTL_MS}"));
    fixture.pass_ms(8_000 + Rng::new(seed, 1).below(1_000));
    let (leader, view) = fixture.leaders().pop().expect("the group has a leader");
    assert!(view.copy.is_some_and(|copy| copy.is_quiescent), "it is idle");
    let voters = view.voters.iter().map(|voter| fixture.world.index_of(*voter));
    let followers = Vec::from_iter(voters.filter(|host| *host != leader));
    (fixture, leader, followers)
}

/// No message passes between these hosts and the others.
fn cut_off(fixture: &mut Fixture, hosts: &[usize]) {
    for other in (0..NODES).filter(|other| !hosts.contains(other)) {
        for host in hosts {
            fixture.world.network.cut(*host, other);
            fixture.world.network.cut(other, *host);
        }
    }
}

/// All nodes lose power for 30 s, and start with clocks that are behind. The idle time before that must count towards
/// a key's ttl: the ttl may be extended by the outage, and by at most 10 s more.
pub(crate) fn all_nodes_of_an_idle_group_crash(seed: u64) {
    let (mut fixture, ..) = idle(seed, 3);
    fixture.pass_ms(42_000);
    (0..NODES).for_each(|host| fixture.world.kill(host, Death::Machine, 30_000_000));
    (0..NODES).for_each(|host| fixture.world.hosts[host].clock.offset_ms -= 3_600_000);
    fixture.pass_ms(30_000);
    fixture.until(|fixture| !fixture.leaders().is_empty());
    fixture.pass_ms(2_000);
    let Reply::Integer(left_ms) = fixture.run_line(0, "PTTL n") else {
        panic!("a ttl is a number")
    };
    let counted_ms = TTL_MS - left_ms;
    assert!((40_000..70_000).contains(&counted_ms), "{counted_ms} ms have counted");
}

/// A follower answers stale reads at once, and without a gap while the group resumes. Without its leader it goes on for
/// a while.
pub(crate) fn the_leader_of_an_idle_group_is_cut_off(seed: u64) {
    let (mut fixture, leader, followers) = idle(seed, 3);
    let served = |fixture: &Fixture| {
        fixture.world.hosts[followers[0]]
            .node
            .as_ref()
            .map(|node| node.stats().stale_reads)
    };
    for count in 1..=100 {
        assert_eq!(fixture.reply_within(50, followers[0], "GET n"), Some(Reply::bulk("1")));
        assert_eq!(served(&fixture), Some(count), "the follower answers by itself");
    }
    fixture.pass_ms(8_000);
    cut_off(&mut fixture, &[leader]);
    fixture.pass_ms(1_000);
    assert_eq!(fixture.reply_within(10, followers[0], "GET n"), Some(Reply::bulk("1")));
}

/// The leader and one follower are cut off, and the other three followers elect a leader and write. The one follower
/// must stop answering stale reads, although it still hears its old leader.
pub(crate) fn an_idle_leader_is_left_with_one_follower_of_four(seed: u64) {
    let (mut fixture, leader, followers) = idle(seed, 5);
    cut_off(&mut fixture, &[leader, followers[0]]);
    fixture.send_line(followers[1], "INCR n");
    fixture.pass_ms(ELECTION_TIMEOUT_MS + STALE_MS_MAX + 10);
    assert_eq!(
        fixture.reply_within(10, followers[0], "GET n"),
        None,
        "its records are too old"
    );
}

/// The leader's periodic reports that it still leads wait in the follower's socket, and the news of a later write does
/// not reach the follower. When it resumes, the follower must not take those old reports as permission for stale
/// reads.
pub(crate) fn a_follower_of_an_idle_group_is_paused(seed: u64) {
    let (mut fixture, leader, followers) = idle(seed, 3);
    fixture.world.pause(followers[0], 7_000_000);
    fixture.pass_ms(1_000);
    cut_off(&mut fixture, &followers[..1]);
    assert_eq!(fixture.reply_within(6_010, leader, "INCR n"), Some(Reply::Integer(2)));
    assert_eq!(
        fixture.reply_within(10, followers[0], "GET n"),
        None,
        "its records are too old"
    );
}
