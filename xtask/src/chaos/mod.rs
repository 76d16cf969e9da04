//! `cargo xtask chaos`: real nodes under load, while the ring changes and everything goes wrong that can on one
//! machine. Clients know what they were promised. Nothing of it may be missing, and nothing deleted may come back.
//! After each fault the ring must come to rest by itself, and at the end all replicas must hold the same. What clients
//! of the consistent bucket and of tables were answered must be linearizable.

mod access;
mod bank;
mod calm;
mod change;
mod cluster;
mod fault;
mod flood;
mod group;
mod history;
mod known;
mod meter;
mod mixed;
mod node;
mod plot;
mod report;
mod rotation;
mod rounds;
mod sample;
mod securing;
mod stages;
mod strong;
mod tables;
mod upgrade;
mod wave;
mod writer;

use std::ffi::OsStr;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Parser;

use crate::{children, server};

use self::bank::Bank;
use self::change::Change;
use self::cluster::Cluster;
use self::fault::Fault;
use self::meter::Meter;
use self::report::Report;
use self::sample::Sampler;
use self::strong::Strong;
use self::tables::Tables;
use self::writer::{Totals, Writer};

#[derive(clap::Args)]
pub struct Options {
    /// For how long new faults are injected, in minutes.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    /// Draws faults and keys; the time by default. With an odd one the nodes are in two data centres.
    #[arg(long, default_value_t = now_ms(), hide_default_value = true)]
    seed: u64,
    /// Clients, each with keys of its own.
    #[arg(long, default_value = "8")]
    clients: NonZero<usize>,
    /// Requests a second of all clients together, at most.
    #[arg(long, default_value = "1000")]
    rate: NonZero<u32>,
    /// Keys of all clients together. A value has 1 KB on average.
    #[arg(long, default_value = "50000")]
    keys: NonZero<usize>,
    /// Partitions of the ring. With fewer, a change takes less processor time.
    #[arg(long, default_value_t = 256)]
    partitions: u32,
    /// A fault lasts up to this many seconds.
    #[arg(long, default_value_t = 25, alias = "trouble-seconds")]
    fault_seconds: u64,
    /// Only these faults.
    #[arg(long, value_delimiter = ',', alias = "troubles")]
    faults: Vec<Fault>,
    /// Only these changes of the ring.
    #[arg(long, value_delimiter = ',')]
    changes: Vec<Change>,
    /// No faults: measure what it costs to go from 3 nodes to 6 and back.
    #[arg(long, conflicts_with_all = ["minutes", "fault_seconds", "faults", "changes"])]
    calm: bool,
    /// No faults: the autoscaler goes from 3 nodes to 9 under a wave of `torc bench`, and then to 4.
    #[arg(long, conflicts_with_all = ["minutes", "fault_seconds", "faults", "changes", "calm"])]
    wave: bool,
    #[command(flatten)]
    shape: wave::Shape,
    /// Kills, pauses, cuts, a full disk and an abort, each in every stage of a move.
    #[arg(long, conflicts_with_all = ["minutes", "faults", "changes", "calm", "wave"])]
    stages: bool,
    /// The `torc` to run; by default a release build of this tree.
    #[arg(long)]
    torc: Option<PathBuf>,
    /// No faults but restarts: replace --torc by this one, node by node.
    #[arg(long, value_name = "TORC", requires = "torc",
        conflicts_with_all = ["minutes", "faults", "changes", "calm", "wave", "stages"])]
    upgrade_to: Option<PathBuf>,
    /// Secure the cluster, and rotate its token during the faults. With --upgrade-to: secure it after the upgrade.
    #[arg(long, conflicts_with_all = ["calm", "wave", "stages"])]
    secured: bool,
    /// The nodes share four machines, so that the fault kill-machine strikes several.
    #[arg(long, conflicts_with_all = ["calm", "wave", "upgrade_to"])]
    machines: bool,
    /// Where chaos.json, chaos.svg and the histories strong.jsonl and tables.jsonl go.
    #[arg(long, default_value = "target/chaos")]
    out: PathBuf,
}

/// Runs it with the flags of `words`, and with those that name programs.
pub fn check(root: &Path, words: &str, programs: &[(&str, &Path)]) -> anyhow::Result<()> {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }
    let words = ["chaos"].into_iter().chain(words.split(' ')).map(OsStr::new);
    let programs = programs
        .iter()
        .flat_map(|(flag, path)| [flag.as_ref(), path.as_os_str()]);
    run(root, &Line::try_parse_from(words.chain(programs))?.options)
}

