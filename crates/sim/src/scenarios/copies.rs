//! Scenarios about what sources, targets and fallbacks hold.

use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Command, Stage};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::model::storage::DiskSpace;
use torc_core::protocol::work::Work;

use crate::scenarios::fixture::{A, B, SOURCE, Set, TARGET, goal, id};
use crate::world::lifecycle::Death;

pub(crate) fn a_key_is_deleted_beside_an_aborted_copy(seed: u64) {
    let mut set = Set::new(seed, &[A, SOURCE]);
    let gc = |set: &mut Set| {
        for _ in 0..20 {
            set.world.gc(A);
            set.pass_ms(10_000);
        }
    };
    set.put(A, "v", All, &[]);
    set.decide(goal(&[A, TARGET], &[]));
    set.until_known(Stage::Joining, &[A]);
    set.kill(TARGET);
    set.decide(|expected| Command::CallOff { expected });
    set.ask(A, set.to_write(None, All), &[]);
    gc(&mut set);
    assert!(set.holds(TARGET) && set.holds(A), "the tombstone outlasts the value");
    set.start(TARGET);
    gc(&mut set);
    assert_eq!([A, SOURCE, TARGET].map(|host| set.holds(host)), [false; 3]);
}

/// No replica that stays has the second sibling.
pub(crate) fn the_source_alone_has_a_sibling(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.put(A, "1", All, &[]);
    set.put(SOURCE, "2", One, &[A, B]);
    set.move_to(&[A, B, TARGET]);
    assert_eq!(set.get(A, All, &[]), ["1", "2"]);
}

/// It copies from a replica that lacks its last dot, which it must not give out again.
pub(crate) fn a_former_replica_returns_and_stamps(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.put(SOURCE, "1", All, &[]);
    set.put(SOURCE, "2", Quorum, &[A]);
    set.move_to(&[A, B, TARGET]);
    set.move_to(&[SOURCE, B, TARGET]);
    set.put(SOURCE, "3", One, &[B, TARGET]);
    assert_eq!(set.get(B, All, &[]), ["1", "2", "3"]);
}

/// The source has not heard that it has left, and has missed a write since.
pub(crate) fn the_source_is_wanted_back_at_once(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.decide(goal(&[TARGET], &[]));
    set.until_known(Stage::Leaving, &[SOURCE]);
    set.keep_news_from(&[SOURCE]);
    set.pass_ms(1_000);
    set.put(TARGET, "v", All, &[]);
    let is_taken = set.propose(goal(&[SOURCE], &[]));
    set.keep_news_from(&[]);
    set.come_to_rest();
    if !is_taken {
        set.move_to(&[SOURCE]);
    }
    assert_eq!(set.get(SOURCE, All, &[]), ["v"]);
}

/// The transferred records show the first write that the target has stamped. The second one is still a hint when it
/// stamps the third.
pub(crate) fn a_fallback_that_has_stamped_becomes_the_replica(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.is_strict = false;
    set.decide(goal(&[SOURCE], &[TARGET]));
    for value in ["1", "2"] {
        set.kill(SOURCE);
        set.put(TARGET, value, One, &[]);
        set.start(SOURCE);
        set.world.pause_work(TARGET, Work::Hints, true);
    }
    set.move_to(&[TARGET]);
    set.put(TARGET, "3", One, &[]);
    set.world.pause_work(TARGET, Work::Hints, false);
    set.until(|set| set.world.hosts[TARGET].disk.hints() == 0);
    assert_eq!(set.get(TARGET, All, &[]), ["1", "2", "3"]);
}

/// The source can't reach the replica from which it could repair the record.
pub(crate) fn a_record_of_the_source_is_damaged(seed: u64) {
    move_what_one_replica_has_missed(seed, |set| {
        let name = set.name();
        assert!(set.world.hosts[SOURCE].disk.flip_bit(&name));
        set.world.network.sever(SOURCE, B);
    });
}

pub(crate) fn the_source_is_lost(seed: u64) {
    move_what_one_replica_has_missed(seed, |set| set.lose(SOURCE));
}

