//! One run of steps: starts them, and keeps their outcomes.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};

use super::outcome::{Outcome, Record};
use super::passed::Passed;
use super::plan::{Part, Round, Step, Work};
use crate::children;

/// How long a process may take to end after the step that started it.
const EXIT_TIME_MAX: Duration = Duration::from_secs(5);

pub struct Run<'a> {
    root: &'a Path,
    /// The steps and parts that the command line names.
    named: &'a [String],
    pub passed: Passed<'a>,
    records: Mutex<Vec<Record>>,
}

impl<'a> Run<'a> {
    pub fn new(root: &'a Path, named: &'a [String]) -> Self {
        Self {
            root,
            named,
            passed: Passed::open(root),
            records: Mutex::default(),
        }
    }

    /// Runs those steps of a round that are `due`, its lanes at the same time.
    pub fn round(&self, round: &Round, due: &[&Step]) {
        let is_due = |step: &&Step| due.iter().any(|other| other.name == step.name);
        std::thread::scope(|scope| {
            for (number, lane) in round.lanes.iter().enumerate() {
                scope.spawn(move || {
                    if number > 0 {
                        // Lints must not starve the nodes of tests. On Linux this concerns this thread and what it
                        // starts.
                        let _ = rustix::process::nice(10);
                    }
                    lane.iter().filter(is_due).for_each(|step| self.step(step));
                });
            }
        });
        self.look_for_survivors(&Vec::from_iter(round.steps().filter(is_due)));
    }

    pub fn step(&self, step: &Step) {
        if let Some(needed) = step.needs.iter().find(|needed| self.has_failed(needed)) {
            return self.note(Record::not_run(step.name, format!("it needs `{needed}`")));
        }
        match step.work {
            Work::Whole(run) => self.attempt(step.name, || run(self.root)),
            Work::InParts(list) => match list(self.root).and_then(|parts| self.choose(step, parts)) {
                Ok(parts) => parts.into_iter().for_each(|part| self.part(part)),
                Err(error) => self.attempt(step.name, || Err(error)),
            },
        }
    }

    /// The parts that the command line names, or else all, under their full names.
    fn choose(&self, step: &Step, mut parts: Vec<Part>) -> anyhow::Result<Vec<Part>> {
        ensure!(!parts.is_empty(), "it has no parts");
        for part in &mut parts {
            part.name = format!("{}:{}", step.name, part.name);
        }
        let named = Vec::from_iter(self.named.iter().filter(|name| step.is_named_by(name)));
        let known = Vec::from_iter(parts.iter().map(|part| part.name.as_str()));
        for &name in &named {
            let is_known = name == step.name || known.contains(&name.as_str());
            ensure!(is_known, "no part `{name}`; the parts are: {}", known.join(", "));
        }
        if !named.is_empty() {
            parts.retain(|part| named.iter().any(|&name| name == step.name || *name == part.name));
        }
        Ok(parts)
    }

    /// A part that has passed on this commit runs again only if it is named.
    fn part(&self, part: Part) {
        if self.passed.has(&part.name) && !self.named.contains(&part.name) {
            self.records().push(Record::passed_earlier(&part.name));
        } else {
            self.attempt(&part.name, part.run);
        }
    }

    fn attempt(&self, name: &str, work: impl FnOnce() -> anyhow::Result<String>) {
        println!("== {name}");
        let started = Instant::now();
        let result = work();
        let record = Record::new(name, result, started.elapsed().as_secs_f32());
        let words = record.outcome.in_words();
        let colon = if record.detail.is_empty() { "" } else { ": " };
        println!("== {name}: {words} in {:.1} s{colon}{}", record.seconds, record.detail);
        self.note(record);
    }

    fn note(&self, record: Record) {
        if let Err(error) = self.passed.set(&record.step, record.outcome == Outcome::Passed) {
            println!("== {}: cannot store its outcome: {error}", record.step);
        }
        let mut records = self.records();
        records.retain(|other| other.step != record.step);
        records.push(record);
    }

    /// Ends every process that these steps have left behind. It is unknown which of them did, so all of them fail.
    pub fn look_for_survivors(&self, steps: &[&Step]) {
        let survivors = children::survivors(EXIT_TIME_MAX);
        for survivor in &survivors {
            println!("== left behind, and ended now: {} ({})", survivor.command, survivor.pid);
        }
        if let Some(survivor) = survivors.first() {
            self.blame(steps, &survivor.command);
        }
    }

