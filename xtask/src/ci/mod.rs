//! `cargo xtask ci`: the checks that every change must pass, in one command. `--all` adds the long checks,
//! which must pass before a capability is called done. They take hours, so it runs only the steps that have not yet
//! passed on the present commit.
//!
//! Steps run in rounds, and the lanes of a round run side by side. A failed step does not hide the others, unless they
//! need what it makes. At the end no process that a step started may be alive.

mod aside;
mod builds;
mod clients;
mod git;
mod macos;
mod migrate;
mod outcome;
mod passed;
mod plan;
mod programs;
mod recipe;
mod run;
mod scripts;
mod simulation;
mod steps;
mod table;
mod test_count;
mod test_steps;
mod testing;

use std::path::Path;
use std::time::Instant;

use anyhow::ensure;

pub use self::clients::prepare as prepare_clients;
use self::plan::{Round, Step};
use self::run::Run;
use self::simulation::{FULL_SEARCH, SEARCH};
use self::steps::PLAN;
use crate::base::not_run;
use crate::children;

#[derive(clap::Args, Default)]
pub struct Options {
    /// Steps to run, one after another, with those that they need; all but the long checks if none is named.
    /// `search:KIND` is one kind of seeds, and `search` every kind that has not yet passed on this commit.
    steps: Vec<String>,
    /// The long checks too. A step that has passed on this commit is not run again.
    #[arg(long, conflicts_with = "steps")]
    all: bool,
    /// Search all seeds of the simulator, not a tenth: `full-search` takes the place of `search`.
    #[arg(long)]
    all_seeds: bool,
    /// Leave out `quick-tests`, since plain `cargo test` has just passed.
    #[arg(long, conflicts_with_all = ["steps", "all"])]
    after_cargo_test: bool,
}

impl Options {
    /// The steps and parts that the command line names.
    fn names(&self) -> Vec<String> {
        let in_full = |name: &String| match name.strip_prefix(SEARCH.name) {
            Some(part) if self.all_seeds => format!("{}{part}", FULL_SEARCH.name),
            _ => name.clone(),
        };
        self.steps.iter().map(in_full).collect()
    }

    fn chosen(&self) -> anyhow::Result<Vec<&'static Step>> {
        if !self.steps.is_empty() {
            return plan::find(PLAN, &self.names());
        }
        ensure!(
            self.all || !self.all_seeds,
            "--all-seeds needs --all, or the step `search`"
        );
        let rounds = PLAN.iter().filter(|round| self.all || !round.is_long);
        let mut steps = Vec::from_iter(rounds.flat_map(Round::steps));
        let other_search = if self.all_seeds { SEARCH } else { FULL_SEARCH };
        steps.retain(|step| step.name != other_search.name);
        if self.after_cargo_test {
            steps.retain(|step| step.name != "quick-tests");
        }
        Ok(steps)
    }
}

/// Runs the named steps, or the plan.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let started = Instant::now();
    let steps = options.chosen()?;
    let names = options.names();
    let run = Run::new(root, &names);
    children::adopt_orphans()?;
    if names.is_empty() {
        let is_left = |name: &&str| !(options.all && run.passed.has(name));
        let left = Vec::from_iter(steps.iter().map(|step| step.name).filter(is_left));
        let due = plan::find(PLAN, &left)?;
        PLAN.iter().for_each(|round| run.round(round, &due));
    } else {
        for step in &steps {
            run.step(step);
            run.look_for_survivors(&[step]);
        }
    }

    let rows = Vec::from_iter(steps.iter().flat_map(|step| run.rows(step)));
    println!("\n{}", table::format(&rows));
    let is_unchanged = run.passed.is_tree_unchanged();
    let tree = match &run.passed.commit {
        Some(commit) if is_unchanged => format!("commit {commit}"),
        _ => "a tree with changes".to_owned(),
    };
    println!("ci: {:.1} s, on {tree}", started.elapsed().as_secs_f32());
    println!("{}", table::verdict(&rows, options.all || not_run::is_fatal())?);
    ensure!(is_unchanged || !options.all, "the tree has changed during the run");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(names: &[&str]) -> anyhow::Result<Vec<&'static str>> {
        Ok(plan::find(PLAN, names)?.iter().map(|step| step.name).collect())
    }

    #[test]
    fn an_unknown_step_is_refused_with_the_names_of_all_steps() {
        for name in ["tests-fast", "tests:fast"] {
            let error = found(&[name]).expect_err("there is no such step");
            assert!(error.to_string().contains("fmt, tidy"), "{error}");
        }
    }

    #[test]
    fn a_step_brings_those_that_it_needs() -> anyhow::Result<()> {
        assert_eq!(
            found(&["search:moves", "tests"])?,
            ["build", "clients", "tests", "search"]
        );
        Ok(())
    }

    #[test]
    fn what_a_step_needs_is_earlier_in_its_lane_or_in_an_earlier_round() {
        for (at, round) in PLAN.iter().enumerate() {
            for lane in round.lanes {
                let mut done = Vec::from_iter(PLAN[..at].iter().flat_map(Round::steps).map(|step| step.name));
                for step in *lane {
                    assert!(step.needs.iter().all(|name| done.contains(name)), "{}", step.name);
                    done.push(step.name);
                }
            }
        }
    }

    #[test]
    fn all_has_every_step_that_tests_name_and_one_of_the_two_searches() -> anyhow::Result<()> {
        for all_seeds in [false, true] {
            let options = Options {
                all: true,
                all_seeds,
                ..Options::default()
            };
            let names = Vec::from_iter(options.chosen()?.iter().map(|step| step.name));
            assert!(test_steps::STEPS.iter().all(|(step, _)| names.contains(step)));
            assert_eq!(names.contains(&"full-search"), all_seeds);
            assert_eq!(names.contains(&"search"), !all_seeds);
        }
        Ok(())
    }
}
