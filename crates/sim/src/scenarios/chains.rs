//! Scenarios of chains: several updates of one key, of which the first so many run with one read and one commit.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::keyspace::{Steps, Update};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize::{All, One};

use crate::scenarios::fixture::{A, B, BUCKET, Fixture};

/// The first attempt writes both steps, and is superseded by a put that leaves room for only one of them. The client
/// must not be told that the second has not run, since a replica has held it.
pub(crate) fn a_chain_is_cut_short_when_it_is_computed_again(seed: u64) {
    let bucket = Bucket {
        n: 2,
        value_bytes_max: 8,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut fixture = Fixture::with_replicas(seed, &[A, B], bucket);
    fixture.world.network.slow_down(B, 100_000);
    fixture.world.hosts[B].clock.offset_ms = 400;
    fixture.put(B, "1234567", One, &[]);
    let steps = ["x", "y"].map(|letter| Update::Append(letter.into()));
    let chain = fixture.to_update(Update::Chain(Steps(steps.into())), All);
    let outcome = fixture.outcome_of(A, chain);
    assert_eq!(fixture.node(A).stats().restamps, 1, "{outcome:?}");
    assert!(
        matches!(&outcome, Outcome::Failed(failure) if failure.certainty == Certainty::Unknown),
        "{outcome:?}"
    );
}
