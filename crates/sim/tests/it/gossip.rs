//! Tests of the gossip simulation: how news spreads, and who is suspected when nobody has died.

use torc_core::gossip::liveness::Liveness;
use torc_sim::gossip::{BeliefChange, GossipSim, LinkQuality, rules};
use torc_sim::measure::gossip::{death, steady_state};

const SECOND_US: u64 = 1_000_000;

/// Beliefs of one node about another that changed to this.
fn belief_changes(sim: &GossipSim, of: usize, to: Liveness) -> Vec<BeliefChange> {
    let fits = |change: &&BeliefChange| change.of == of && change.to == to;
    sim.belief_changes.iter().filter(fits).copied().collect()
}

fn settled(nodes: usize, links: LinkQuality, seed: u64) -> GossipSim {
    let mut sim = GossipSim::new(nodes, links, seed);
    sim.run_for(120 * SECOND_US);
    assert!(all_alive(&sim), "everybody knows everybody");
    sim.belief_changes.clear();
    sim
}

fn all_alive(sim: &GossipSim) -> bool {
    let nodes = sim.len();
    (0..nodes).all(|at| (0..nodes).all(|of| sim.belief(at, of) == Liveness::Alive))
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_rules_of_liveness_hold_in_every_play() {
    for seed in 0..150 {
        assert_eq!(rules::check(seed), Ok(()));
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn in_a_simulated_day_of_a_fifth_of_all_messages_lost_no_living_node_is_called_dead() {
    for nodes in [3, 10] {
        let steady_state = steady_state(nodes, LinkQuality::LOSSY, 86_400, 1);
        assert_eq!(steady_state.false_deaths, 0, "{steady_state:?}");
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn in_ten_minutes_of_a_hundred_nodes_no_living_one_is_called_dead() {
    let steady_state = steady_state(100, LinkQuality::LOSSY, 600, 1);
    assert_eq!(steady_state.false_deaths, 0, "{steady_state:?}");
    assert!(steady_state.bytes_a_second < 8_000.0, "{steady_state:?}");
}

/// Nobody knows yet at what intervals news of the others comes. A node that is heard of a few times in quick
/// succession, and then not for a while, must not be declared dead.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_large_cluster_that_starts_calls_nobody_dead() {
    for seed in 1..=3 {
        let mut sim = GossipSim::new(300, LinkQuality::LOSSY, seed);
        sim.run_for(60 * SECOND_US);
        let dead: Vec<_> = sim
            .belief_changes
            .iter()
            .filter(|change| change.to == Liveness::Dead)
            .collect();
        assert!(dead.is_empty(), "{dead:?}");
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_rounds_until_all_know_of_a_death_grow_like_the_logarithm_of_the_nodes() {
    for nodes in [3_usize, 10, 30, 100] {
        let rounds = (1..=5)
            .map(|seed| death(nodes, LinkQuality::LOSSY, seed * 7_919).rounds)
            .sum::<f64>()
            / 5.0;
        let log = (nodes as f64).log2();
        assert!(rounds <= log + 1.0, "{nodes} nodes: {rounds} rounds, log2 is {log}");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_death_is_noticed_within_seconds() {
    for (nodes, seconds_max) in [(3, 8.0), (10, 8.0), (100, 15.0)] {
        for seed in 1..=5 {
            let spread = death(nodes, LinkQuality::LOSSLESS, seed * 7_919);
            assert!(spread.noticed_s <= seconds_max, "{spread:?}");
        }
    }
}

#[test]
fn a_node_that_stands_still_is_suspected_and_comes_back_and_suspects_nobody_itself() {
    for pause_s in [1, 3, 8, 15, 60] {
        let mut sim = settled(5, LinkQuality::LOSSLESS, pause_s);
        sim.pause(2, pause_s * SECOND_US);
        sim.run_for((pause_s + 20) * SECOND_US);
        assert!(all_alive(&sim), "all are alive after a pause of {pause_s} s");
        for other in [0, 1, 3, 4] {
            let suspected = belief_changes(&sim, 2, Liveness::Suspect)
                .iter()
                .filter(|change| change.at == other && change.from == Liveness::Alive)
                .count();
            let dead = belief_changes(&sim, 2, Liveness::Dead)
                .iter()
                .filter(|change| change.at == other)
                .count();
            assert!(
                suspected <= 1 && dead <= 1,
                "nobody wavers over a pause of {pause_s} s: {:?}",
                sim.belief_changes
            );
            assert!(pause_s > 3 || suspected + dead == 0, "a short pause is nothing");
            assert!(pause_s < 8 || suspected + dead > 0, "a pause of {pause_s} s is noticed");
            assert!(pause_s < 15 || dead == 1, "one of {pause_s} s is a death until it ends");
        }
        let blamed: Vec<_> = sim
            .belief_changes
            .iter()
            .filter(|change| change.at == 2 && change.to != Liveness::Alive)
            .collect();
        assert!(
            blamed.is_empty(),
            "the one that stood still blames the others: {blamed:?}"
        );
    }
}

#[test]
fn a_node_that_one_other_can_not_hear_stays_alive_by_what_the_rest_say() {
    let mut sim = settled(5, LinkQuality::LOSSLESS, 4);
    sim.cut(1, 0);
    sim.run_for(120 * SECOND_US);
    assert!(all_alive(&sim), "{:?}", sim.belief_changes);
    assert!(
        belief_changes(&sim, 1, Liveness::Dead).is_empty(),
        "one source is not enough"
    );
}

#[test]
fn of_two_nodes_a_silent_one_is_dead_after_three_suspicion_times_and_alive_when_it_is_heard() {
    let mut sim = settled(2, LinkQuality::LOSSLESS, 5);
    sim.cut(0, 1);
    sim.cut(1, 0);
    sim.run_for(12 * SECOND_US);
    assert_eq!(
        sim.belief(0, 1),
        Liveness::Suspect,
        "there is nobody to ask: {:?}",
        sim.belief_changes
    );
    sim.run_for(20 * SECOND_US);
    assert_eq!(sim.belief(0, 1), Liveness::Dead);
    sim.repair(0, 1);
    sim.repair(1, 0);
    sim.run_for(10 * SECOND_US);
    assert!(all_alive(&sim), "{:?}", sim.belief_changes);
}

#[test]
fn a_cluster_that_was_cut_in_two_is_whole_again_soon_after() {
    let mut sim = settled(10, LinkQuality::LOSSLESS, 6);
    let ways: Vec<(usize, usize)> = (0..10)
        .flat_map(|a| (0..10).map(move |b| (a, b)))
        .filter(|&(a, b)| (a < 4) != (b < 4))
        .collect();
    ways.iter().for_each(|&(a, b)| sim.cut(a, b));
    sim.run_for(60 * SECOND_US);
    for &(a, b) in &ways {
        assert_eq!(sim.belief(a, b), Liveness::Dead, "each half calls the other dead");
    }
    ways.iter().for_each(|&(a, b)| sim.repair(a, b));
    sim.run_for(20 * SECOND_US);
    assert!(all_alive(&sim));
}

#[test]
fn a_node_whose_links_come_and_go_does_not_come_and_go_with_them() {
    let mut sim = settled(5, LinkQuality::LOSSLESS, 7);
    // Down for eight seconds, up for four, for ten minutes: fifty times.
    for _ in 0..50 {
        for other in [0, 1, 3, 4] {
            sim.cut(2, other);
            sim.cut(other, 2);
        }
        sim.run_for(8 * SECOND_US);
        for other in [0, 1, 3, 4] {
            sim.repair(2, other);
            sim.repair(other, 2);
        }
        sim.run_for(4 * SECOND_US);
    }
    let returns = belief_changes(&sim, 2, Liveness::Alive)
        .iter()
        .filter(|change| change.at == 0)
        .count();
    assert!(returns <= 12, "it came back {returns} times of fifty at one node");
    sim.run_for(60 * SECOND_US);
    assert!(all_alive(&sim), "in the end it is back");
}

#[test]
fn a_node_that_starts_again_is_alive_at_once() {
    let mut sim = settled(5, LinkQuality::LOSSLESS, 8);
    sim.kill(3);
    sim.run_for(20 * SECOND_US);
    assert!((0..5).all(|at| at == 3 || sim.belief(at, 3) == Liveness::Dead));
    sim.start(3);
    sim.run_for(5 * SECOND_US);
    assert!(all_alive(&sim), "{:?}", sim.belief_changes);
}
