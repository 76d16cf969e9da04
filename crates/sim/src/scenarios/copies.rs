//! Scenarios about which nodes hold a key while its partition moves. A *move* copies a replica from a *source* node to
//! a *target*, towards a *goal*: the replicas that the partition is to have. A *fallback* keeps writes as *hints* for a
//! replica that is down. To *stamp* a write is to give it its *dot*, an id that must never be used twice.

use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Command, Stage};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::model::storage::DiskSpace;
use torc_core::protocol::work::Work;

use crate::scenarios::fixture::{A, B, Fixture, SOURCE, TARGET, goal, id};
use crate::world::lifecycle::Death;

/// A move is called off while its target is down with a copy of the value. The key's tombstone must stay until the
/// target has cleaned up.
pub(crate) fn a_key_is_deleted_beside_an_aborted_copy(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, SOURCE]);
    let gc = |fixture: &mut Fixture| {
        for _ in 0..25 {
            fixture.world.gc(A);
            fixture.pass_ms(10_000);
        }
    };
    fixture.put(A, "v", All, &[]);
    fixture.decide(goal(&[A, TARGET], &[]));
    fixture.until_known(Stage::Joining, &[A]);
    fixture.kill(TARGET);
    fixture.decide(|expected| Command::CallOff { expected });
    fixture.ask(A, fixture.to_write(None, All), &[]);
    gc(&mut fixture);
    assert!(
        fixture.holds(TARGET) && fixture.holds(A),
        "the tombstone outlasts the value"
    );
    fixture.start(TARGET);
    gc(&mut fixture);
    assert_eq!([A, SOURCE, TARGET].map(|host| fixture.holds(host)), [false; 3]);
}

/// Only the source has the key's second sibling (concurrent value). That must survive the move.
pub(crate) fn the_source_alone_has_a_sibling(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.put(A, "1", All, &[]);
    fixture.put(SOURCE, "2", One, &[A, B]);
    fixture.move_to(&[A, B, TARGET]);
    assert_eq!(fixture.get(A, All, &[]), ["1", "2"]);
}

/// The returning node copies from a replica that lacks the node's last dot. It must not give that dot out again.
pub(crate) fn a_former_replica_returns_and_stamps(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.put(SOURCE, "1", All, &[]);
    fixture.put(SOURCE, "2", Quorum, &[A]);
    fixture.move_to(&[A, B, TARGET]);
    fixture.move_to(&[SOURCE, B, TARGET]);
    fixture.put(SOURCE, "3", One, &[B, TARGET]);
    assert_eq!(fixture.get(B, All, &[]), ["1", "2", "3"]);
}

/// The partition moves back to a source that has not heard that it has left. It must get the write that it has missed
/// since.
pub(crate) fn the_source_is_wanted_back_at_once(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.decide(goal(&[TARGET], &[]));
    fixture.until_known(Stage::Leaving, &[SOURCE]);
    fixture.keep_news_from(&[SOURCE]);
    fixture.pass_ms(1_000);
    fixture.put(TARGET, "v", All, &[]);
    let is_taken = fixture.propose(goal(&[SOURCE], &[]));
    fixture.keep_news_from(&[]);
    fixture.come_to_rest();
    if !is_taken {
        fixture.move_to(&[SOURCE]);
    }
    assert_eq!(fixture.get(SOURCE, All, &[]), ["v"]);
}

/// The transferred records show the first write that the target has stamped. The second one is still a hint when it
/// stamps the third. All three must survive, so the third must not reuse the dot of the second.
pub(crate) fn a_fallback_that_has_stamped_becomes_the_replica(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.is_strict = false;
    fixture.decide(goal(&[SOURCE], &[TARGET]));
    for value in ["1", "2"] {
        fixture.kill(SOURCE);
        fixture.put(TARGET, value, One, &[]);
        fixture.start(SOURCE);
        fixture.world.pause_work(TARGET, Work::Hints, true);
    }
    fixture.move_to(&[TARGET]);
    fixture.put(TARGET, "3", One, &[]);
    fixture.world.pause_work(TARGET, Work::Hints, false);
    fixture.until(|fixture| fixture.world.hosts[TARGET].disk.hints() == 0);
    assert_eq!(fixture.get(TARGET, All, &[]), ["1", "2", "3"]);
}

/// The source's record is damaged, and the source can't reach the replica from which it could repair it. The target
/// must still get the write.
pub(crate) fn a_record_of_the_source_is_damaged(seed: u64) {
    move_what_one_replica_has_missed(seed, |fixture| {
        let name = fixture.name();
        assert!(fixture.world.hosts[SOURCE].disk.flip_bit(&name));
        fixture.world.network.sever(SOURCE, B);
    });
}

/// The source is lost with its disk before the move. The target must still get the write that one of the remaining
/// replicas has missed.
pub(crate) fn the_source_is_lost(seed: u64) {
    move_what_one_replica_has_missed(seed, |fixture| fixture.lose(SOURCE));
}