/// The target must get the write from the third replica.
fn move_what_one_replica_has_missed(seed: u64, harm_source: fn(&mut Set)) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.put(B, "v", Quorum, &[A]);
    harm_source(&mut set);
    set.move_to(&[A, B, TARGET]);
    assert_eq!(set.get(A, Quorum, &[B]), ["v"]);
}

pub(crate) fn the_source_alone_has_a_write_and_is_away(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.put(SOURCE, "v", One, &[A, B]);
    set.keep_news_from(&[SOURCE]);
    set.decide(goal(&[A, B, TARGET], &[]));
    set.until_known(Stage::Joining, &[TARGET]);
    set.kill(SOURCE);
    set.pass_ms(30_000);
    set.keep_news_from(&[]);
    set.start(SOURCE);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}

pub(crate) fn the_disk_of_the_target_fills(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.put(SOURCE, "v", All, &[]);
    set.world.hosts[TARGET].disk.space = DiskSpace::Scarce;
    set.world.tell_health(TARGET);
    set.decide(goal(&[TARGET], &[]));
    set.pass_ms(3_000);
    assert!(!set.holds(TARGET), "the last room is for deletes");
    set.put(SOURCE, "w", All, &[]);
    set.world.heal(TARGET);
    set.come_to_rest();
    assert_eq!(set.get(TARGET, All, &[]), ["v", "w"]);
}

/// One replica hears of both at once.
pub(crate) fn a_bucket_is_dropped_and_made_again(seed: u64) {
    let mut set = Set::new(seed, &[A, B]);
    let create = |set: &mut Set| {
        let bucket = Bucket::available(set.bucket, "carts", Conflict::Siblings);
        let command = set.cluster().to_create(bucket, Wanted::Copies(2));
        set.decide(|_| command);
        set.bucket = set.cluster().buckets().last().expect("it was made").0.id;
        set.bucket
    };
    let first = create(&mut set);
    set.put(A, "old", All, &[]);
    set.kill(B);
    set.decide(|_| Command::Drop(first));
    create(&mut set);
    set.start(B);
    set.put(A, "new", All, &[]);
    assert_eq!(set.get(A, All, &[]), ["new"]);
}

/// If the plan dismissed the fallbacks at once, while the replicas that they substitute for can't leave, requests would
/// fail.
pub(crate) fn n_is_lowered_while_replicas_are_down(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.is_strict = false;
    set.replan();
    set.come_to_rest();
    let replicas: Vec<usize> = (0..=TARGET)
        .filter(|host| set.part().replicas.contains(&id(*host)))
        .collect();
    replicas[1..].iter().for_each(|replica| set.kill(*replica));
    set.put(replicas[0], "v", All, &[]);
    let command = set.cluster().to_resize(set.bucket, Wanted::Copies(1));
    set.decide(|_| command.expect("the bucket is there"));
    set.replan();
    set.pass_ms(1_000);
    assert_eq!(set.get(replicas[0], All, &[]), ["v"]);
    replicas[1..].iter().for_each(|replica| set.start(*replica));
    set.come_to_rest();
    set.replan();
    assert_eq!((set.part().replicas.len(), set.part().fallbacks.len()), (1, 1));
}

/// If the source switched as soon as the empty target is back, it would clean up the only copy.
pub(crate) fn the_target_is_ready_and_loses_its_disk(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.put(SOURCE, "v", All, &[]);
    set.decide(goal(&[TARGET], &[]));
    set.until_known(Stage::Joining, &[SOURCE]);
    set.keep_news_from(&[SOURCE]);
    set.until(|set| set.part().ready.contains(&id(TARGET)));
    set.keep_news_from(&[SOURCE, TARGET]);
    set.world.kill(TARGET, Death::Wipe, 60_000_000);
    set.pass_ms(2_100);
    set.keep_news_from(&[]);
    set.pass_ms(2_000);
    set.world.add(TARGET);
    set.until(|set| set.world.hosts[TARGET].node.is_some());
    // So its new transfer takes a while.
    set.world.hosts[TARGET].disk.space = DiskSpace::Gone;
    set.world.tell_health(TARGET);
    set.pass_ms(5_000);
    set.world.heal(TARGET);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}
