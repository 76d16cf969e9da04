//! `torc-migrate` converts the data directory of a stopped node of Torc 0.1.0 (format 1) to the format of this release.
//!
//! `old` reads what that release wrote. `cluster` derives the state of the cluster from it, and `convert` copies
//! records and facts into a `new_store`. `directory` puts that in place, so that a crash at any point leaves one whole
//! store in force.

mod cluster;
mod convert;
mod directory;
mod new_store;
mod old;

use std::fmt::Display;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Parser;
use rustix::fs::Mode;

use crate::directory::{Directory, Format};
use crate::old::{Config, Identity, Layout};

/// Convert the data directory of a stopped node of Torc 0.1.0 to the format of this release
///
/// Run it on every node while the whole cluster is stopped. The old files are kept in DIR/format-1. It is safe to run
/// it again, also after a crash.
#[derive(Debug, Parser)]
#[command(version)]
struct Args {
    /// The node's configuration file, as Torc 0.1.0 ran with it
    #[arg(long, value_name = "FILE", env = "TORC_CONFIG")]
    config: Option<PathBuf>,

    /// The data directory, in place of the file's. A node that had no file needs nothing else
    #[arg(long, env = "TORC_DIR")]
    dir: Option<PathBuf>,

    /// Put the old files back in force, for Torc 0.1.0. What was written since the conversion is not in them
    #[arg(long, conflicts_with = "remove_old")]
    back: bool,

    /// Delete the old files of a converted node, which may be running. There is no way back then
    #[arg(long)]
    remove_old: bool,
}

fn main() -> ExitCode {
    // The new store, the copies and the folder of the old files hold users' data, which no other account may read.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    match run(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("torc-migrate: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> anyhow::Result<()> {
    let config = args.config.as_deref().map_or(Ok(Config::default()), Config::read)?;
    let path = args.dir.as_ref().unwrap_or(&config.dir);
    let dir = Directory::new(path);
    let shown = path.display();
    match dir.format()? {
        Format::Old if args.back => {
            dir.remove_unfinished()?;
            say(format!("{shown} has format 1: Torc 0.1.0 can run on it"));
        }
        Format::Old if args.remove_old => bail!("{shown} is not converted yet: run this without --remove-old first"),
        Format::Old => migrate(&dir, path, &config)?,
        Format::New if args.back => {
            let aside = dir.go_back()?;
            say(format!("{shown} has format 1 again: Torc 0.1.0 can run on it"));
            say(format!("what this release had stored is kept in {}", aside.display()));
        }
        Format::New if args.remove_old => {
            dir.remove_old()?;
            say(format!("{shown} holds no old files any more"));
        }
        Format::New => {
            dir.finish()?;
            say(format!("{shown} needs no conversion: start the node"));
            tell_of_old_files(&dir);
        }
    }
    Ok(())
}

fn migrate(dir: &Directory, path: &Path, config: &Config) -> anyhow::Result<()> {
    let unchanged = || format!("{} is not converted, and its data are as they were", path.display());
    let lock = dir.lock().with_context(unchanged)?;
    let identity = Identity::read(path).with_context(unchanged)?;
    let layout = Layout::of(config, &identity).with_context(unchanged)?;
    let build = |work: &Path, node: &Path| convert::run(path, work, node, &identity, &layout);
    let report = dir.build(&lock, build).with_context(unchanged)?;
    let switched = dir.switch(&lock);
    switched.context("the conversion is not finished; see to the cause, and run this again")?;
    say(format!(
        "{} is converted: {} records and {} hints of node {}",
        path.display(),
        report.records,
        report.hints,
        identity.node,
    ));
    if layout.members.len() == 1 {
        say("start the node as before");
    } else {
        say(format!(
            "the state of the cluster is {:016x}: it must be the same on all {} nodes; convert the others, then start \
             all as before",
            report.cluster_digest,
            layout.members.len()
        ));
    }
    tell_of_old_files(dir);
    Ok(())
}

fn tell_of_old_files(dir: &Directory) {
    if let Some(old) = dir.old_files() {
        say(format!(
            "the old files are kept in {}: this command with --back returns to them, with --remove-old it deletes them",
            old.display()
        ));
    }
}

/// The work is done, whether or not anybody reads this.
fn say(line: impl Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}
