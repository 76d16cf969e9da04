//! `cargo xtask ci`: the checks that every change must pass, in one command. `--all` adds the long checks,
//! which must pass before a capability is called done. They take hours, so it runs only the steps that have not yet
//! passed on their present inputs.
//!
//! Steps run in rounds, and the lanes of a round run side by side. A failed step does not hide the others, unless they
//! need what it makes. At the end no process that a step started may be alive.

mod aside;
mod builds;
mod clients;
mod history;
mod inputs;
mod macos;
mod migrate;
mod outcome;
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
mod tree;

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, anyhow, ensure};

pub use self::clients::prepare as prepare_clients;
use self::history::History;
use self::plan::{Round, Step};
use self::run::Run;
use self::simulation::{FULL_SEARCH, SEARCH};
use self::steps::{AFTER_AN_EDIT, PLAN};
use crate::base::not_run;
use crate::children;

#[derive(clap::Args, Default)]
pub struct Options {
    /// Steps to run, one after another, with those that they need; all but the long checks if none is named.
    /// `search:KIND` is one kind of seeds, and `search` every kind that has not yet passed on these sources.
    steps: Vec<String>,
    /// The long checks too. A step that has passed is not run again until its inputs change.
    #[arg(long, conflicts_with = "steps")]
    all: bool,
    /// Search all seeds of the simulator, not a tenth: `full-search` takes the place of `search`.
    #[arg(long)]
    all_seeds: bool,
    /// Leave out `quick-tests`, since plain `cargo test` has just passed.
    #[arg(long, conflicts_with_all = ["steps", "all", "status"])]
    after_cargo_test: bool,
    /// First forget every outcome that counts for this tree, the simulator's too.
    #[arg(long)]
    fresh: bool,
    /// Run nothing: print the table of --all for this tree, and fail unless every step has passed.
    #[arg(long, conflicts_with_all = ["steps", "fresh"])]
    status: bool,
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
        let is_all = self.all || self.status;
        ensure!(
            is_all || !self.all_seeds,
            "--all-seeds needs --all, or the step `search`"
        );
        let rounds = PLAN.iter().filter(|round| is_all || !round.is_long);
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
    let is_all = options.all || options.status;
    let steps = options.chosen()?;
    let names = options.names();
    // Without git there is no history, and only `--all` needs one.
    let history = match History::open(root) {
        Err(error) if is_all => return Err(error),
        history => history,
    };
    if let Ok(history) = &history
        && options.fresh
    {
        history.forget()?;
    }
    let run = Run::new(root, &names, history);
    children::adopt_orphans()?;
    if !options.steps.is_empty() {
        one_by_one(&run, &steps);
    } else if !is_all {
        in_rounds(&run, &steps);
    } else if !options.status {
        let left = steps.iter().filter(|step| !run.has_passed(step));
        in_rounds(&run, &plan::find(PLAN, &Vec::from_iter(left.map(|step| step.name)))?);
    }
    let verdict = sum_up(&run, &steps, is_all);
    let one_tree = run.ensure_one_tree(&steps);
    let tree = match (&one_tree, tree::clean_commit(root)) {
        (Err(error), _) => format!("not all remembered: {error:#}"),
        (Ok(()), Some(commit)) => format!("on commit {commit}"),
        (Ok(()), None) => "on a tree with uncommitted changes".to_owned(),
    };
    println!("ci: {:.1} s, {tree}", started.elapsed().as_secs_f32());
    println!("{}", verdict?);
    if is_all {
        one_tree.context("the steps have not passed on one tree")?;
    }
    Ok(())
}

/// `cargo xtask test`.
pub fn test(root: &Path) -> anyhow::Result<()> {
    let run = Run::new(root, &[], Err(anyhow!("these are not the steps of `ci`")));
    let steps = Vec::from_iter(AFTER_AN_EDIT);
    children::adopt_orphans()?;
    one_by_one(&run, &steps);
    println!("{}", sum_up(&run, &steps, false)?);
    Ok(())
}

fn one_by_one(run: &Run, steps: &[&Step]) {
    for step in steps {
        run.step(step);
        run.look_for_survivors(&[step]);
    }
}

fn in_rounds(run: &Run, steps: &[&Step]) {
    for round in PLAN {
        let mut due = Vec::from_iter(round.steps());
        due.retain(|step| steps.iter().any(|other| other.name == step.name));
        run.round(round, &due);
        run.look_for_survivors(&due);
    }
}

/// Prints the table, and gives its verdict.
fn sum_up(run: &Run, steps: &[&Step], is_all: bool) -> anyhow::Result<String> {
    let rows = Vec::from_iter(steps.iter().flat_map(|step| run.rows(step)));
    println!("\n{}", table::format(&rows));
    table::verdict(&rows, is_all || not_run::is_fatal())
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
