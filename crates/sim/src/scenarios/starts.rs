//! Scenarios about the first moments of a node, in which its disk, its ring or its clock may be wrong, and no peer has
//! told it so yet.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::ClientContext;
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};

use crate::scenarios::fixture::{A, B, BUCKET, EVER_US, Fixture, SOURCE, TARGET, id};
use crate::world::disk::SyncMode;
use crate::world::lifecycle::Death;

/// The disk has recorded its first boot, but not that its replica must be rebuilt. After the second boot the empty
/// replica must not count for a read.
pub(crate) fn a_wiped_node_dies_in_its_first_moment(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B]);
    fixture.put(A, "v", All, &[]);
    let log = fixture.node(B).snapshot().log_of(id(A), seed + 1);
    fixture.world.isolate(A);
    fixture.world.kill(A, Death::Wipe, EVER_US);
    fixture.world.hosts[A].disk.begin_log(log);
    fixture.world.add(A);
    fixture.world.kill(A, Death::Machine, EVER_US);
    fixture.start(A);
    let outcome = fixture.outcome_of(A, fixture.to_read(One));
    assert!(matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
    fixture.world.end_isolation();
    fixture.until(|fixture| fixture.holds(A));
}

/// By that ring the node is the only replica. It must not answer a read from its empty disk.
pub(crate) fn a_wiped_node_is_given_an_old_ring(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.put(SOURCE, "v", All, &[]);
    let old_log = fixture.node(SOURCE).snapshot().log_of(id(SOURCE), seed + 1);
    fixture.move_to(&[TARGET]);
    fixture.world.kill(SOURCE, Death::Wipe, EVER_US);
    fixture.world.hosts[SOURCE].disk.begin_log(old_log);
    fixture.world.add(SOURCE);
    let outcome = fixture.outcome_of(SOURCE, fixture.to_read(One));
    assert!(
        matches!(&outcome, Outcome::Found(found) if found.siblings.len() == 1),
        "{outcome:?}"
    );
}

/// The node must stamp nothing by that clock, not even as soon as it reaches a quorum.
pub(crate) fn a_node_starts_with_a_wrong_clock(seed: u64) {
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    fixture.kill(0);
    fixture.world.hosts[0].clock.offset_ms = 1_800_000;
    fixture.world.add(0);
    fixture.until(|fixture| (1..3).all(|peer| fixture.node(0).is_reachable(id(peer))));
    let outcome = fixture.outcome_of(0, fixture.to_write(Some("v"), Quorum));
    let Outcome::Written(written) = outcome else {
        panic!("the put gave {outcome:?}")
    };
    let latest = fixture.wall_after_ms(10_000);
    assert!(
        matches!(written.context, ClientContext::Clock(stamp) if stamp.wall() < latest),
        "{written:?}"
    );
}

/// A put that waits for the newest ring must be refused at its deadline.
pub(crate) fn the_ring_comes_after_the_deadline(seed: u64) {
    let mut fixture = with_restored_source(seed);
    let put = fixture.to_write_with(Some("v"), One, |put| put.options.timeout_ms = Some(40));
    let outcome = fixture.ask(SOURCE, put, &[]);
    assert!(
        matches!(&outcome, Some(Outcome::Failed(failure)) if failure.certainty == Certainty::NotApplied),
        "{outcome:?}"
    );
}

/// The peers name a newer ring, and then their connections break. The node must stay in quarantine: that ring has a
/// replica which may have collected what the old disk holds.
pub(crate) fn an_old_disk_loses_the_peers_that_know_better(seed: u64) {
    let mut fixture = with_restored_source(seed);
    fixture.until(|fixture| fixture.node(SOURCE).is_settling());
    fixture.world.isolate(SOURCE);
    fixture.pass_ms(5_000);
    assert!(fixture.node(SOURCE).is_settling(), "it has settled on its old ring");
    fixture.keep_news_from(&[]);
    fixture.world.end_isolation();
    fixture.until(|fixture| !fixture.node(SOURCE).is_settling());
}

/// `SOURCE` has just started on a disk from when it was the only replica, and gets no newer ring.
fn with_restored_source(seed: u64) -> Fixture {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.world.hosts[SOURCE].copy = Some(fixture.world.hosts[SOURCE].disk.copy());
    // The peers recognize the old disk by a boot that it lacks.
    fixture.kill(SOURCE);
    fixture.start(SOURCE);
    fixture.move_to(&[TARGET]);
    fixture.keep_news_from(&[SOURCE]);
    fixture.world.kill(SOURCE, Death::Restore, EVER_US);
    fixture.world.add(SOURCE);
    fixture
}

/// The sync ends with the process. If it failed afterwards, the store would be out of service from its next start on,
/// and no operator would see a reason to restart it.
pub(crate) fn a_sync_outlasts_its_process(seed: u64) {
    let mut fixture = Fixture::founded(seed, 3, 3);
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(500_000);
    fixture.put(1, "earlier", Quorum, &[]);
    fixture.world.kill(0, Death::Machine, EVER_US);
    fixture.world.hosts[0].disk.mode = SyncMode::Failing;
    fixture.pass_ms(1_000);
    fixture.world.hosts[0].disk.mode = SyncMode::Honest;
    fixture.start(0);
    fixture.put(1, "later", All, &[]);
}
