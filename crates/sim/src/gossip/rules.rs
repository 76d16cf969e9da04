//! Properties of gossip under faults of a few nodes, each shown by a small scenario. They also catch the bugs that are
//! planted in gossip to test the checkers.

use torc_core::gossip::liveness::Liveness;

use crate::checkers::Violation;
use crate::gossip::{GossipSim, LinkQuality};
use crate::rng::Rng;

const SECOND_US: u64 = 1_000_000;
const SETTLE_US: u64 = 60 * SECOND_US;
/// The time after a fault by which all nodes must agree again, in microseconds.
const HEALED_US: u64 = 30 * SECOND_US;

/// Runs every scenario once.
///
/// # Errors
/// The first rule that was broken.
pub fn check(seed: u64) -> Result<(), Violation> {
    a_deaf_node_calls_nobody_dead_by_itself(seed)?;
    a_pause_is_not_the_silence_of_the_others(seed)?;
    halves_grow_together(seed)
}

/// What is sent to one node is lost: it suspects all the others, has nobody to ask, and must wait.
fn a_deaf_node_calls_nobody_dead_by_itself(seed: u64) -> Result<(), Violation> {
    let (mut sim, mut rng) = settled(seed);
    let deaf = rng.index(sim.len());
    for other in (0..sim.len()).filter(|&other| other != deaf) {
        sim.cut(other, deaf);
    }
    sim.run_for(10 * SECOND_US);
    if let Some(change) = sim.belief_changes.iter().find(|change| change.to == Liveness::Dead) {
        return Violation::new(
            "liveness sources",
            format!("seed {seed}: node {deaf} is deaf, and {change:?}"),
        );
    }
    Ok(())
}

/// A node that was paused finds everybody silent, and must not hold it against them.
fn a_pause_is_not_the_silence_of_the_others(seed: u64) -> Result<(), Violation> {
    let (mut sim, mut rng) = settled(seed);
    let paused = rng.index(sim.len());
    let pause_us = rng.between(2, 60) * SECOND_US;
    sim.pause(paused, pause_us);
    sim.run_for(pause_us + HEALED_US);
    let blames = |change: &&crate::gossip::BeliefChange| change.at == paused && change.to != Liveness::Alive;
    if let Some(change) = sim.belief_changes.iter().find(blames) {
        return Violation::new(
            "liveness pause",
            format!("seed {seed}: node {paused} stood still, and {change:?}"),
        );
    }
    all_alive(&sim, "liveness pause", seed)
}

/// Two halves of a network partition declare one another dead, and must take that back once it heals.
fn halves_grow_together(seed: u64) -> Result<(), Violation> {
    let (mut sim, mut rng) = settled(seed);
    let nodes = sim.len();
    let cut_at = rng.between(2, nodes as u64 - 2) as usize;
    let ways = (0..nodes).flat_map(|a| (0..nodes).map(move |b| (a, b)));
    let ways: Vec<(usize, usize)> = ways.filter(|&(a, b)| (a < cut_at) != (b < cut_at)).collect();
    ways.iter().for_each(|&(a, b)| sim.cut(a, b));
    sim.run_for(40 * SECOND_US);
    ways.iter().for_each(|&(a, b)| sim.repair(a, b));
    sim.run_for(HEALED_US);
    all_alive(&sim, "liveness heals", seed)
}

fn settled(seed: u64) -> (GossipSim, Rng) {
    let mut rng = Rng::new(seed, 9);
    let nodes = rng.between(5, 12) as usize;
    let links = LinkQuality {
        loss_per_mille: rng.below(100),
        ..LinkQuality::LOSSLESS
    };
    let mut sim = GossipSim::new(nodes, links, seed);
    sim.run_for(SETTLE_US);
    sim.belief_changes.clear();
    (sim, rng)
}

fn all_alive(sim: &GossipSim, property: &'static str, seed: u64) -> Result<(), Violation> {
    for at in 0..sim.len() {
        for of in 0..sim.len() {
            if sim.belief(at, of) != Liveness::Alive {
                let belief = sim.belief(at, of);
                return Violation::new(
                    property,
                    format!("seed {seed}: at the end node {at} believes that {of} is {belief:?}"),
                );
            }
        }
    }
    Ok(())
}
