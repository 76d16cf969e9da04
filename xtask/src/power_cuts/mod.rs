//! `cargo xtask power-cuts`: a single node, and then three at once, lose power while clients write to both bucket
//! modes. They must start unaided, report no damage, and have every acknowledged write. A `buffered` bucket must lose
//! some, which shows that a cut drops what was not synced.

mod cluster;
mod disk;
mod moment;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use self::cluster::Cluster;
use self::disk::Disk;
use self::moment::{Moment, poll};
use self::writer::{Round, Writer};
use crate::base::draw::Draw;
use crate::base::not_run::NotRun;
use crate::{packages, server};

const SEED: u64 = 1;
const NODES: [u16; 2] = [1, 3];
/// Recovery is cut twice, within so many milliseconds of each start.
const RECOVERY_MS_MAX: [u64; 2] = [50, 500];
/// A cut may come just after a sync, so the `buffered` bucket gets several.
const CONTROL_CUTS_MAX: usize = 5;

#[derive(clap::Args)]
pub struct Options {
    /// The `torc` to run; by default this tree's, built as for the tests.
    #[arg(long)]
    torc: Option<PathBuf>,
    /// The sizes of the clusters.
    #[arg(long, value_delimiter = ',', default_values_t = NODES, value_parser = clap::value_parser!(u16).range(1..=5))]
    nodes: Vec<u16>,
    /// How often each cluster loses power.
    #[arg(long, default_value_t = Moment::ALL.len())]
    cuts: usize,
    /// Chooses the writes and the delays.
    #[arg(long, default_value_t = SEED)]
    seed: u64,
}

/// A step of `cargo xtask ci --all`.
pub fn step(root: &Path) -> anyhow::Result<String> {
    let options = Options {
        torc: None,
        nodes: NODES.into(),
        cuts: Moment::ALL.len(),
        seed: SEED,
    };
    run(root, &options).map(|()| String::new())
}

/// The nodes' logs stay in `target/power-cuts` until the next run.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    // A mount namespace belongs to a thread, and the caller's must stay as it is.
    std::thread::scope(|scope| scope.spawn(|| run_isolated(root, options)).join()).expect("the task does not panic")
}

fn run_isolated(root: &Path, options: &Options) -> anyhow::Result<()> {
    let folder = server::emptied(root.join("target/power-cuts"))?;
    prepare_machine(&folder).map_err(|why| NotRun(format!("{why:#}")))?;
    let program = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    println!("power-cuts: logs in {}", folder.display());
    let mut draw = Draw::new(options.seed, 0);
    for &nodes in &options.nodes {
        let mut cluster = Cluster::create(&program, &server::emptied(folder.join(nodes.to_string()))?, nodes)?;
        cluster.start()?;
        check_synced(&mut cluster, options.cuts, &mut draw)?;
        check_buffered(&mut cluster, &mut draw)?;
    }
    Ok(())
}

fn prepare_machine(folder: &Path) -> anyhow::Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "it needs root");
    packages::ensure_all(&[("mkfs.ext4", "e2fsprogs")])?;
    disk::isolate_mounts().context("it needs a mount namespace")?;
    Disk::create(&folder.join("trial")).context("it needs loop devices")?;
    Ok(())
}

fn check_synced(cluster: &mut Cluster, cuts: usize, draw: &mut Draw) -> anyhow::Result<()> {
    let mut writers = writers_of(&["redis", "strong", "redis", "strong"], cluster, draw);
    for moment in Moment::ALL.into_iter().cycle().take(cuts) {
        let losses = losses_at(moment, cluster, &mut writers, draw)?;
        ensure!(
            losses.is_empty(),
            "{} keys have lost acknowledged writes, such as {}",
            losses.len(),
            losses[0]
        );
        cluster.check_logs()?;
    }
    Ok(())
}

fn check_buffered(cluster: &mut Cluster, draw: &mut Draw) -> anyhow::Result<()> {
    println!("power-cuts: a buffered bucket must lose writes");
    let mut writers = writers_of(&["buffered"], cluster, draw);
    for _ in 0..CONTROL_CUTS_MAX {
        if !losses_at(Moment::Any, cluster, &mut writers, draw)?.is_empty() {
            return Ok(());
        }
    }
    bail!("a buffered bucket has survived {CONTROL_CUTS_MAX} cuts whole, so they drop no unsynced data")
}

fn writers_of(buckets: &[&'static str], cluster: &Cluster, draw: &mut Draw) -> Vec<Writer> {
    let mut writers = Vec::new();
    for (bucket, node) in buckets.iter().zip(cluster.nodes.iter().cycle()) {
        writers.push(Writer::new(
            writers.len(),
            bucket,
            node.resp_address(),
            draw.below(u64::MAX),
        ));
    }
    writers
}

/// Cuts the power, starts the nodes again, and returns the keys that have lost a write.
fn losses_at(
    moment: Moment,
    cluster: &mut Cluster,
    writers: &mut [Writer],
    draw: &mut Draw,
) -> anyhow::Result<Vec<String>> {
    cut_under_load(moment, cluster, writers, draw)?;
    if moment == Moment::Recovery {
        for ms_max in RECOVERY_MS_MAX {
            cluster.launch()?;
            std::thread::sleep(Duration::from_millis(draw.below(ms_max)));
            cluster.freeze()?;
            cluster.cut_power()?;
        }
    }
    cluster.start()?;
    let mut losses = Vec::new();
    let mut acknowledged = 0;
    for writer in writers {
        losses.extend(writer.losses()?);
        acknowledged += writer.acknowledged;
    }
    let nodes = cluster.nodes.len();
    let lost = losses.len();
    println!("power-cuts: cluster of {nodes}, {moment:?}: {acknowledged} writes acknowledged so far, {lost} keys lost");
    Ok(losses)
}

fn cut_under_load(
    moment: Moment,
    cluster: &mut Cluster,
    writers: &mut [Writer],
    draw: &mut Draw,
) -> anyhow::Result<()> {
    let round = &Round::default();
    let count = writers.len();
    let watched = draw.below(cluster.nodes.len() as u64) as usize;
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(
            writers
                .iter_mut()
                .map(|writer| scope.spawn(move || writer.write_during(round))),
        );
        let frozen = poll(|| Ok(round.served.load(SeqCst) == count))
            .context("a bucket takes no writes")
            .and_then(|()| moment.reach(&cluster.nodes[watched], draw))
            .and_then(|()| cluster.freeze());
        round.is_over.store(true, SeqCst);
        let cut = frozen.and_then(|()| cluster.cut_power());
        for thread in threads {
            thread
                .join()
                .expect("no writer panics")
                .context("a client has failed before the cut")?;
        }
        cut
    })
}
