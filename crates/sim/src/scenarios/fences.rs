//! Fencing scenarios: a node acts on a ring that has changed.

use torc_core::cluster::{Command, Stage, Step};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};

use crate::scenarios::fixture::{A, B, PLACE, SOURCE, Set, TARGET, VOTERS, goal, id};
use crate::world::lifecycle::Death;

/// The source acknowledges, leaves, and returns in the place of a replica that the write has not reached yet.
pub(crate) fn a_replica_leaves_and_returns_within_a_put(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.world.network.slow_down(A, 6_000_000);
    let put = set.world.request(B, set.to_write(Some("v"), All)).expect("it runs");
    set.until(|set| set.holds(SOURCE));
    set.world.network.slow_down(A, 0);
    set.move_to(&[A, B, TARGET]);
    set.move_to(&[SOURCE, B, TARGET]);
    assert!(!set.holds(SOURCE));
    set.world.hosts[SOURCE].disk.is_full = true;
    set.pass_ms(6_000);
    assert_eq!(set.outcomes.get(&put), None, "one replica lacks it");
    set.world.heal(SOURCE);
    set.pass_ms(500);
    assert!(matches!(set.outcomes[&put], Outcome::Written(_)) && set.holds(SOURCE));
}

pub(crate) fn a_late_reader_asks_the_source(seed: u64) {
    read_late(seed, |_| {});
}

pub(crate) fn a_late_reader_asks_a_removed_source(seed: u64) {
    read_late(seed, |set| set.decide(|_| Command::Remove(id(SOURCE))));
}

/// The source and one replica miss the switch, and are a quorum of the old replicas. The other two are one of the new
/// replicas.
fn read_late(seed: u64, after_switch: fn(&mut Set)) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.decide(goal(&[A, B, TARGET], &[]));
    set.until_known(Stage::Joining, &[A, SOURCE]);
    set.keep_news_from(&[A, SOURCE]);
    set.until_known(Stage::Leaving, &[TARGET]);
    after_switch(&mut set);
    set.pass_ms(2_000);
    if let Some(Outcome::Written(_)) = set.ask(B, set.to_write(Some("v"), Quorum), &[]) {
        assert_eq!(set.get(A, Quorum, &[]), ["v"]);
    }
    set.keep_news_from(&[]);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}

/// The target has caught up. Then a write reaches the source alone, and a read finds it there.
pub(crate) fn a_strict_read_comes_just_before_the_switch(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.decide(goal(&[A, B, TARGET], &[]));
    set.until_known(Stage::Joining, &[A, SOURCE, TARGET]);
    VOTERS.for_each(|voter| set.world.pause(voter, 500_000));
    set.pass_ms(300);
    set.ask(SOURCE, set.to_write(Some("v"), Quorum), &[A, B, TARGET]);
    let first = set.ask(SOURCE, set.to_read(Quorum), &[B, TARGET]);
    set.come_to_rest();
    assert!(set.holds(A), "it was written back");
    if let Some(Outcome::Found(_)) = first {
        assert_eq!(set.get(B, Quorum, &[A]), ["v"]);
    }
}

/// The repeated step arrives in the next move, whose target has not caught up yet.
pub(crate) fn the_leader_dies_and_a_step_comes_again(seed: u64) {
    let mut set = Set::new(seed, &[A, B, TARGET]);
    set.decide(goal(&[A, B, SOURCE], &[]));
    set.until_known(Stage::Joining, &[SOURCE]);
    let switch = Command::Steps(vec![(PLACE, set.part().epoch, Step::Switch)]);
    set.until_known(Stage::Leaving, &[VOTERS.start]);
    set.kill(VOTERS.start);
    set.come_to_rest();
    set.put(SOURCE, "v", One, &[A, B]);
    set.keep_news_from(&[SOURCE]);
    set.decide(goal(&[A, B, TARGET], &[]));
    set.until_known(Stage::Joining, &[TARGET]);
    set.propose(|_| switch);
    set.keep_news_from(&[]);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}

/// The node must not acknowledge a write on its old ring, hear of the new one, and then clean the write up.
pub(crate) fn a_former_replica_starts_on_a_restored_disk(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.world.hosts[SOURCE].copy = Some(set.world.hosts[SOURCE].disk.copy());
    set.move_to(&[TARGET]);
    set.world.kill(SOURCE, Death::Restore, 0);
    set.world.add(SOURCE);
    // It needs longer for the ring than it would wait for a peer.
    set.keep_news_from(&[SOURCE]);
    let put = set
        .world
        .request(SOURCE, set.to_write(Some("v"), One))
        .expect("it runs");
    set.world.request(SOURCE, set.to_import("i", One));
    set.pass_ms(3_000);
    set.keep_news_from(&[]);
    set.pass_ms(2_000);
    assert!(matches!(set.outcomes[&put], Outcome::Written(_)));
    assert_eq!(set.get(TARGET, All, &[]), ["i", "v"]);
    // A node that finds no peer takes writes all the same.
    (0..=TARGET).for_each(|host| set.world.kill(host, Death::Process, 60_000_000));
    set.start(TARGET);
    set.put(TARGET, "w", One, &[]);
}

/// A replica's answer to the first put of one boot arrives during the first put of the next.
pub(crate) fn an_answer_outlasts_a_restart(seed: u64) {
    let mut set = Set::new(seed, &[A, B]);
    let restart_and_put = |set: &mut Set, value| {
        set.kill(A);
        set.start(A);
        set.world.hosts[B].disk.is_full = true;
        let put = set.world.request(A, set.to_write(Some(value), All)).expect("it runs");
        set.pass_ms(50);
        put
    };
    restart_and_put(&mut set, "v");
    set.world.heal(B);
    set.world.network.slow_down(B, 6_000_000);
    set.pass_ms(100);
    set.world.network.slow_down(B, 0);
    let put = restart_and_put(&mut set, "w");
    set.pass_ms(3_000);
    assert_eq!(set.outcomes.get(&put), None, "one replica lacks it");
}
