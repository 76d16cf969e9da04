//! One run of steps: starts them, and keeps their outcomes beside those of earlier runs on the same inputs.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};

use super::history::History;
use super::inputs::Inputs;
use super::outcome::{Outcome, Record};
use super::plan::{Part, Round, Step, Work};
use crate::base::not_run::NotRun;
use crate::children;

/// How long a process may take to end after the step that started it.
const EXIT_TIME_MAX: Duration = Duration::from_secs(5);

pub struct Run<'a> {
    root: &'a Path,
    /// The steps and parts that the command line names.
    named: &'a [String],
    state: Mutex<State>,
}

struct State {
    /// The latest record of each step and part.
    records: Vec<Record>,
    /// Where outcomes are stored, or why they are not.
    history: anyhow::Result<History>,
    /// Steps whose products are missing, because they failed or needed one that did.
    broken: Vec<&'static str>,
}

impl State {
    fn put(&mut self, record: Record) {
        match self.records.iter_mut().find(|other| other.step == record.step) {
            Some(other) => *other = record,
            None => self.records.push(record),
        }
    }
}

impl<'a> Run<'a> {
    pub fn new(root: &'a Path, named: &'a [String], history: anyhow::Result<History>) -> Self {
        let earlier = history.as_ref().map(History::read).unwrap_or_default();
        let mut state = State {
            records: Vec::new(),
            history,
            broken: Vec::new(),
        };
        earlier.into_iter().for_each(|record| state.put(record));
        let state = Mutex::new(state);
        Self { root, named, state }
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
    }

    pub fn step(&self, step: &Step) {
        let missing = step.needs.iter().find(|needed| self.state().broken.contains(needed));
        let outcome = match (missing, &step.work) {
            (Some(missing), _) => self.attempt(step.name, step.inputs, || {
                Err(NotRun(format!("it needs `{missing}`")).into())
            }),
            (None, Work::Whole(run)) => self.attempt(step.name, step.inputs, || run(self.root)),
            (None, Work::InParts(list)) => {
                let mut parts = Vec::new();
                let outcome = self.attempt(step.name, step.inputs, || {
                    parts = self.enrol(step, list(self.root)?)?;
                    Ok(format!("{} parts to run", parts.len()))
                });
                for part in parts {
                    self.attempt(&part.name, step.inputs, part.run);
                }
                outcome
            }
        };
        if missing.is_some() || outcome == Outcome::Failed {
            self.state().broken.push(step.name);
        }
    }

    /// Gives every part a record, so that the table of an interrupted run lacks none. Returns the parts to run, under
    /// their full names: those that are named, and of a whole step those that have not passed.
    fn enrol(&self, step: &Step, mut parts: Vec<Part>) -> anyhow::Result<Vec<Part>> {
        ensure!(!parts.is_empty(), "it has no parts");
        for part in &mut parts {
            part.name = format!("{}:{}", step.name, part.name);
            if self.record(&part.name).is_none() {
                self.note(step.inputs, Record::not_started(&part.name));
            }
        }
        let names = Vec::from_iter(parts.iter().map(|part| part.name.as_str()));
        for name in self.named.iter().filter(|name| step.part_in(name).is_some()) {
            let is_known = names.contains(&name.as_str());
            ensure!(is_known, "no part `{name}`; the parts are: {}", names.join(", "));
        }
        let has_passed = |name| self.record(name).is_some_and(|record| record.has_passed());
        let is_due = |name| self.named.contains(name) || (self.wants_whole(step) && !has_passed(name.as_str()));
        let due = Vec::from_iter(parts.iter().map(|part| is_due(&part.name)));
        let parts = parts.into_iter().zip(due);
        Ok(parts.filter_map(|(part, is_due)| is_due.then_some(part)).collect())
    }

    /// False if the command line names only some parts of the step.
    fn wants_whole(&self, step: &Step) -> bool {
        let mut names = self.named.iter();
        names.clone().any(|name| name == step.name) || names.all(|name| step.part_in(name).is_none())
    }

    fn attempt(&self, name: &str, inputs: Inputs, work: impl FnOnce() -> anyhow::Result<String>) -> Outcome {
        println!("== {name}");
        let started = Instant::now();
        let result = work();
        let record = Record::new(name, result, started.elapsed().as_secs_f32());
        let outcome = record.outcome;
        let words = record.outcome_in_words();
        let seconds = record.seconds;
        let colon = if record.detail.is_empty() { "" } else { ": " };
        println!("== {name}: {words} in {seconds:.1} s{colon}{}", record.detail);
        self.note(inputs, record);
        outcome
    }

