//! Fencing scenarios: a node acts on an outdated *ring*, the assignment of partitions to nodes. In a move, a *target*
//! node copies a partition (stage `Joining`), the *switch* makes it a replica in place of the *source*, and the source
//! then cleans up (stage `Leaving`).

use torc_core::cluster::{Command, Stage, Step};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};

use crate::scenarios::fixture::{A, B, Fixture, PLACE, SOURCE, TARGET, VOTERS, goal, id};
use crate::world::lifecycle::Death;

/// The source acknowledges, leaves, and returns in the place of a replica that the write has not reached yet. It has
/// deleted its copy in between, so its first acknowledgement must not count.
pub(crate) fn a_replica_leaves_and_returns_within_a_put(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.world.network.slow_down(A, 6_000_000);
    let put = fixture
        .world
        .request(B, fixture.to_write(Some("v"), All))
        .expect("it runs");
    fixture.until(|fixture| fixture.holds(SOURCE));
    fixture.world.network.slow_down(A, 0);
    fixture.move_to(&[A, B, TARGET]);
    fixture.move_to(&[SOURCE, B, TARGET]);
    assert!(!fixture.holds(SOURCE));
    fixture.world.hosts[SOURCE].disk.is_full = true;
    fixture.pass_ms(6_000);
    assert_eq!(fixture.outcomes.get(&put), None, "one replica lacks it");
    fixture.world.heal(SOURCE);
    fixture.pass_ms(500);
    assert!(matches!(fixture.outcomes[&put], Outcome::Written(_)) && fixture.holds(SOURCE));
}

/// A replica that has missed the switch reads from itself and the source. It must see every acknowledged write.
pub(crate) fn a_late_reader_asks_the_source(seed: u64) {
    read_late(seed, |_| {});
}

/// As `a_late_reader_asks_the_source`, but the source is removed from the cluster after the switch. The read must still
/// see every acknowledged write.
pub(crate) fn a_late_reader_asks_a_removed_source(seed: u64) {
    read_late(seed, |fixture| fixture.decide(|_| Command::Remove(id(SOURCE))));
}

/// The source and one replica miss the switch, and are a quorum of the old replicas. The other two are a quorum of the
/// new replicas. A read at the former must still see a write that the latter have acknowledged.
fn read_late(seed: u64, after_switch: fn(&mut Fixture)) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.decide(goal(&[A, B, TARGET], &[]));
    fixture.until_known(Stage::Joining, &[A, SOURCE]);
    fixture.keep_news_from(&[A, SOURCE]);
    fixture.until_known(Stage::Leaving, &[TARGET]);
    after_switch(&mut fixture);
    fixture.pass_ms(2_000);
    if let Some(Outcome::Written(_)) = fixture.ask(B, fixture.to_write(Some("v"), Quorum), &[]) {
        assert_eq!(fixture.get(A, Quorum, &[]), ["v"]);
    }
    fixture.keep_news_from(&[]);
    fixture.come_to_rest();
    assert_eq!(fixture.get(A, All, &[]), ["v"]);
}

/// The target has caught up. Then a write reaches the source alone, and a read finds it there. Reads after the switch
/// must find it too.
pub(crate) fn a_strict_read_comes_just_before_the_switch(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.decide(goal(&[A, B, TARGET], &[]));
    fixture.until_known(Stage::Joining, &[A, SOURCE, TARGET]);
    VOTERS.for_each(|voter| fixture.world.pause(voter, 500_000));
    fixture.pass_ms(300);
    fixture.ask(SOURCE, fixture.to_write(Some("v"), Quorum), &[A, B, TARGET]);
    let first = fixture.ask(SOURCE, fixture.to_read(Quorum), &[B, TARGET]);
    fixture.come_to_rest();
    assert!(fixture.holds(A), "it was written back");
    if let Some(Outcome::Found(_)) = first {
        assert_eq!(fixture.get(B, Quorum, &[A]), ["v"]);
    }
}

/// The command for the switch is repeated, and arrives in the next move, whose target has not caught up yet. It must
/// not end that move early.
pub(crate) fn the_leader_dies_and_a_step_comes_again(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, TARGET]);
    fixture.decide(goal(&[A, B, SOURCE], &[]));
    fixture.until_known(Stage::Joining, &[SOURCE]);
    let switch = Command::Steps(vec![(PLACE, fixture.part().epoch, Step::Switch)]);
    fixture.until_known(Stage::Leaving, &[VOTERS.start]);
    fixture.kill(VOTERS.start);
    fixture.come_to_rest();
    fixture.put(SOURCE, "v", One, &[A, B]);
    fixture.keep_news_from(&[SOURCE]);
    fixture.decide(goal(&[A, B, TARGET], &[]));
    fixture.until_known(Stage::Joining, &[TARGET]);
    fixture.propose(|_| switch);
    fixture.keep_news_from(&[]);
    fixture.come_to_rest();
    assert_eq!(fixture.get(A, All, &[]), ["v"]);
}

/// The node must not acknowledge a write on its old ring, hear of the new one, and then clean the write up.
pub(crate) fn a_former_replica_starts_on_a_restored_disk(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.world.hosts[SOURCE].copy = Some(fixture.world.hosts[SOURCE].disk.copy());
    fixture.move_to(&[TARGET]);
    fixture.world.kill(SOURCE, Death::Restore, 0);
    fixture.world.add(SOURCE);
    // The source gets the new ring later than it would wait for a peer.
    fixture.keep_news_from(&[SOURCE]);
    let put = fixture
        .world
        .request(SOURCE, fixture.to_write(Some("v"), One))
        .expect("it runs");
    fixture.world.request(SOURCE, fixture.to_import("i", One));
    fixture.pass_ms(3_000);
    fixture.keep_news_from(&[]);
    fixture.pass_ms(2_000);
    assert!(matches!(fixture.outcomes[&put], Outcome::Written(_)));
    assert_eq!(fixture.get(TARGET, All, &[]), ["i", "v"]);
    // A node that finds no peer takes writes all the same.
    (0..=TARGET).for_each(|host| fixture.world.kill(host, Death::Process, 60_000_000));
    fixture.start(TARGET);
    fixture.put(TARGET, "w", One, &[]);
}

/// A replica's answer to the first put of one boot arrives during the first put of the next boot. It must not count for
/// that put's quorum.
pub(crate) fn an_answer_outlasts_a_restart(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B]);
    let restart_and_put = |fixture: &mut Fixture, value| {
        fixture.kill(A);
        fixture.start(A);
        fixture.world.hosts[B].disk.is_full = true;
        let put = fixture
            .world
            .request(A, fixture.to_write(Some(value), All))
            .expect("it runs");
        fixture.pass_ms(50);
        put
    };
    restart_and_put(&mut fixture, "v");
    fixture.world.heal(B);
    fixture.world.network.slow_down(B, 6_000_000);
    fixture.pass_ms(100);
    fixture.world.network.slow_down(B, 0);
    let put = restart_and_put(&mut fixture, "w");
    fixture.pass_ms(3_000);
    assert_eq!(fixture.outcomes.get(&put), None, "one replica lacks it");
}
