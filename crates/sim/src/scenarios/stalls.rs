//! A replica stands still while forwarded commands wait in its connections.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize::{All, Quorum};

use crate::scenarios::fixture::{BUCKET, Fixture};

const NODES: usize = 4;

/// The hosts of the replicas, and the one other host.
fn with_outsider(seed: u64) -> (Fixture, Vec<usize>, usize) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_bucket(seed, NODES, bucket);
    fixture.is_strict = false;
    let replicas = Vec::from_iter(fixture.part().replicas.iter().map(|node| fixture.world.index_of(*node)));
    let outsider = (0..NODES).find(|host| !replicas.contains(host));
    (fixture, replicas, outsider.expect("there are three replicas"))
}

/// A client is told that the outcome of its put is unknown, and writes the key again. The second value must stay.
pub(crate) fn a_forward_is_given_up(seed: u64) {
    let (mut fixture, replicas, outsider) = with_outsider(seed);
    let mut given_up = 0;
    for replica in replicas {
        // A peer is given up only once its usual latency is known.
        fixture.put(outsider, "first", All, &[]);
        fixture.world.pause(replica, 1_500_000);
        let outcome = fixture.outcome_of(outsider, fixture.to_write(Some("old"), Quorum));
        given_up += usize::from(matches!(outcome, Outcome::Failed(failure) if failure.certainty == Certainty::Unknown));
        fixture.put(outsider, "new", Quorum, &[]);
        fixture.pass_ms(5_000);
        assert_eq!(fixture.get(outsider, All, &[]), [Bytes::from("new")]);
    }
    assert!(given_up > 0, "no put went to a replica that stood still");
}

/// All nodes stand still together, so the sender still waits afterwards, and its put must succeed.
pub(crate) fn a_forward_is_still_awaited(seed: u64) {
    let (mut fixture, _, outsider) = with_outsider(seed);
    let request = fixture.world.request(outsider, fixture.to_write(Some("value"), Quorum));
    let request = request.expect("the host runs");
    (0..NODES).for_each(|host| fixture.world.pause(host, 1_000_000));
    fixture.until(|fixture| fixture.outcomes.contains_key(&request));
    assert!(matches!(fixture.outcomes[&request], Outcome::Written(_)));
}
