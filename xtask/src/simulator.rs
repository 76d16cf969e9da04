//! `cargo xtask sweep`, `repro` and `mutants`: the simulator's program, built optimised and with checks on.
//!
//! The simulator is a program of its own crate, so that a broken core never keeps `cargo xtask tidy` from building.
//! Sweeps share the slow build of `mutants`, which has the planted bugs compiled in. A sweep turns none of them on, so
//! each costs it only a look at a thread-local variable.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::children;

/// What the simulator is asked to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    /// Runs many seeds and reports those that break a property.
    Sweep,
    /// Sweeps one kind of seeds and those of them that once failed, and notes new failures.
    Search,
    /// Runs one seed again and prints the last steps of each node.
    Repro,
    /// Runs every planted bug until it is caught.
    Mutants,
    /// Lists the kinds of seeds.
    Kinds,
}

/// Builds the simulator and runs the job with further arguments.
pub fn run(root: &Path, job: Job, arguments: &[String], time_max: Duration) -> anyhow::Result<()> {
    children::run(&mut command(root, job, arguments), time_max)
}

/// What `torc-sim kinds` prints. It is built as for a sweep.
pub fn kinds(root: &Path, time_max: Duration) -> anyhow::Result<String> {
    let (output, ended) = children::run_and_read(&mut command(root, Job::Kinds, &[]), time_max)?;
    ended.map(|()| output)
}

fn command(root: &Path, job: Job, arguments: &[String]) -> Command {
    let mut command = children::cargo(root);
    command.args(["run", "--quiet", "--locked", "--package", "torc-sim"]);
    // One seed is run again after every edit, and `fast` takes minutes to build.
    if job == Job::Repro {
        command.args(["--profile", "checked"]);
    } else {
        command.args(["--profile", "fast", "--no-default-features", "--features", "mutants"]);
    }
    let name = match job {
        Job::Sweep => "sweep",
        Job::Search => "search",
        Job::Repro => "repro",
        Job::Kinds => "kinds",
        Job::Mutants => "mutants",
    };
    command.args(["--", name]).args(arguments);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_jobs_but_repro_share_the_build_with_planted_bugs() {
        let words = |job| {
            let command = command(Path::new("."), job, &["--seeds".to_owned(), "3".to_owned()]);
            command
                .get_args()
                .map(|word| word.to_string_lossy().into_owned())
                .collect::<Vec<_>>()
                .join(" ")
        };
        for (job, name) in [(Job::Mutants, "mutants"), (Job::Sweep, "sweep"), (Job::Kinds, "kinds")] {
            let end = format!("torc-sim --profile fast --no-default-features --features mutants -- {name} --seeds 3");
            assert!(words(job).ends_with(&end), "{name}");
        }
        assert!(!words(Job::Repro).contains("--features"));
    }
}
