//! What a change of the ring costs when nothing goes wrong: three nodes become six and three again, under load.

use std::time::Duration;

use super::cluster::Cluster;
use super::meter::{CAPACITIES, Meter};

const REST: Duration = Duration::from_secs(15);

pub fn run(cluster: &Cluster, mut meter: Meter) -> anyhow::Result<()> {
    let rest = || {
        std::thread::sleep(REST);
        Ok(())
    };
    meter.step(rest, || cluster.add(&CAPACITIES[3..6]).map(drop))?;
    meter.weigh()?;
    meter.step(rest, || cluster.drain(&cluster.members()[3..]))?;
    meter.finish()
}
