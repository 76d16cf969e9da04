//! Scenarios about the *rebuild* of wiped replicas of an available bucket from the other replicas.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::{All, Quorum};
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_core::protocol::work::Work;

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

/// A rebuilding replica acknowledges a put together with the source that it has read already. Its record is damaged,
/// and the other source has only the older value. Once the replica counts for reads, it must have the put again.
pub(crate) fn a_record_is_damaged_between_two_sources(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_replicas(seed, &[A, B, SOURCE], bucket);
    fixture.put(A, "old", All, &[]);
    fixture.world.hosts[SOURCE].disk.failing_reads = 100;
    fixture.world.kill(A, Death::Wipe, 100_000);
    fixture.pass_ms(3_000);
    for host in [A, B, SOURCE] {
        fixture.world.pause_work(host, Work::AntiEntropy, true);
    }
    fixture.put(A, "new", Quorum, &[SOURCE]);
    let name = fixture.name();
    assert!(!fixture.node(A).rebuilding().is_empty());
    assert!(fixture.world.hosts[A].disk.flip_bit(&name));
    fixture.world.hosts[SOURCE].disk.failing_reads = 0;
    fixture.until(|fixture| fixture.node(A).rebuilding().is_empty());
    assert_eq!(fixture.get(A, Quorum, &[B]), ["new"]);
}

fn is_pull(input: &Input) -> bool {
    matches!(input, Input::Message { envelope, .. } if matches!(envelope.message, Message::Pull(_)))
}