    fn blame(&self, steps: &[&Step], command: &str) {
        for record in steps.iter().flat_map(|step| self.rows(step)) {
            if matches!(record.outcome, Outcome::Passed | Outcome::NotRun) {
                let error = anyhow!("it, or a step beside it, left a process behind: {command}");
                self.note(Record::new(&record.step, Err(error), record.seconds));
            }
        }
    }

    /// The step's rows of the table: its own, or those of its parts.
    pub fn rows(&self, step: &Step) -> Vec<Record> {
        let mut rows = self.records().clone();
        rows.retain(|row| step.is_named_by(&row.step));
        if !rows.is_empty() {
            rows
        } else if self.passed.has(step.name) {
            vec![Record::passed_earlier(step.name)]
        } else {
            vec![Record::not_run(step.name, "it was not started".to_owned())]
        }
    }

    fn has_failed(&self, name: &str) -> bool {
        let is_its_failure = |record: &Record| record.step == name && record.outcome == Outcome::Failed;
        self.records().iter().any(is_its_failure)
    }

    fn records(&self) -> MutexGuard<'_, Vec<Record>> {
        self.records.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;
    use crate::ci::git::repository;
    use crate::ci::plan::step;

    const PASSES: Step = step("passes", &[], |_| Ok(String::new()));
    const FAILS: Step = step("fails", &[], |_| bail!("why"));
    const NEEDS_IT: Step = step("needs it", &["fails"], |_| panic!("it must not run"));
    /// A part passes if `target` has a file of its name.
    const SEARCH: Step = Step {
        name: "search",
        needs: &[],
        work: Work::InParts(|root| Ok(vec![part(root, "a"), part(root, "b")])),
    };

    fn part(root: &Path, name: &str) -> Part {
        let file = root.join("target").join(name);
        Part {
            name: name.to_owned(),
            run: Box::new(move || Ok(std::fs::read_to_string(&file)?)),
        }
    }

    fn table(run: &Run, steps: &[Step]) -> Vec<String> {
        let rows = steps.iter().flat_map(|step| run.rows(step));
        rows.map(|row| format!("{} {}", row.step, row.outcome.in_words()))
            .collect()
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_failed_step_keeps_only_those_from_running_that_need_it() -> anyhow::Result<()> {
        let folder = repository()?;
        let steps = [FAILS, NEEDS_IT, PASSES];
        let run = Run::new(folder.path(), &[]);
        steps.iter().for_each(|step| run.step(step));
        assert_eq!(
            table(&run, &steps),
            ["fails FAILED", "needs it NOT RUN", "passes passed"]
        );
        assert_eq!(
            table(&Run::new(folder.path(), &[]), &steps),
            ["fails NOT RUN", "needs it NOT RUN", "passes passed earlier"]
        );
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_step_that_leaves_a_process_behind_fails_and_must_run_again() -> anyhow::Result<()> {
        let folder = repository()?;
        let run = Run::new(folder.path(), &[]);
        run.step(&PASSES);
        run.blame(&[&PASSES], "torc serve");
        assert_eq!(table(&run, &[PASSES]), ["passes FAILED"]);
        assert!(!run.passed.has(PASSES.name));
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_step_in_parts_runs_those_that_are_named_or_have_not_passed() -> anyhow::Result<()> {
        let folder = repository()?;
        let root = folder.path();
        let search = |named: &[String]| {
            let run = Run::new(root, named);
            run.step(&SEARCH);
            table(&run, &[SEARCH])
        };
        std::fs::create_dir(root.join("target"))?;
        std::fs::write(root.join("target/a"), "")?;
        assert_eq!(search(&["search:c".to_owned()]), ["search FAILED"]);
        assert_eq!(search(&["search:a".to_owned()]), ["search:a passed"]);
        assert!(!Passed::open(root).has(SEARCH.name));
        assert_eq!(search(&[]), ["search:a passed earlier", "search:b FAILED"]);
        std::fs::write(root.join("target/b"), "")?;
        assert_eq!(search(&[]), ["search:a passed earlier", "search:b passed"]);
        assert_eq!(search(&["search:a".to_owned()]), ["search:a passed"]);
        Ok(())
    }
}