    fn note(&self, inputs: Inputs, record: Record) {
        let mut state = self.state();
        if let Ok(history) = &mut state.history
            && let Err(error) = history.append(inputs, &record)
        {
            println!("== outcomes are no longer remembered: {error:#}");
            state.history = Err(error);
        }
        state.put(record);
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
        for step in steps {
            if let Some(record) = self.record(step.name)
                && record.outcome != Outcome::Failed
            {
                let error = anyhow!("it, or a step beside it, left a process behind: {command}");
                self.note(step.inputs, Record::new(&record.step, Err(error), record.seconds));
            }
        }
    }

    /// The step's rows of the table. One that has listed its parts is shown as those.
    pub fn rows(&self, step: &Step) -> Vec<Record> {
        let own = self.record(step.name).unwrap_or_else(|| Record::not_started(step.name));
        let mut rows = self.state().records.clone();
        let is_wanted = |name: &String| self.wants_whole(step) || self.named.contains(name);
        rows.retain(|row| step.part_in(&row.step).is_some() && is_wanted(&row.step));
        if rows.is_empty() || !own.has_passed() {
            rows.insert(0, own);
        }
        rows
    }

    pub fn has_passed(&self, step: &Step) -> bool {
        self.rows(step).iter().all(Record::has_passed)
    }

    /// Fails unless the outcomes of these steps hold for the present tree, and are stored.
    pub fn ensure_one_tree(&self, steps: &[&Step]) -> anyhow::Result<()> {
        let inputs = Vec::from_iter(steps.iter().map(|step| step.inputs));
        match &mut self.state().history {
            Ok(history) => history.ensure_unchanged(&inputs),
            Err(error) => Err(anyhow!("{error:#}")),
        }
    }

