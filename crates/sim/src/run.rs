//! Runs one seed: draws its setup, builds its world, and hands that to the driver for its kind of run.

use crate::report::Report;
use crate::setup::Setup;
use crate::world::World;
use crate::{access, available, consistent};

/// Runs a seed, and keeps the last `steps_kept` steps of each node as text.
#[must_use]
pub fn run(seed: u64, steps_kept: usize) -> Report {
    let world = World::new(Setup::draw(seed), steps_kept);
    if let Some(plan) = world.setup.access {
        access::run(plan, world)
    } else if let Some(plan) = world.setup.group.clone() {
        consistent::run(&plan, world, steps_kept > 0)
    } else {
        available::run(world, steps_kept > 0)
    }
}
