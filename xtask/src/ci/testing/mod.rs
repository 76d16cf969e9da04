//! Runs tests, each in a process of its own. So one that hangs is ended alone, and the cost of each can be measured.

mod one_test;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{bail, ensure};

use self::one_test::{Ending, Verdict};
use super::aside::output_file;
use super::programs::{Kind, Program};
use crate::base::not_run::NotRun;
use crate::children;

#[derive(Clone, Copy)]
pub struct Limits {
    /// How many process tests, and so clusters, run at once.
    pub clusters_max: usize,
    /// A process test that takes longer is ended, and fails.
    pub time_max: Duration,
}

impl Limits {
    /// A test without nodes computes throughout, and shares the processors with all clusters. So it gets more time.
    fn time_max_of(&self, test: &Test) -> Duration {
        match test.program.kind {
            Kind::ProcessTests => self.time_max,
            _ => 3 * self.time_max,
        }
    }
}

pub struct Test<'a> {
    pub program: &'a Program,
    pub name: String,
    /// The text of its attribute `ignore`, if it has one.
    pub why_ignored: Option<String>,
}

impl Test<'_> {
    /// The step that an ignored test names.
    pub fn step(&self) -> Option<&str> {
        let (_, step) = self.why_ignored.as_ref()?.rsplit_once(": cargo xtask ci ")?;
        Some(step)
    }
}

/// All tests of these programs.
pub fn list<'a>(programs: impl IntoIterator<Item = &'a Program>) -> anyhow::Result<Vec<Test<'a>>> {
    let mut tests = Vec::new();
    for program in programs.into_iter().filter(|program| program.has_tests()) {
        let mut reasons = reasons(program)?;
        tests.extend(names(&mut program.command())?.into_iter().map(|name| Test {
            program,
            why_ignored: reasons.remove(&name),
            name,
        }));
    }
    Ok(tests)
}

/// Why each ignored test is ignored. A listing does not say that, but a run of only those tests does.
fn reasons(program: &Program) -> anyhow::Result<BTreeMap<String, String>> {
    let ignored = names(program.command().arg("--ignored"))?;
    let mut reasons = BTreeMap::from_iter(ignored.iter().map(|name| (name.clone(), String::new())));
    if !ignored.is_empty() {
        let output = children::said(program.command().arg("--exact").args(&ignored))?;
        let results = output.lines().filter_map(|line| line.strip_prefix("test "));
        let given = results.filter_map(|result| result.split_once(" ... ignored, "));
        reasons.extend(given.map(|(name, why)| (name.to_owned(), why.to_owned())));
    }
    Ok(reasons)
}

fn names(program: &mut Command) -> anyhow::Result<Vec<String>> {
    let listing = children::said(program.args(["--list", "--format", "terse"]))?;
    let names = listing.lines().filter_map(|line| line.strip_suffix(": test"));
    Ok(names.map(str::to_owned).collect())
}

/// How each test of a run has ended.
pub struct Report<'a>(Vec<(&'a Test<'a>, Ending)>);

/// Runs the tests: several process tests at once, and beside them one other test for each processor. Their times
/// are written to `target/ci/STEP-times.txt`.
pub fn run<'a>(root: &Path, step: &str, tests: &'a [Test<'a>], limits: Limits) -> anyhow::Result<Report<'a>> {
    let is_process_test = |test: &&Test| test.program.kind == Kind::ProcessTests;
    let (waiting, computing): (Vec<_>, Vec<_>) = tests.iter().partition(is_process_test);
    let processors = std::thread::available_parallelism().map_or(2, usize::from);
    let queues = [
        (Mutex::new(waiting.into_iter()), limits.clusters_max),
        (Mutex::new(computing.into_iter()), processors),
    ];
    let endings = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for (queue, workers) in &queues {
            for _ in 0..*workers {
                scope.spawn(|| {
                    let next = || queue.lock().expect("no holder panics").next();
                    while let Some(test) = next() {
                        let ending = one_test::run(test, limits.time_max_of(test));
                        endings.lock().expect("no holder panics").push((test, ending));
                    }
                });
            }
        }
    });
    let mut endings = endings.into_inner().expect("no holder panics");
    endings.sort_by_key(|(_, ending)| std::cmp::Reverse(ending.cpu_time));
    let report = Report(endings);
    std::fs::write(output_file(root, &format!("{step}-times"))?, report.times()?)?;
    Ok(report)
}

