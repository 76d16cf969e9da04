//! Links on which one message takes longer than any timeout.

use bytes::Bytes;
use torc_core::base::features;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::base::limits::TIMEOUT_MS_MAX;
use torc_core::cluster::group_view::GroupView;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{self, Member};
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_core::model::outcome::Outcome;
use torc_core::node::Node;
use torc_core::protocol::effect::Input;

use crate::scenarios::fixture::{Set, id};
use crate::world::bandwidth::Bandwidth;

const STRONG: BucketId = BucketId(1);
const HOSTS: usize = 3;
/// A value takes ten seconds.
const BYTES_PER_MS: u64 = 100;
const VALUE_BYTES: usize = 1_000_000;

/// A follower's client writes two values, and reads them. Meanwhile an idle group is called at each node. No group
/// holds an election, no node is doubted, and nothing large is sent twice.
pub(crate) fn a_large_write_and_its_read_take_long(seed: u64) {
    let mut set = upgraded(seed);
    let split = Bucket {
        groups: 1,
        ..Bucket::consistent(BucketId(0), "split")
    };
    let creation = set.cluster().to_create(split, Wanted::Copies(3));
    set.decide(|_| creation);
    set.pass_ms(1_000);
    let idle = set.cluster().bucket_named("split").expect("it was created").id;
    set.call(0, idle, &[b"INCR", b"n"], patient()).expect("a reply");
    set.pass_ms(30_000);
    assert!(view(&set, 0, idle).copy.is_some_and(|copy| copy.is_quiescent));
    let leaders = |set: &Set| {
        let of_host = |host| {
            let terms = [STRONG, idle].map(|bucket| view(set, host, bucket).copy.map(|copy| copy.term));
            let known = [STRONG, idle].map(|bucket| view(set, host, bucket).leader);
            let reached = Vec::from_iter((0..HOSTS).map(|peer| node(set, host).is_reachable(id(peer))));
            (terms, known, reached, node(set, host).group().is_leading())
        };
        Vec::from_iter((0..HOSTS).map(of_host))
    };
    let (before, follower) = (leaders(&set), (leader(&set) + 1) % HOSTS);
    let await_calmly = |set: &mut Set, request| {
        while !set.outcomes.contains_key(&request) {
            set.pass_ms(50);
            assert_eq!(leaders(set), before);
        }
        assert!(matches!(set.outcomes[&request], Outcome::Replies(..)));
    };

    set.world.network.bandwidth = Some(Bandwidth::new(BYTES_PER_MS));
    let value = vec![7; VALUE_BYTES];
    let write = set.begin_call(follower, STRONG, &[b"MSET", b"a", &value, b"b", &value], patient());
    set.pass_ms(25_000);
    let others = Vec::from_iter((0..HOSTS).map(|host| set.begin_call(host, idle, &[b"INCR", b"n"], patient())));
    await_calmly(&mut set, write);
    others.into_iter().for_each(|other| await_calmly(&mut set, other));
    let read = set.begin_call(follower, STRONG, &[b"MGET", b"a", b"b"], patient());
    await_calmly(&mut set, read);
    set.pass_ms(3_000);
    let sent_bytes = set.world.network.bandwidth.map_or(0, |links| links.sent_bytes);
    // The call, the entry for each follower, and the reply.
    assert_eq!(sent_bytes / (2 * VALUE_BYTES as u64), 4);
}

/// The group's messages stop, while its leader's node keeps its links full with others.
pub(crate) fn a_leader_falls_silent_on_busy_links(seed: u64) {
    let mut set = upgraded(seed);
    let silent = leader(&set);
    set.world.network.bandwidth = Some(Bandwidth::new(BYTES_PER_MS));
    for second in 0..20 {
        if second == 5 {
            assert_eq!(leader(&set), silent);
            let group = view(&set, silent, STRONG).id;
            set.world.network.group_cuts.insert((silent, group), u64::MAX);
        }
        let (channel, message) = ("news".into(), Bytes::from(vec![0; 1_000 * BYTES_PER_MS as usize]));
        set.world.step(silent, Input::Publish { channel, message });
        set.pass_ms(1_000);
    }
    let successor = view(&set, (silent + 1) % HOSTS, STRONG).leader;
    assert!(successor.is_some_and(|node| node != id(silent)), "{successor:?}");
}

/// A follower has missed more than the logs keep.
pub(crate) fn each_page_of_a_snapshot_takes_long(seed: u64) {
    let mut set = upgraded(seed);
    let (leader, value) = (leader(&set), vec![7; VALUE_BYTES]);
    let behind = (leader + 1) % HOSTS;
    for node in set.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.set_log_bytes_max(0);
    }
    set.kill(behind);
    for key in [b"a", b"b", b"c"] {
        set.call(leader, STRONG, &[b"SET", key, &value], patient())
            .expect("a reply");
    }
    for _ in 0..5 {
        set.call(leader, STRONG, &[b"INCR", b"n"], patient()).expect("a reply");
        set.pass_ms(1_000);
    }
    set.world.network.bandwidth = Some(Bandwidth::new(BYTES_PER_MS));
    set.start(behind);
    let is_caught_up = |set: &Set| view(set, behind, STRONG).copy.is_some_and(|copy| copy.is_caught_up);
    set.until(|set| !is_caught_up(set));
    set.until(is_caught_up);
}

/// Nodes with all features, whose bucket has a leader.
fn upgraded(seed: u64) -> Set {
    let mut set = Set::with_bucket(seed, HOSTS, Bucket::consistent(STRONG, "strong"));
    for id in (0..HOSTS).map(id) {
        let member = Member {
            features: features::ALL,
            ..set.cluster().member(id).expect("it is a member").clone()
        };
        set.decide(|expected| cluster::Command::Describe { expected, id, member });
    }
    set.call(0, STRONG, &[b"INCR", b"n"], patient()).expect("a reply");
    set.pass_ms(1_000);
    set
}

fn node(set: &Set, host: usize) -> &Node {
    set.world.hosts[host].node.as_ref().expect("the host runs")
}

fn view(set: &Set, host: usize, bucket: BucketId) -> GroupView {
    let mut views = node(set, host).groups().into_iter();
    views.find(|view| view.bucket == bucket).expect("it has a group")
}

fn leader(set: &Set) -> usize {
    let leader: NodeId = view(set, 0, STRONG).leader.expect("the group has a leader");
    set.world.index_of(leader)
}

/// The options of a call that may take as long as any.
fn patient() -> Options {
    Options {
        timeout_ms: Some(TIMEOUT_MS_MAX),
        ..Options::default()
    }
}
