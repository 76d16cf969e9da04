//! Scenes about what givers, takers and fallbacks hold.

use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Command, Stage};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::model::storage::DiskSpace;
use torc_core::protocol::work::Work;

use crate::scenes::set::{A, B, GIVER, Set, TAKER, goal, id};
use crate::world::lifecycle::Death;

pub fn a_key_is_deleted_beside_an_aborted_copy(seed: u64) {
    let mut set = Set::new(seed, &[A, GIVER]);
    let gc = |set: &mut Set| {
        for _ in 0..20 {
            set.world.gc(A);
            set.pass_ms(10_000);
        }
    };
    set.put(A, "v", All, &[]);
    set.decide(goal(&[A, TAKER], &[]));
    set.until_known(Stage::Joining, &[A]);
    set.kill(TAKER);
    set.decide(|expected| Command::CallOff { expected });
    set.ask(A, set.to_write(None, All), &[]);
    gc(&mut set);
    assert!(set.holds(TAKER) && set.holds(A), "the tombstone outlasts the value");
    set.start(TAKER);
    gc(&mut set);
    assert_eq!([A, GIVER, TAKER].map(|host| set.holds(host)), [false; 3]);
}

/// The giver has not heard that it has left, and has missed a write since.
pub fn the_giver_is_wanted_back_at_once(seed: u64) {
    let mut set = Set::new(seed, &[GIVER]);
    set.decide(goal(&[TAKER], &[]));
    set.until_known(Stage::Leaving, &[GIVER]);
    set.keep_news_from(&[GIVER]);
    set.pass_ms(1_000);
    set.put(TAKER, "v", All, &[]);
    let is_taken = set.propose(goal(&[GIVER], &[]));
    set.keep_news_from(&[]);
    set.come_to_rest();
    if !is_taken {
        set.move_to(&[GIVER]);
    }
    assert_eq!(set.get(GIVER, All, &[]), ["v"]);
}

/// The copy shows the first write that the taker has stamped. The second one is still a hint when it stamps the third.
pub fn a_fallback_that_has_stamped_becomes_the_home(seed: u64) {
    let mut set = Set::new(seed, &[GIVER]);
    set.is_strict = false;
    set.decide(goal(&[GIVER], &[TAKER]));
    for value in ["1", "2"] {
        set.kill(GIVER);
        set.put(TAKER, value, One, &[]);
        set.start(GIVER);
        set.world.pause_work(TAKER, Work::Hints, true);
    }
    set.move_to(&[TAKER]);
    set.put(TAKER, "3", One, &[]);
    set.world.pause_work(TAKER, Work::Hints, false);
    set.until(|set| set.world.hosts[TAKER].disk.hints() == 0);
    assert_eq!(set.get(TAKER, All, &[]), ["1", "2", "3"]);
}

/// The giver can't reach the home from which it could repair the record.
pub fn a_record_of_the_giver_is_damaged(seed: u64) {
    move_what_one_home_has_missed(seed, |set| {
        let name = set.name();
        assert!(set.world.hosts[GIVER].disk.flip_bit(&name));
        set.world.network.sever(GIVER, B);
    });
}

pub fn the_giver_is_lost(seed: u64) {
    move_what_one_home_has_missed(seed, |set| set.lose(GIVER));
}

/// The taker must get the write from the third home.
fn move_what_one_home_has_missed(seed: u64, harm_giver: fn(&mut Set)) {
    let mut set = Set::new(seed, &[A, B, GIVER]);
    set.put(B, "v", Quorum, &[A]);
    harm_giver(&mut set);
    set.move_to(&[A, B, TAKER]);
    assert_eq!(set.get(A, Quorum, &[B]), ["v"]);
}

pub fn the_giver_alone_has_a_write_and_is_away(seed: u64) {
    let mut set = Set::new(seed, &[A, B, GIVER]);
    set.put(GIVER, "v", One, &[A, B]);
    set.keep_news_from(&[GIVER]);
    set.decide(goal(&[A, B, TAKER], &[]));
    set.until_known(Stage::Joining, &[TAKER]);
    set.kill(GIVER);
    set.pass_ms(30_000);
    set.keep_news_from(&[]);
    set.start(GIVER);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}

pub fn the_disk_of_the_taker_fills(seed: u64) {
    let mut set = Set::new(seed, &[GIVER]);
    set.put(GIVER, "v", All, &[]);
    set.world.hosts[TAKER].disk.space = DiskSpace::Scarce;
    set.world.tell_health(TAKER);
    set.decide(goal(&[TAKER], &[]));
    set.pass_ms(3_000);
    assert!(!set.holds(TAKER), "the last room is for deletes");
    set.put(GIVER, "w", All, &[]);
    set.world.heal(TAKER);
    set.come_to_rest();
    assert_eq!(set.get(TAKER, All, &[]), ["v", "w"]);
}

/// One home hears of both at once.
pub fn a_bucket_is_dropped_and_made_again(seed: u64) {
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

/// The plan dismissed fallbacks at once, while the homes that they stood in for could not go. Requests failed.
pub fn n_is_lowered_while_homes_are_down(seed: u64) {
    let mut set = Set::new(seed, &[A, B, GIVER]);
    set.is_strict = false;
    set.replan();
    set.come_to_rest();
    let homes: Vec<usize> = (0..=TAKER)
        .filter(|host| set.part().homes.contains(&id(*host)))
        .collect();
    homes[1..].iter().for_each(|home| set.kill(*home));
    set.put(homes[0], "v", All, &[]);
    let command = set.cluster().to_resize(set.bucket, Wanted::Copies(1));
    set.decide(|_| command.expect("the bucket is there"));
    set.replan();
    set.pass_ms(1_000);
    assert_eq!(set.get(homes[0], All, &[]), ["v"]);
    homes[1..].iter().for_each(|home| set.start(*home));
    set.come_to_rest();
    set.replan();
    assert_eq!((set.part().homes.len(), set.part().fallbacks.len()), (1, 1));
}

/// The giver switched as soon as the empty taker was back, and cleared out the only copy.
pub fn the_taker_is_ready_and_loses_its_disk(seed: u64) {
    let mut set = Set::new(seed, &[GIVER]);
    set.put(GIVER, "v", All, &[]);
    set.decide(goal(&[TAKER], &[]));
    set.until_known(Stage::Joining, &[GIVER]);
    set.keep_news_from(&[GIVER]);
    set.until(|set| set.part().ready.contains(&id(TAKER)));
    set.keep_news_from(&[GIVER, TAKER]);
    set.world.kill(TAKER, Death::Wipe, 60_000_000);
    set.pass_ms(2_100);
    set.keep_news_from(&[]);
    set.pass_ms(2_000);
    set.world.add(TAKER);
    set.until(|set| set.world.hosts[TAKER].node.is_some());
    // So its new copy takes a while.
    set.world.hosts[TAKER].disk.space = DiskSpace::Gone;
    set.world.tell_health(TAKER);
    set.pass_ms(5_000);
    set.world.heal(TAKER);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}