/// Runs it, and fails if a promise was broken. The nodes' directories and logs stay until the next run.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let program = options.torc.clone().map_or_else(|| server::build(root), Ok)?;
    let is_calm = options.calm || options.wave;
    let judge = (!is_calm).then(|| history::build_judge(root)).transpose()?;
    children::adopt_orphans()?;
    let dir = root.join("target/chaos/nodes");
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir)?;
    println!(
        "chaos: seed {}, nodes and their logs in {}",
        options.seed,
        dir.display()
    );
    let cluster = Arc::new(match is_calm {
        true => Cluster::start(
            &program,
            &dir,
            options.partitions,
            &meter::CAPACITIES[..3],
            1,
            false,
            false,
        )?,
        false => Cluster::start(
            &program,
            &dir,
            options.partitions,
            &[1; 5],
            1 + (options.seed % 2) as u16,
            options.machines,
            options.secured && options.upgrade_to.is_none(),
        )?,
    });
    let tally = Arc::new(Mutex::new(Totals::default()));
    let writers = (0..options.clients.get()).map(|number| Writer::new(number, options, &cluster, &tally));
    let mut writers: Vec<Writer> = writers.collect();
    all_at_once(&mut writers, Writer::fill);
    *tally.lock().expect("no holder panics") = Totals::default();
    cluster.note(format!("{} keys are written", options.keys));
    match judge {
        None if options.wave => wave::run(
            &options.shape,
            &cluster,
            Meter::new(&cluster, &mut writers, &tally),
            &program,
            &dir,
        )?,
        None => calm::run(&cluster, Meter::new(&cluster, &mut writers, &tally))?,
        Some(judge) => inject_fault(
            options,
            &judge,
            &root.join(&options.out),
            &cluster,
            &mut writers,
            &tally,
        )?,
    }
    cluster.stop()?;
    let survivors = children::survivors(Duration::from_secs(5));
    ensure!(survivors.is_empty(), "processes left behind: {survivors:?}");
    Ok(())
}

fn inject_fault(
    options: &Options,
    judge: &Path,
    out: &Path,
    cluster: &Arc<Cluster>,
    writers: &mut [Writer],
    tally: &Arc<Mutex<Totals>>,
) -> anyhow::Result<()> {
    let mut sampler = Sampler::new(cluster, tally);
    let mut marks = Vec::new();
    let strong = Strong::new(cluster)?;
    // These clients don't sign their requests, and the previous release has no tables.
    let has_tables = !options.secured && options.upgrade_to.is_none();
    let tables = has_tables.then(|| Tables::new(cluster, options.seed)).transpose()?;
    let bank = (has_tables && !options.stages)
        .then(|| Bank::new(cluster))
        .transpose()?;
    let beside = |is_over: &AtomicBool| {
        std::thread::scope(|scope| {
            for client in 0..strong::CLIENTS {
                let strong = &strong;
                scope.spawn(move || strong.work(client, options.seed, is_over));
            }
            if let Some(tables) = &tables {
                scope.spawn(|| tables.work(is_over));
            }
            if let Some(bank) = &bank {
                scope.spawn(|| bank.work(options.seed, is_over));
            }
            sampler.work(is_over);
        })
    };
    let ended = under_load(writers, beside, || {
        if let Some(program) = &options.upgrade_to {
            upgrade::run(program, cluster, &strong, tally, &mut marks)?;
            if options.secured {
                securing::run(cluster, &strong, tally, &mut marks)?;
            }
            Ok(())
        } else if options.stages {
            stages::run(options, cluster, &mut marks)
        } else {
            let others = (tables.as_ref(), bank.as_ref());
            let mut rounds = || rounds::run(options, cluster, &strong, others, tally, &mut marks);
            if options.secured {
                rotation::during(cluster, rounds)
            } else {
                rounds()
            }
        }
    });
    cluster.note("the load has ended; what was promised is looked up".to_owned());
    let ended = ended.and_then(|()| strong.read_everything());
    let ended = ended.and_then(|()| tables.iter().try_for_each(Tables::read_everything));
    let ended = ended.and_then(|()| bank.iter().try_for_each(Bank::judge));
    let names = writers.iter().flat_map(Writer::names).collect();
    let unequal = ended.and_then(|()| cluster.await_equal(names));
    all_at_once(writers, Writer::check_everything);
    let count = unequal.as_ref().ok().copied();
    std::fs::create_dir_all(out)?;
    let mut report = Report::new(
        options.seed,
        cluster,
        tally,
        sampler.into_samples(),
        marks,
        count,
        strong.judge(judge, out)?,
    );
    report.tables = tables.map(|tables| tables.judge(judge, out)).transpose()?;
    report.write(out).context("cannot write the report")?;
    println!("{}chaos: report in {}", report.summary(), out.display());
    unequal?;
    ensure!(report.is_clean(), "the run was not clean");
    Ok(())
}

fn all_at_once(writers: &mut [Writer], work: fn(&mut Writer)) {
    std::thread::scope(|scope| {
        for writer in writers {
            scope.spawn(move || work(writer));
        }
    });
}

/// The clients work, and `beside` does, for as long as `task` takes.
fn under_load<T>(writers: &mut [Writer], beside: impl FnOnce(&AtomicBool) + Send, task: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for writer in writers {
            scope.spawn(|| writer.work(&is_over));
        }
        scope.spawn(|| beside(&is_over));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(task));
        is_over.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Tries again until it succeeds or the time is over.
pub fn patiently<T>(time_max: Duration, mut attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < time_max => std::thread::sleep(Duration::from_millis(200)),
            result => return result.with_context(|| format!("after {} s", time_max.as_secs())),
        }
    }
}

fn now_ms() -> u64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_millis() as u64
}

/// A small generator (SplitMix64), so that a seed draws the same faults and keys again.
#[derive(Debug, Clone)]
pub struct Draw(u64);

impl Draw {
    /// Another stream of numbers for each `stream`.
    pub fn new(seed: u64, stream: u64) -> Self {
        Self(seed ^ stream.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// One of them; there must be one.
    pub fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    /// Less than `bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (word ^ (word >> 31)) % bound.max(1)
    }
}