/// Only `B` and the source have a write, and the source is then harmed. The target must get the write from `B`.
fn move_what_one_replica_has_missed(seed: u64, harm_source: fn(&mut Fixture)) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.put(B, "v", Quorum, &[A]);
    harm_source(&mut fixture);
    fixture.move_to(&[A, B, TARGET]);
    assert_eq!(fixture.get(A, Quorum, &[B]), ["v"]);
}

/// Only the source has a write, and it is down for 30 s during the move. The write must survive the move.
pub(crate) fn the_source_alone_has_a_write_and_is_away(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.put(SOURCE, "v", One, &[A, B]);
    fixture.keep_news_from(&[SOURCE]);
    fixture.decide(goal(&[A, B, TARGET], &[]));
    fixture.until_known(Stage::Joining, &[TARGET]);
    fixture.kill(SOURCE);
    fixture.pass_ms(30_000);
    fixture.keep_news_from(&[]);
    fixture.start(SOURCE);
    fixture.come_to_rest();
    assert_eq!(fixture.get(A, All, &[]), ["v"]);
}

/// A target that is short of space copies nothing, and the move ends once it has room.
pub(crate) fn the_disk_of_the_target_fills(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.put(SOURCE, "v", All, &[]);
    fixture.world.hosts[TARGET].disk.space = DiskSpace::Scarce;
    fixture.world.tell_health(TARGET);
    fixture.decide(goal(&[TARGET], &[]));
    fixture.pass_ms(3_000);
    assert!(!fixture.holds(TARGET), "the last room is for deletes");
    fixture.put(SOURCE, "w", All, &[]);
    fixture.world.heal(TARGET);
    fixture.come_to_rest();
    assert_eq!(fixture.get(TARGET, All, &[]), ["v", "w"]);
}

/// A replica that was down hears of the drop and of the new bucket at once. The old value must not show in the new
/// bucket.
pub(crate) fn a_bucket_is_dropped_and_made_again(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B]);
    let create = |fixture: &mut Fixture| {
        let bucket = Bucket::available(fixture.bucket, "carts", Conflict::Siblings);
        let command = fixture.cluster().to_create(bucket, Wanted::Copies(2));
        fixture.decide(|_| command);
        fixture.bucket = fixture.cluster().buckets().last().expect("it was made").0.id;
        fixture.bucket
    };
    let first = create(&mut fixture);
    fixture.put(A, "old", All, &[]);
    fixture.kill(B);
    fixture.decide(|_| Command::Drop(first));
    create(&mut fixture);
    fixture.start(B);
    fixture.put(A, "new", All, &[]);
    assert_eq!(fixture.get(A, All, &[]), ["new"]);
}

/// The replica count n drops from 3 to 1 while two replicas are down. Reads must go on: they would fail if the plan
/// dismissed the fallbacks at once, while the replicas that they substitute for can't leave.
pub(crate) fn n_is_lowered_while_replicas_are_down(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.is_strict = false;
    fixture.replan();
    fixture.come_to_rest();
    let replicas: Vec<usize> = (0..=TARGET)
        .filter(|host| fixture.part().replicas.contains(&id(*host)))
        .collect();
    replicas[1..].iter().for_each(|replica| fixture.kill(*replica));
    fixture.put(replicas[0], "v", All, &[]);
    let command = fixture.cluster().to_resize(fixture.bucket, Wanted::Copies(1));
    fixture.decide(|_| command.expect("the bucket is there"));
    fixture.replan();
    fixture.pass_ms(1_000);
    assert_eq!(fixture.get(replicas[0], All, &[]), ["v"]);
    replicas[1..].iter().for_each(|replica| fixture.start(*replica));
    fixture.come_to_rest();
    fixture.replan();
    assert_eq!((fixture.part().replicas.len(), fixture.part().fallbacks.len()), (1, 1));
}

/// The target finishes its copy, and then loses its disk. If the source handed the partition over as soon as the empty
/// target is back, the source would delete the only copy.
pub(crate) fn the_target_is_ready_and_loses_its_disk(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.put(SOURCE, "v", All, &[]);
    fixture.decide(goal(&[TARGET], &[]));
    fixture.until_known(Stage::Joining, &[SOURCE]);
    fixture.keep_news_from(&[SOURCE]);
    fixture.until(|fixture| fixture.part().ready.contains(&id(TARGET)));
    fixture.keep_news_from(&[SOURCE, TARGET]);
    fixture.world.kill(TARGET, Death::Wipe, 60_000_000);
    fixture.pass_ms(2_100);
    fixture.keep_news_from(&[]);
    fixture.pass_ms(2_000);
    fixture.world.add(TARGET);
    fixture.until(|fixture| fixture.world.hosts[TARGET].node.is_some());
    // A full disk makes the target's new transfer take a while.
    fixture.world.hosts[TARGET].disk.space = DiskSpace::Gone;
    fixture.world.tell_health(TARGET);
    fixture.pass_ms(5_000);
    fixture.world.heal(TARGET);
    fixture.come_to_rest();
    assert_eq!(fixture.get(A, All, &[]), ["v"]);
}
