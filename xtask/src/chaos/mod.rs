//! `cargo xtask chaos`: real nodes under load, while the ring changes and everything goes wrong that can on one
//! machine. Clients know what they were promised. Nothing of it may be missing, and nothing deleted may come back.
//! After each fault the ring must come to rest by itself, and at the end all replicas must hold the same. What clients
//! of the consistent bucket and of tables were answered must be linearizable, and the counters of a merging bucket
//! must add up.

mod clients;
mod faults;
mod nodes;
mod options;
mod reporting;
mod scenarios;

use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Parser;

use self::clients::bank::Bank;
use self::clients::history;
use self::clients::merging::Merging;
use self::clients::strong::{self, Strong};
use self::clients::tables::Tables;
use self::clients::writer::{Totals, Writer, all_at_once, under_load};
use self::nodes::cluster::Cluster;
pub use self::options::Options;
use self::reporting::report::Report;
use self::scenarios::meter::{self, Meter};
use self::scenarios::{calm, rotation, rounds, securing, sites, stages, upgrade, wave};
use crate::{children, server};

/// Runs `cargo xtask chaos` with the flags of `words`, and with those that name programs.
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

/// Keeps a second run from deleting the folders of this one's nodes, until the file is dropped.
fn lock(folder: &Path) -> anyhow::Result<File> {
    std::fs::create_dir_all(folder)?;
    let file = File::create(folder.join("lock"))?;
    let refusal = || format!("another chaos test runs in {}: wait for its end", folder.display());
    file.try_lock().with_context(refusal)?;
    Ok(file)
}

/// Runs the chaos test, and fails if a promise was broken. The nodes' directories and logs stay until the next run.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let program = options.torc.clone().map_or_else(|| server::build(root), Ok)?;
    let is_calm = options.calm || options.wave;
    let judge = (!is_calm && !options.sites)
        .then(|| history::build_judge(root))
        .transpose()?;
    children::adopt_orphans()?;
    let dir = root.join("target/chaos/nodes");
    let _lock = lock(&root.join("target/chaos"))?;
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir)?;
    println!(
        "chaos: seed {}, nodes and their logs in {}",
        options.seed,
        dir.display()
    );
    if options.sites {
        return sites::run(options, &program, &dir);
    }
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
    let mut marks = Vec::new();
    let strong = Strong::new(cluster)?;
    // These clients don't sign their requests.
    let has_tables = !options.secured;
    let tables = has_tables.then(|| Tables::new(cluster, options.seed)).transpose()?;
    let bank = (has_tables && !options.stages)
        .then(|| Bank::new(cluster))
        .transpose()?;
    let merging = Merging::new(cluster)?;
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
            scope.spawn(|| merging.work(options.seed, is_over));
            watch_memory(cluster, is_over);
        })
    };
    let ended = under_load(writers, beside, || {
        if let Some(program) = &options.upgrade_to {
            upgrade::run(program, !options.no_hold, cluster, &strong, tally, &mut marks)?;
            upgrade::serve(tally)?;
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
    let ended = ended.and_then(|()| merging.judge());
    let names = writers.iter().flat_map(Writer::names).collect();
    let unequal = ended.and_then(|()| cluster.await_equal("default", names));
    all_at_once(writers, Writer::check_everything);
    let count = unequal.as_ref().ok().copied();
    std::fs::create_dir_all(out)?;
    let mut report = Report::new(options.seed, cluster, tally, marks, count, strong.judge(judge, out)?);
    report.tables = tables.map(|tables| tables.judge(judge, out)).transpose()?;
    report.write(out).context("cannot write the report")?;
    println!("{}chaos: report in {}", report.summary(), out.display());
    unequal?;
    ensure!(report.is_clean(), "the run was not clean");
    Ok(())
}

/// Notes the nodes' peak memory once a second, since the system forgets it when a process ends by itself.
fn watch_memory(cluster: &Cluster, is_over: &AtomicBool) {
    while !is_over.load(Ordering::Relaxed) {
        cluster.peak();
        std::thread::sleep(Duration::from_secs(1));
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_second_run_is_refused_until_the_first_has_ended() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let first = super::lock(folder.path())?;
        let error = super::lock(folder.path()).expect_err("the first has the lock");
        assert!(error.to_string().contains("another chaos test runs"), "{error}");
        drop(first);
        // A process that another test is just starting may hold a copy of the file for a moment.
        crate::base::retry::retry_for(std::time::Duration::from_secs(5), || super::lock(folder.path())).map(drop)
    }
}
