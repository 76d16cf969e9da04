//! The autoscaler under a wave of `torc bench`: three nodes become nine, and four when the wave is over. This program
//! is its executor.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::ensure;

use super::meter::{CAPACITIES, Meter};
use crate::base::retry::retry_for;
use crate::chaos::clients::writer::under_load;
use crate::chaos::nodes::cluster::{Cluster, REST_TIME_MAX};
use crate::chaos::nodes::node::Standing;
use crate::chaos::options::WaveShape;
use crate::children;

const NODES_MIN: usize = 4;
const NODES_MAX: usize = CAPACITIES.len();
/// The autoscaler's settings, with short times.
const SCALING: &str = "[scaling]\nmode = 'apply'\ndisk_percent_max = 100\n\
                       grow_after_seconds = 3\nrest_seconds = 8\nshrink_after_seconds = 20\n";
/// The wave's load. Its keys are few and small, so they add little to the bytes that move.
const BENCH: &str = "bench --mix ycsb-a --keys 500 --connections 24 --warm-up 0 --duration 2";

pub fn run(shape: &WaveShape, cluster: &Cluster, mut meter: Meter, program: &Path, dir: &Path) -> anyhow::Result<()> {
    let order = dir.join("order");
    turn_on(cluster, &order, shape.wave_busy_percent)?;
    let mut benched = Ok(());
    let wave = |is_over: &AtomicBool| {
        while benched.is_ok() && !is_over.load(Ordering::Relaxed) {
            benched = bench(cluster, program, dir, shape.wave_rate);
        }
    };
    let grown = under_load(&mut [], wave, || grow(cluster, &mut meter, &order));
    benched.and(grown)?;
    cluster.note("the wave is over".to_owned());
    meter.weigh()?;
    while cluster.members().len() > NODES_MIN {
        meter.step(|| retry_for(REST_TIME_MAX, || find_leavers(cluster)), || Ok(()))?;
    }
    meter.rest()?;
    meter.weigh()?;
    meter.finish()
}

/// The autoscaler was off while the keys were written, which is a wave too.
fn turn_on(cluster: &Cluster, order: &Path, busy_percent: u8) -> anyhow::Result<()> {
    let command = toml::Value::String(format!("echo $SCALE_NODES > '{}'", order.display()));
    cluster.restart_with(&format!(
        "{SCALING}busy_percent_max = {busy_percent}\nmin = {NODES_MIN}\nmax = {NODES_MAX}\ncommand = {command}"
    ))
}

/// Runs the wave of `torc bench`. Fails if one of its requests does.
fn bench(cluster: &Cluster, program: &Path, dir: &Path, rate: Option<u32>) -> anyhow::Result<()> {
    let mut bench = Command::new(program);
    bench.args(BENCH.split(' '));
    bench.args(rate.map(|rate| format!("--rate={rate}")));
    for node in cluster.members() {
        bench.args(["--resp", &format!("127.0.0.1:{}", node.resp_port())]);
    }
    children::run_aside(&mut bench, &dir.join("bench.log"), Duration::from_secs(60))
}

fn grow(cluster: &Cluster, meter: &mut Meter, order: &Path) -> anyhow::Result<()> {
    while let count @ ..NODES_MAX = cluster.members().len() {
        let ordered = || {
            retry_for(REST_TIME_MAX, || {
                let nodes: usize = std::fs::read_to_string(order)?.trim().parse()?;
                ensure!(nodes > count, "the autoscaler is content with {count} nodes");
                Ok(nodes)
            })
        };
        // Processes that start all at once take the processors of the members. On machines of their own they would not.
        let start_each = || {
            let mut new = CAPACITIES[count..ordered()?].chunks(1);
            new.try_for_each(|capacity| cluster.add(capacity).map(drop))
        };
        meter.step(|| ordered().map(drop), start_each)?;
    }
    meter.rest()
}

fn find_leavers(cluster: &Cluster) -> anyhow::Result<()> {
    let view = cluster.view()?;
    let mut leavers = cluster.members();
    leavers.retain(|node| view.row(node).is_none_or(|row| row.capacity == 0));
    ensure!(
        !leavers.is_empty(),
        "the autoscaler keeps all nodes: try a lower --rate"
    );
    leavers.iter().for_each(|node| node.set_standing(Standing::Leaving));
    Ok(())
}
