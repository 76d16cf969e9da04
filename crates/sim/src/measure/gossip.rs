//! Gossip measurements: how long until all nodes know of a death, how often live nodes are declared dead when a fifth
//! of all messages is lost, and the bytes that it takes.

use torc_core::gossip::liveness::Liveness;

use crate::gossip::{GossipSim, LinkQuality};

const SECOND_US: u64 = 1_000_000;
/// The warm-up before a measurement: the failure detector knows the intervals by then.
const SETTLE_US: u64 = 90 * SECOND_US;

/// How a death became known.
#[derive(Clone, Copy, Debug)]
pub struct DeathNews {
    /// Nodes in the simulation.
    pub nodes: usize,
    /// From the death until one node suspected it, in seconds.
    pub suspected_s: f64,
    /// From the death until one node declared it, in seconds.
    pub noticed_s: f64,
    /// From then until all nodes declared it, in gossip periods of a second.
    pub rounds: f64,
}

/// Kills one node and waits until all the others know.
///
/// # Panics
/// If they do not within ten minutes.
#[must_use]
pub fn death(nodes: usize, links: LinkQuality, seed: u64) -> DeathNews {
    let mut sim = GossipSim::new(nodes, links, seed);
    sim.run_for(SETTLE_US + seed % SECOND_US);
    sim.belief_changes.clear();
    let victim = seed as usize % nodes;
    let died_us = sim.now_us;
    sim.kill(victim);
    let all_know = |sim: &GossipSim| (0..nodes).all(|at| at == victim || sim.belief(at, victim) == Liveness::Dead);
    for _ in 0..6_000 {
        sim.run_for(SECOND_US / 10);
        if all_know(&sim) {
            let times = |to: Liveness| -> Vec<u64> {
                let belief_changes = sim.belief_changes.iter();
                let fitting = belief_changes.filter(|change| change.of == victim && change.to == to);
                fitting.map(|change| change.at_us).collect()
            };
            let told = times(Liveness::Dead);
            let suspected_us = times(Liveness::Suspect).into_iter().min().unwrap_or(died_us);
            let first_us = told.iter().copied().min().unwrap_or(died_us);
            let last_us = told.iter().copied().max().unwrap_or(died_us);
            return DeathNews {
                nodes,
                suspected_s: (suspected_us - died_us) as f64 / 1e6,
                noticed_s: (first_us - died_us) as f64 / 1e6,
                rounds: (last_us - first_us) as f64 / 1e6,
            };
        }
    }
    panic!("after ten minutes not all of {nodes} nodes know of a death");
}

/// How a cluster without any death fared.
#[derive(Clone, Copy, Debug)]
pub struct SteadyState {
    pub nodes: usize,
    /// How long it was watched, in seconds.
    pub seconds: u64,
    /// How often a live node was declared dead.
    pub false_deaths: usize,
    /// How often one was suspected.
    pub suspicions: usize,
    /// Bytes that each node sent a second.
    pub bytes_a_second: f64,
    /// Messages that each node sent a second.
    pub messages_a_second: f64,
}

/// Watches a cluster in which nobody dies.
#[must_use]
pub fn steady_state(nodes: usize, links: LinkQuality, seconds: u64, seed: u64) -> SteadyState {
    let mut sim = GossipSim::new(nodes, links, seed);
    sim.run_for(SETTLE_US);
    let mut false_deaths = count(&sim, Liveness::Dead);
    let mut suspicions = 0;
    sim.belief_changes.clear();
    let messages = sim.messages;
    sim.run_for(seconds * SECOND_US);
    false_deaths += count(&sim, Liveness::Dead);
    suspicions += count(&sim, Liveness::Suspect);
    let node_seconds = (nodes as u64 * seconds) as f64;
    let messages_a_second = (sim.messages - messages) as f64 / node_seconds;
    SteadyState {
        nodes,
        seconds,
        false_deaths,
        suspicions,
        bytes_a_second: messages_a_second * sim.bytes_a_message(),
        messages_a_second,
    }
}

fn count(sim: &GossipSim, to: Liveness) -> usize {
    sim.belief_changes
        .iter()
        .filter(|change| change.to == to && change.from != to)
        .count()
}
