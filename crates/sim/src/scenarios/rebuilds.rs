//! A scenario about the *rebuild* of wiped replicas of an available bucket from the other replicas.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::All;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;

use crate::scenarios::fixture::{A, B, BUCKET, Fixture, SOURCE};
use crate::world::lifecycle::Death;

/// Writes go to all replicas, so a rebuild needs one complete copy. Two wiped replicas must not take each other for
/// that. They must wait for the third, and pause between their requests while its disk fails.
pub(crate) fn the_only_complete_replica_is_unreadable(seed: u64) {
    let bucket = Bucket {
        w: All,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Siblings)
    };
    let mut fixture = Fixture::with_replicas(seed, &[A, B, SOURCE], bucket);
    fixture.put(A, "v", All, &[]);
    fixture.world.hosts[SOURCE].disk.failing_reads = 100;
    fixture.world.hosts[SOURCE].recorded_inputs = Some(Vec::new());
    for host in [A, B] {
        fixture.world.kill(host, Death::Wipe, 100_000);
    }
    fixture.pass_ms(12_000);
    let inputs = fixture.world.hosts[SOURCE].recorded_inputs.take().unwrap_or_default();
    fixture.world.hosts[SOURCE].disk.failing_reads = 0;
    for host in [A, B] {
        fixture.until(|fixture| fixture.node(host).rebuilding().is_empty());
        assert!(fixture.holds(host), "the rebuild has ended without the record");
    }
    let pulls = inputs.into_iter().filter(is_pull).count();
    assert!((2..20).contains(&pulls), "{pulls} requests to a failing disk");
}

fn is_pull(input: &Input) -> bool {
    matches!(input, Input::Message { envelope, .. } if matches!(envelope.message, Message::Pull(_)))
}
