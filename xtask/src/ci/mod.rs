//! `cargo xtask ci`: everything that must hold before a change lands, in one command. `--all` adds the long searches,
//! which must pass before a capability is called done.
//!
//! Everything is built once. Process tests mostly wait, so all other steps run beside them. A failed step does not
//! hide the others, unless they need what it makes. At the end no process that a step started may be alive.

mod clients;
mod migrate;
mod programs;
mod recipe;
mod scripts;
mod steps;
mod test_count;
mod testing;

use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::bail;

use crate::children;

pub use self::clients::prepare as prepare_clients;
use self::steps::{AFTER_AN_EDIT, PLAN, Step};

#[derive(clap::Args)]
pub struct Options {
    /// Steps to run, one after another; all but the long searches if none is named.
    steps: Vec<String>,
    /// The long searches too: thousands of seeds of the simulator, and all planted bugs.
    #[arg(long, conflicts_with = "steps")]
    all: bool,
}

/// Steps that run one after another beside others.
type Lane = &'static [Step];

/// Lanes that run at the same time.
struct Round {
    lanes: &'static [Lane],
    /// Only `--all` has it.
    is_long: bool,
}

/// Runs the named steps, or the plan.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let run = Run::new(root)?;
    if options.steps.is_empty() {
        for round in PLAN.iter().filter(|round| options.all || !round.is_long) {
            std::thread::scope(|scope| {
                for (number, lane) in round.lanes.iter().enumerate() {
                    let run = &run;
                    scope.spawn(move || {
                        if number > 0 {
                            // Lints must not starve the nodes of tests. On Linux this concerns this thread and what it
                            // starts.
                            let _ = rustix::process::nice(10);
                        }
                        lane.iter().for_each(|step| run.step(step));
                    });
                }
            });
            run.look_for_survivors();
        }
    } else {
        for step in find(&options.steps)? {
            run.step(step);
            run.look_for_survivors();
        }
    }
    run.sum_up()
}

/// `cargo xtask test`.
pub fn test(root: &Path) -> anyhow::Result<()> {
    let run = Run::new(root)?;
    AFTER_AN_EDIT.iter().for_each(|step| run.step(step));
    run.look_for_survivors();
    run.sum_up()
}

/// The steps of these names, in the order of the plan.
fn find(names: &[String]) -> anyhow::Result<Vec<&'static Step>> {
    let all = || PLAN.iter().flat_map(|round| round.lanes).copied().flatten();
    if let Some(unknown) = names.iter().find(|name| all().all(|step| step.name != name.as_str())) {
        let known: Vec<&str> = all().map(|step| step.name).collect();
        bail!("no step `{unknown}`; the steps are: {}", known.join(", "));
    }
    Ok(all()
        .filter(|step| names.iter().any(|name| name == step.name))
        .collect())
}

/// One run of steps.
struct Run<'a> {
    root: &'a Path,
    started: Instant,
    /// How each step ended: its name, and whether it passed.
    ended: Mutex<Vec<(&'static str, bool)>>,
}

impl<'a> Run<'a> {
    fn new(root: &'a Path) -> anyhow::Result<Self> {
        children::adopt_orphans()?;
        Ok(Self {
            root,
            started: Instant::now(),
            ended: Mutex::default(),
        })
    }

    fn step(&self, step: &Step) {
        let started = Instant::now();
        let missing = step.needs.iter().find(|needed| self.has_failed(needed));
        let result = match missing {
            Some(missing) => Err(anyhow::anyhow!("it needs `{missing}`, which failed")),
            None => {
                println!("== {}", step.name);
                (step.run)(self.root)
            }
        };
        let seconds = started.elapsed().as_secs_f32();
        match &result {
            Ok(remark) => println!("== {}: ok in {seconds:.1} s{remark}", step.name),
            Err(error) => println!("== {}: FAILED in {seconds:.1} s: {error:#}", step.name),
        }
        self.note(step.name, result.is_ok());
    }

    fn note(&self, name: &'static str, is_ok: bool) {
        self.ended.lock().expect("no holder panics").push((name, is_ok));
    }

    fn has_failed(&self, name: &str) -> bool {
        let ended = self.ended.lock().expect("no holder panics");
        ended.iter().any(|(other, is_ok)| *other == name && !is_ok)
    }

    /// Ends every process that a step left behind, which is a failure of its own.
    fn look_for_survivors(&self) {
        let survivors = children::survivors(Duration::from_secs(5));
        for survivor in &survivors {
            println!("== left behind, and ended now: {} ({})", survivor.command, survivor.pid);
        }
        if !survivors.is_empty() {
            self.note("processes left behind", false);
        }
    }

    fn sum_up(self) -> anyhow::Result<()> {
        let seconds = self.started.elapsed().as_secs_f32();
        let ended = self.ended.into_inner().expect("no holder panics");
        let failed: Vec<&str> = ended
            .iter()
            .filter(|(_, is_ok)| !is_ok)
            .map(|(name, _)| *name)
            .collect();
        let passed = ended.len() - failed.len();
        println!();
        if !failed.is_empty() {
            bail!(
                "ci: {passed} steps passed in {seconds:.1} s; failed: {}",
                failed.join(", ")
            );
        }
        println!("ci: {passed} steps passed in {seconds:.1} s; no process left behind");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILS: Step = Step {
        name: "fails",
        needs: &[],
        run: |_| bail!("why"),
    };
    const NEEDS_IT: Step = Step {
        name: "needs it",
        needs: &["fails"],
        run: |_| panic!("it must not run"),
    };
    const PASSES: Step = Step {
        name: "passes",
        needs: &[],
        run: |_| Ok(String::new()),
    };

    #[test]
    fn an_unknown_step_is_refused_with_the_names_of_all_steps() {
        let error = find(&["tests-fast".to_owned()])
            .map(|_| ())
            .expect_err("there is no such step");
        assert!(error.to_string().contains("fmt, tidy"), "{error}");
    }

    #[test]
    fn a_failed_step_keeps_only_those_from_running_that_need_it() {
        let run = Run::new(Path::new(".")).expect("Linux can");
        [FAILS, NEEDS_IT, PASSES].iter().for_each(|step| run.step(step));
        let error = run.sum_up().expect_err("two steps failed").to_string();
        assert!(
            error.contains("1 steps passed") && error.ends_with("failed: fails, needs it"),
            "{error}"
        );
    }
}
