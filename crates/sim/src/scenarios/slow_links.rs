//! Scenarios of consistent buckets on links so slow that one message takes longer than any timeout.

use bytes::Bytes;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::base::limits::TIMEOUT_MS_MAX;
use torc_core::cluster::group_view::GroupView;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_core::model::outcome::Outcome;
use torc_core::node::Node;
use torc_core::protocol::effect::Input;

use crate::scenarios::fixture::{Fixture, id};
use crate::world::bandwidth::Bandwidth;

const STRONG: BucketId = BucketId(1);
const HOSTS: usize = 3;
/// At this bandwidth a value takes ten seconds.
const BYTES_PER_MS: u64 = 100;
const VALUE_BYTES: usize = 1_000_000;

/// A follower's client writes two values, and reads them. Meanwhile an idle group is called at each node. No group
/// holds an election, no node is doubted, and nothing large is sent twice.
pub(crate) fn a_large_write_and_its_read_take_long(seed: u64) {
    let mut fixture = with_leader(seed);
    let split = Bucket {
        groups: 1,
        ..Bucket::consistent(BucketId(0), "split")
    };
    let creation = fixture.cluster().to_create(split, Wanted::Copies(3));
    fixture.decide(|_| creation);
    fixture.pass_ms(1_000);
    let idle = fixture.cluster().bucket_named("split").expect("it was created").id;
    fixture
        .call(0, idle, &[b"INCR", b"n"], longest_timeout())
        .expect("a reply");
    fixture.pass_ms(30_000);
    assert!(view(&fixture, 0, idle).copy.is_some_and(|copy| copy.is_quiescent));
    let leaders = |fixture: &Fixture| {
        let of_host = |host| {
            let terms = [STRONG, idle].map(|bucket| view(fixture, host, bucket).copy.map(|copy| copy.term));
            let known = [STRONG, idle].map(|bucket| view(fixture, host, bucket).leader);
            let reached = Vec::from_iter((0..HOSTS).map(|peer| node(fixture, host).is_reachable(id(peer))));
            (terms, known, reached, node(fixture, host).group().is_leading())
        };
        Vec::from_iter((0..HOSTS).map(of_host))
    };
    let before = leaders(&fixture);
    let follower = (leader(&fixture) + 1) % HOSTS;
    let await_calmly = |fixture: &mut Fixture, request| {
        while !fixture.outcomes.contains_key(&request) {
            fixture.pass_ms(50);
            assert_eq!(leaders(fixture), before);
        }
        assert!(matches!(fixture.outcomes[&request], Outcome::Replies(..)));
    };

    fixture.world.network.bandwidth = Some(Bandwidth::new(BYTES_PER_MS));
    let value = vec![7; VALUE_BYTES];
    let write = fixture.begin_call(
        follower,
        STRONG,
        &[b"MSET", b"a", &value, b"b", &value],
        longest_timeout(),
    );
    fixture.pass_ms(25_000);
    let others =
        Vec::from_iter((0..HOSTS).map(|host| fixture.begin_call(host, idle, &[b"INCR", b"n"], longest_timeout())));
    await_calmly(&mut fixture, write);
    others.into_iter().for_each(|other| await_calmly(&mut fixture, other));
    let read = fixture.begin_call(follower, STRONG, &[b"MGET", b"a", b"b"], longest_timeout());
    await_calmly(&mut fixture, read);
    fixture.pass_ms(3_000);
    let sent_bytes = fixture.world.network.bandwidth.map_or(0, |links| links.sent_bytes);
    // The values cross a link four times: in the call, in the entry for each of two followers, and in the reply.
    assert_eq!(sent_bytes / (2 * VALUE_BYTES as u64), 4);
}

/// The group's messages stop, while its leader's node keeps its links full with others. Busy links must not excuse the
/// silence for ever: the followers must elect another leader.
pub(crate) fn a_leader_falls_silent_on_busy_links(seed: u64) {
    let mut fixture = with_leader(seed);
    let silent = leader(&fixture);
    fixture.world.network.bandwidth = Some(Bandwidth::new(BYTES_PER_MS));
    for second in 0..20 {
        if second == 5 {
            assert_eq!(leader(&fixture), silent);
            let group = view(&fixture, silent, STRONG).id;
            fixture.world.network.group_cuts.insert((silent, group), u64::MAX);
        }
        let channel = "news".into();
        let message = Bytes::from(vec![0; 1_000 * BYTES_PER_MS as usize]);
        fixture.world.step(silent, Input::Publish { channel, message });
        fixture.pass_ms(1_000);
    }
    let successor = view(&fixture, (silent + 1) % HOSTS, STRONG).leader;
    assert!(successor.is_some_and(|node| node != id(silent)), "{successor:?}");
}

/// A follower has missed more than the logs keep, and each page of its snapshot takes ten seconds. The follower must
/// catch up, and not give up on slow pages.
pub(crate) fn each_page_of_a_snapshot_takes_long(seed: u64) {
    let mut fixture = with_leader(seed);
    let leader = leader(&fixture);
    let value = vec![7; VALUE_BYTES];
    let behind = (leader + 1) % HOSTS;
    for node in fixture.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.set_log_bytes_max(0);
    }
    fixture.kill(behind);
    for key in [b"a", b"b", b"c"] {
        fixture
            .call(leader, STRONG, &[b"SET", key, &value], longest_timeout())
            .expect("a reply");
    }
    for _ in 0..5 {
        fixture
            .call(leader, STRONG, &[b"INCR", b"n"], longest_timeout())
            .expect("a reply");
        fixture.pass_ms(1_000);
    }
    fixture.world.network.bandwidth = Some(Bandwidth::new(BYTES_PER_MS));
    fixture.start(behind);
    let is_caught_up = |fixture: &Fixture| view(fixture, behind, STRONG).copy.is_some_and(|copy| copy.is_caught_up);
    fixture.until(|fixture| !is_caught_up(fixture));
    fixture.until(is_caught_up);
}

/// A cluster whose bucket has a leader.
fn with_leader(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_bucket(seed, HOSTS, Bucket::consistent(STRONG, "strong"));
    fixture
        .call(0, STRONG, &[b"INCR", b"n"], longest_timeout())
        .expect("a reply");
    fixture.pass_ms(1_000);
    fixture
}

fn node(fixture: &Fixture, host: usize) -> &Node {
    fixture.world.hosts[host].node.as_ref().expect("the host runs")
}

fn view(fixture: &Fixture, host: usize, bucket: BucketId) -> GroupView {
    let mut views = node(fixture, host).groups().into_iter();
    views.find(|view| view.bucket == bucket).expect("it has a group")
}

fn leader(fixture: &Fixture) -> usize {
    let leader: NodeId = view(fixture, 0, STRONG).leader.expect("the group has a leader");
    fixture.world.index_of(leader)
}

/// The options of a call with the longest timeout.
fn longest_timeout() -> Options {
    Options {
        timeout_ms: Some(TIMEOUT_MS_MAX),
        ..Options::default()
    }
}
