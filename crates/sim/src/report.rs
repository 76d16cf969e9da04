//! The result of one run.

use std::collections::BTreeSet;

use crate::checkers::Violation;
use crate::coverage::Situation;
use crate::world::World;

/// The result of a seed's run.
#[derive(Debug)]
pub struct Report {
    pub seed: u64,
    /// A hash of everything that happened.
    pub hash: u64,
    /// The steps of all nodes.
    pub steps: u64,
    /// What was broken, if anything.
    pub violation: Option<Violation>,
    /// The situations that the run has met.
    pub met: BTreeSet<Situation>,
    /// The last steps of each node, if a text trace was kept.
    pub last_steps: Vec<Vec<String>>,
    /// All faults and notices of the nodes, if a text trace was kept.
    pub incidents: Vec<String>,
    /// Every key's puts, or every call to a consistent bucket, if a text trace was kept.
    pub traces: Vec<String>,
}

impl Report {
    pub(crate) fn of(world: &World, ended: std::thread::Result<Result<(), Violation>>, traces: Vec<String>) -> Self {
        let trace = &world.trace;
        Self {
            seed: world.setup.seed,
            hash: trace.hash(),
            steps: trace.steps(),
            violation: ended.map_or_else(|panic| Some(Violation::of_panic(&*panic)), Result::err),
            met: world.coverage.situations(),
            traces,
            last_steps: (0..world.hosts.len()).map(|host| trace.last_steps(host)).collect(),
            incidents: trace.incidents().to_vec(),
        }
    }
}