    fn record(&self, name: &str) -> Option<Record> {
        self.state().records.iter().find(|record| record.step == name).cloned()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;
    use crate::ci::inputs::workspace;
    use crate::ci::plan::{product_step, step};
    use crate::ci::tree::repository;

    const PASSES: Step = step("passes", &[], |_| Ok(String::new()));
    const FAILS: Step = step("fails", &[], |_| bail!("why"));
    const NEEDS_IT: Step = step("needs it", &["fails"], |_| panic!("it must not run"));
    const EDITS: Step = step("edits", &[], |root| {
        std::fs::write(root.join("file"), "")?;
        Ok(String::new())
    });
    const TESTS: Step = step("tests", &[], |_| Ok(String::new()));
    const SIMULATES: Step = Step {
        inputs: Inputs::Simulator,
        ..step("simulates", &[], |_| Ok(String::new()))
    };
    /// A part passes if `target` has a file of its name.
    const SEARCH: Step = Step {
        name: "search",
        needs: &[],
        inputs: Inputs::Simulator,
        work: Work::InParts(|root| Ok(vec![part(root, "a"), part(root, "b")])),
    };

    fn part(root: &Path, name: &str) -> Part {
        let file = root.join("target").join(name);
        Part {
            name: name.to_owned(),
            run: Box::new(move || Ok(std::fs::read_to_string(&file)?)),
        }
    }

    fn new_run<'a>(root: &'a Path, named: &'a [String]) -> Run<'a> {
        Run::new(root, named, History::open(root))
    }

    fn table(run: &Run, steps: &[Step]) -> Vec<String> {
        let rows = steps.iter().flat_map(|step| run.rows(step));
        rows.map(|row| format!("{} {}", row.step, row.outcome_in_words()))
            .collect()
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_failed_step_keeps_only_those_from_running_that_need_it() -> anyhow::Result<()> {
        let folder = repository()?;
        let steps = [FAILS, NEEDS_IT, PASSES];
        let run = new_run(folder.path(), &[]);
        steps.iter().for_each(|step| run.step(step));
        assert_eq!(
            table(&run, &steps),
            ["fails FAILED", "needs it NOT RUN", "passes passed"]
        );
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn an_outcome_holds_for_exactly_its_tree_until_it_is_replaced_or_forgotten() -> anyhow::Result<()> {
        let folder = repository()?;
        let root = folder.path();
        let remembered = || table(&new_run(root, &[]), &[PASSES]);
        new_run(root, &[]).step(&PASSES);
        assert_eq!(remembered(), ["passes passed earlier"]);
        std::fs::write(root.join("file"), "")?;
        assert_eq!(remembered(), ["passes NOT RUN"]);
        std::fs::remove_file(root.join("file"))?;
        assert_eq!(remembered(), ["passes passed earlier"]);
        new_run(root, &[]).blame(&[&PASSES], "torc serve");
        assert_eq!(remembered(), ["passes FAILED"]);
        History::open(root)?.forget()?;
        assert_eq!(remembered(), ["passes NOT RUN"]);
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn nothing_is_remembered_once_the_tree_has_changed_even_if_it_changes_back() -> anyhow::Result<()> {
        let folder = repository()?;
        let run = new_run(folder.path(), &[]);
        run.step(&EDITS);
        std::fs::remove_file(folder.path().join("file"))?;
        run.step(&PASSES);
        assert!(run.ensure_one_tree(&[&PASSES]).is_err());
        let next = new_run(folder.path(), &[]);
        assert_eq!(table(&next, &[EDITS, PASSES]), ["edits NOT RUN", "passes NOT RUN"]);
        Ok(())
    }

    /// What a later run remembers of `TESTS` and `SIMULATES`, if they pass and then this file is edited.
    fn remembered_after_an_edit(file: &str) -> anyhow::Result<Vec<String>> {
        let folder = workspace()?;
        let steps = [TESTS, SIMULATES];
        let run = new_run(folder.path(), &[]);
        steps.iter().for_each(|step| run.step(step));
        std::fs::write(folder.path().join(file), "edited")?;
        Ok(table(&new_run(folder.path(), &[]), &steps))
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn an_edit_of_a_doc_or_the_server_forgets_the_tests_and_keeps_a_simulator_step() -> anyhow::Result<()> {
        for file in ["docs/guide.md", "crates/server/main.rs", "crates/core.md"] {
            let remembered = remembered_after_an_edit(file)?;
            assert_eq!(remembered, ["tests NOT RUN", "simulates passed earlier"], "{file}");
        }
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn an_edit_of_what_the_simulator_depends_on_forgets_both() -> anyhow::Result<()> {
        for file in [
            "crates/sim/seeds.txt",
            "crates/core/raft.rs",
            "crates/redis/lib.rs",
            "docs/included.md",
            "Cargo.lock",
        ] {
            let remembered = remembered_after_an_edit(file)?;
            assert_eq!(remembered, ["tests NOT RUN", "simulates NOT RUN"], "{file}");
        }
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn an_edit_during_a_run_concerns_only_the_steps_whose_inputs_it_touches() -> anyhow::Result<()> {
        for (file, is_kept) in [("docs/guide.md", true), ("crates/core/raft.rs", false)] {
            let folder = workspace()?;
            let root = folder.path();
            let run = new_run(root, &[]);
            std::fs::write(root.join(file), "")?;
            run.step(&TESTS);
            std::fs::remove_file(root.join(file))?;
            run.step(&SIMULATES);
            assert!(run.ensure_one_tree(&[&SIMULATES, &TESTS]).is_err());
            assert_eq!(run.ensure_one_tree(&[&SIMULATES]).is_ok(), is_kept);
            assert!(!new_run(root, &[]).has_passed(&TESTS));
            assert_eq!(new_run(root, &[]).has_passed(&SIMULATES), is_kept);
            History::open(root)?.forget()?;
            assert!(!new_run(root, &[]).has_passed(&SIMULATES));
        }
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_product_step_holds_across_an_edit_of_the_simulator_only() -> anyhow::Result<()> {
        const SERVES: Step = product_step("serves", &[], |_| Ok(String::new()));
        for (file, is_kept) in [("crates/sim/world.rs", true), ("crates/core/raft.rs", false)] {
            let folder = workspace()?;
            let root = folder.path();
            new_run(root, &[]).step(&SERVES);
            std::fs::write(root.join(file), "")?;
            assert_eq!(new_run(root, &[]).has_passed(&SERVES), is_kept);
        }
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_simulator_step_depends_on_the_whole_tree_if_its_sources_cannot_be_told() -> anyhow::Result<()> {
        let folder = workspace()?;
        let root = folder.path();
        std::fs::write(root.join("crates/sim/main.rs"), "include_str!(concat!(A, B));")?;
        new_run(root, &[]).step(&SIMULATES);
        assert!(new_run(root, &[]).has_passed(&SIMULATES));
        std::fs::write(root.join("docs/guide.md"), "")?;
        assert!(!new_run(root, &[]).has_passed(&SIMULATES));
        Ok(())
    }

    #[test]
    #[ignore = "needs git: cargo xtask ci tests"]
    fn a_step_in_parts_has_passed_once_each_part_has() -> anyhow::Result<()> {
        let folder = repository()?;
        let root = folder.path();
        let search = |named: &[String]| {
            let run = new_run(root, named);
            run.step(&SEARCH);
            table(&run, &[SEARCH])
        };
        std::fs::create_dir(root.join("target"))?;
        std::fs::write(root.join("target/a"), "")?;
        assert_eq!(search(&["search:c".to_owned()]), ["search FAILED"]);
        assert_eq!(search(&["search:a".to_owned()]), ["search:a passed"]);
        assert!(!new_run(root, &[]).has_passed(&SEARCH));
        assert_eq!(search(&[]), ["search:a passed earlier", "search:b FAILED"]);
        std::fs::write(root.join("target/b"), "")?;
        assert_eq!(search(&[]), ["search:a passed earlier", "search:b passed"]);
        assert!(new_run(root, &[]).has_passed(&SEARCH));
        Ok(())
    }
}
