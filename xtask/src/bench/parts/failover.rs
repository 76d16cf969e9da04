//! A minute of three nodes under load, of which one is killed and started again.

use std::time::{Duration, Instant};

use serde::Serialize;

use crate::bench::context::Bench;
use crate::bench::measuring::load::{Disk, Series};
use crate::server::{Durability, Kind, Server};

const SECONDS: u64 = 60;
const KILLED_AFTER: Duration = Duration::from_secs(20);
const STARTED_AFTER: Duration = Duration::from_secs(40);
/// The index of the node that is killed.
const NODE: usize = 1;
/// Operations a second: well below what two processors can do, so that only the failure can change what is done.
const RATE: u64 = 2_000;
const CONNECTIONS: usize = 48;

/// What was measured.
#[derive(Debug, Clone, Serialize)]
pub struct Failover {
    /// Operations that were asked for in a second, half of them reads and half writes.
    pub rate: u64,
    /// When the node was killed, in seconds.
    pub killed_at: f64,
    /// When it was started again.
    pub started_at: f64,
    /// What the clients saw over time.
    pub series: Series,
}

/// Measures it on a fresh cluster.
pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Failover>) -> anyhow::Result<()> {
    let folder = bench.fresh("failover")?;
    let mut server = Server::start(Kind::TorcDev, &bench.program, &folder, Durability::Always)?;
    disks.push(bench.generator.fill(&server)?);
    let (generator, addresses) = (bench.generator.clone(), server.addresses.clone());
    let began = Instant::now();
    let clients = std::thread::spawn(move || generator.follow(&addresses, CONNECTIONS, RATE, SECONDS));
    std::thread::sleep(KILLED_AFTER);
    server.kill_node(NODE)?;
    let killed_at = began.elapsed().as_secs_f64();
    std::thread::sleep(STARTED_AFTER.saturating_sub(began.elapsed()));
    server.start_node(NODE)?;
    let started_at = began.elapsed().as_secs_f64();
    let series = clients.join().map_err(|_| anyhow::anyhow!("the clients panicked"))??;
    let failover = Failover {
        rate: RATE,
        killed_at,
        started_at,
        series,
    };
    println!("{}", failover.sentence());
    *result = Some(failover);
    Ok(())
}

impl Failover {
    /// The result as a sentence.
    pub fn sentence(&self) -> String {
        let (done, failed): (u64, u64) = (self.series.completed.iter().sum(), self.series.failed.iter().sum());
        format!(
            "Three nodes, {} operations a second, half reads and half writes at quorum. One node is killed after {:.0} \
             s and started again after {:.0} s: {done} operations were done, {failed} failed.",
            self.rate, self.killed_at, self.started_at
        )
    }
}
