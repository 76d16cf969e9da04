//! What a change of the ring costs when nothing goes wrong: three nodes become six and three again, under load.

use super::meter::{CAPACITIES, Meter, rest};
use crate::chaos::nodes::cluster::Cluster;

pub fn run(cluster: &Cluster, mut meter: Meter) -> anyhow::Result<()> {
    meter.step(rest, || cluster.add(&CAPACITIES[3..6]).map(drop))?;
    meter.weigh()?;
    meter.step(rest, || cluster.drain(&cluster.members()[3..]))?;
    meter.rest()?;
    meter.finish()
}