impl Report<'_> {
    /// The step's remark, if all tests passed. The error names each test that failed or did not run.
    pub fn conclude(&self) -> anyhow::Result<String> {
        let mut failed = Vec::new();
        let mut not_run = Vec::new();
        for (Test { name, .. }, ending) in &self.0 {
            match &ending.verdict {
                Verdict::Passed => {}
                Verdict::NotRun(why) => not_run.push(format!("{name} did not run: {why}")),
                Verdict::Failed(why) => failed.push(format!("{name} failed: {why}")),
            }
        }
        let count = self.0.len();
        let all = [&failed[..], &not_run[..]].concat().join("\n");
        ensure!(failed.is_empty(), "{} of {count} tests failed\n{all}", failed.len());
        if !not_run.is_empty() {
            bail!(NotRun(format!("{} of {count} tests did not run\n{all}", not_run.len())));
        }
        Ok(format!("{count} tests passed"))
    }

    fn times(&self) -> anyhow::Result<String> {
        let mut text = "CPU seconds, seconds, test\n".to_owned();
        for (test, ending) in &self.0 {
            let cpu = ending.cpu_time.as_secs_f32();
            let wall = ending.time.as_secs_f32();
            writeln!(text, "{cpu:6.1} {wall:6.1} {}", test.name)?;
        }
        Ok(text)
    }
}

/// A program in `folder` that lists the tests `passes`, `fails`, `lacks_root` and, as ignored, `hangs`.
#[cfg(test)]
fn fake_program(folder: &Path) -> anyhow::Result<Program> {
    let script = r#"#!/bin/sh
        case "$*" in
            --ignored\ --list*) echo 'hangs: test' ;;
            --list*) printf '%s: test\n' passes fails lacks_root hangs ;;
            --exact\ hangs) echo 'test hangs ... ignored, slow: cargo xtask ci slow-tests' ;;
            *\ passes) echo 'test result: ok. 1 passed; 0 failed' ;;
            *\ lacks_root) echo 'not run: it needs root'; echo 'test result: ok. 1 passed; 0 failed' ;;
            *\ fails) printf 'ready\nthread panicked at a.rs:1:1:\nno answer\n--- log of n1\n' >&2; exit 101 ;;
            *\ hangs) sleep 1000 ;;
            *) echo 'test result: ok. 0 passed; 0 failed' ;;
        esac"#;
    // A child writes it. A file that this process has open for writing can't be run while another test forks.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$0" > tests && chmod +x tests"#, script]);
    children::said(write.current_dir(folder))?;
    Ok(Program::at(Kind::OtherTests, folder, "tests"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn every_test_runs_and_those_that_failed_or_could_not_run_are_named() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let program = fake_program(folder.path())?;
        let mut tests = list([&program])?;
        assert_eq!(
            Vec::from_iter(tests.iter().map(Test::step)),
            [None, None, None, Some("slow-tests")]
        );
        tests.retain(|test| test.why_ignored.is_none());
        let limits = Limits {
            clusters_max: 1,
            time_max: Duration::from_secs(60),
        };
        let report = run(folder.path(), "step", &tests, limits)?;
        assert_eq!(
            report.conclude().expect_err("a test failed").to_string(),
            "1 of 3 tests failed\nfails failed: thread panicked at a.rs:1:1:\nno answer\n\
             lacks_root did not run: it needs root"
        );
        let times = std::fs::read_to_string(folder.path().join("target/ci/step-times.txt"))?;
        assert!(tests.iter().all(|test| times.contains(&test.name)), "{times}");

        tests.retain(|test| test.name != "fails");
        let report = run(folder.path(), "step", &tests, limits)?;
        assert!(report.conclude().expect_err("one did not run").is::<NotRun>());

        let report = run(folder.path(), "step", &tests[..1], limits)?;
        assert_eq!(report.conclude()?, "1 tests passed");
        Ok(())
    }
}
