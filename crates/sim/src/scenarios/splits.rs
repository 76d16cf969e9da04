//! A scenario about a *split*, in which a Raft group hands half of its hash slots to a new *child* group. It stages the
//! moment at which only the child serves those slots, and the cluster's state has yet to say so.

use torc_core::base::id::{BucketId, GroupId};
use torc_core::cluster;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::Options;
use torc_redis::Reply;
use torc_txn::slots::SLOTS;

use crate::scenarios::fixture::Fixture;

const STRONG: BucketId = BucketId(1);
/// A key whose slot is in the upper half, which a split gives to the child.
const KEY: &[u8] = b"foo";

/// The leader of the cluster gives up waiting for a replica of the child, and chooses other nodes for it. But that
/// command arrives only once the child has taken over, and must then do nothing.
pub(crate) fn a_reassignment_comes_too_late(seed: u64) {
    let bucket = Bucket {
        groups: 1,
        ..Bucket::consistent(STRONG, "strong")
    };
    let mut fixture = Fixture::with_partitions(seed, 5, bucket, 16);
    assert_eq!(
        fixture.call(0, STRONG, &[b"INCR", KEY], Options::default()),
        Some(Reply::Integer(1))
    );
    let group = GroupId::of(STRONG);
    let first = SLOTS / 2;
    fixture.decide(|_| cluster::Command::Split { group, first });
    let (_, child, _) = fixture
        .cluster()
        .splits()
        .next()
        .expect("a split takes longer than that");

    let first_replica = |fixture: &Fixture| {
        let nodes = fixture.world.hosts.iter().filter_map(|host| host.node.as_ref());
        let mut views = nodes.flat_map(|node| node.groups());
        let serving = views.find(|view| view.id == child && view.bytes.is_some())?;
        Some(serving.replicas[0])
    };
    fixture.until(|fixture| first_replica(fixture).is_some());
    let avoided = Vec::from_iter(first_replica(&fixture));
    fixture.propose(|_| cluster::Command::ReassignSplit { child, avoided });

    fixture.pass_ms(5_000);
    assert!(fixture.cluster().slot_group(child).is_some(), "the child was replaced");
    assert_eq!(
        fixture.call(0, STRONG, &[b"INCR", KEY], Options::default()),
        Some(Reply::Integer(2))
    );
    assert_eq!(fixture.cluster().splits().count(), 0, "the split has ended");
}
