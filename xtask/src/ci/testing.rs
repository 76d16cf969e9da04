//! Runs test programs, and leaves a stamp beside each one that has passed.
//!
//! The stamp holds until cargo makes the program anew, or the binary of its package, which it may start. Tests take
//! other files of the tree with `include_str!`, so cargo knows of them. Only the tests of `xtask` read the tree; they
//! get no stamp.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, bail, ensure};

use super::aside::STEP_TIME_MAX;
use super::programs::{Kind, Program};
use super::test_count::TestCount;
use super::test_notes::{self, TestNotes};
use crate::children;

/// How often a program is started again after a test has hung. Each hang costs minutes, and many have one cause.
const RESTARTS_MAX: usize = 3;

/// Process tests whose commands take a second or two of CPU time, and must end within four. They run alone.
pub const LARGE_COMMANDS: [&str; 2] = [
    "redis_sizes::a_transaction_takes_32_mib_of_commands_and_gives_64_mib_of_replies",
    "redis_databases::a_cluster_that_is_founded_for_redis_has_sixteen_separate_consistent_databases",
];

/// Runs the chosen programs, but for `LARGE_COMMANDS`. Process tests mostly wait, so the others run beside them.
pub fn run(all: &[Program], is_chosen: impl Fn(&Program) -> bool) -> anyhow::Result<TestCount> {
    let chosen = all.iter().filter(|program| is_chosen(program));
    let (waiting, computing) = chosen.partition(|program| program.kind == Kind::ProcessTests);
    let run_all =
        |programs: Vec<&Program>| -> Vec<_> { programs.iter().map(|program| run_one(program, all)).collect() };
    let endings = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| run_all(waiting));
        [run_all(computing), waiting.join().expect("it returns its errors")]
    });
    let (mut output, mut errors) = (String::new(), Vec::new());
    for ending in endings.into_iter().flatten() {
        match ending {
            Ok(said) => output += &said,
            Err(error) => errors.push(format!("{error:#}")),
        }
    }
    ensure!(errors.is_empty(), "{}", errors.join("; "));
    Ok(TestCount::read(&output))
}

/// The tests of the chosen programs that could not run when these were last started, each with its reason.
pub fn not_run(all: &[Program], is_chosen: impl Fn(&Program) -> bool) -> Vec<String> {
    let chosen = all.iter().filter(|program| is_chosen(program));
    chosen
        .flat_map(|program| TestNotes::read(&notes_file(program)).not_run)
        .collect()
}

/// What the tests of one program said, if all passed.
fn run_one(program: &Program, all: &[Program]) -> anyhow::Result<String> {
    let version = version(program, all)?;
    std::fs::write(stamp(program), "")?;
    std::fs::write(notes_file(program), "")?;
    let (output, ended) = children::run_and_read(&mut command(program, &[]), STEP_TIME_MAX)?;
    let hung = TestNotes::read(&notes_file(program)).hung;
    if !hung.is_empty() {
        bail!(run_the_rest(program, output, hung)?);
    }
    ended.with_context(|| format!("tests failed in {}:\n{}", program.package.display(), panics(&output)))?;
    if !program.package.ends_with("xtask") {
        std::fs::write(stamp(program), version)?;
    }
    Ok(output)
}

/// A thread can't be killed, so a test that hangs ends its whole program. This starts the program again without the
/// tests that passed or hung, and describes all failures. A failed test runs again, since its message was lost.
fn run_the_rest(program: &Program, mut output: String, mut hung: Vec<String>) -> anyhow::Result<String> {
    let mut rest = "the remaining tests did not run";
    for _ in 0..RESTARTS_MAX {
        let mut done = tests_that_ended(&output, "ok");
        done.extend(hung.iter().map(String::as_str));
        output += &children::run_and_read(&mut command(program, &done), STEP_TIME_MAX)?.0;
        let hung_before = hung.len();
        hung = TestNotes::read(&notes_file(program)).hung;
        if hung.len() == hung_before {
            rest = "the others were run again";
            break;
        }
    }
    let passed = tests_that_ended(&output, "ok").len();
    let failed = Vec::from_iter(BTreeSet::from_iter(tests_that_ended(&output, "FAILED")));
    let (hung, panics) = (hung.join(", "), panics(&output));
    Ok(format!(
        "hung: {hung}; {rest}; {passed} passed; failed: {failed:?}\n{panics}"
    ))
}

/// The names in the lines `test NAME ... HOW`.
fn tests_that_ended<'a>(output: &'a str, how: &str) -> Vec<&'a str> {
    let results = output
        .lines()
        .filter_map(|line| line.strip_prefix("test ")?.split_once(" ... "));
    let names = results.filter(|(_, result)| *result == how).map(|(name, _)| name);
    names.map(|name| name.trim_end_matches(" - should panic")).collect()
}

/// Runs the program's tests, except those of exactly these names.
fn command(program: &Program, skipped: &[&str]) -> Command {
    let mut command = program.command();
    command.env(test_notes::VARIABLE, notes_file(program)).arg("--exact");
    command.args(skipped.iter().flat_map(|name| ["--skip", name]));
    if program.kind == Kind::ProcessTests {
        command.args(LARGE_COMMANDS.iter().flat_map(|name| ["--skip", name]));
    } else {
        // More threads than processors would only starve the nodes of the process tests.
        command.env_remove("RUST_TEST_THREADS");
    }
    command
}

fn notes_file(program: &Program) -> PathBuf {
    program.path.with_extension("notes")
}

/// Where and why tests failed, without the logs of their nodes.
fn panics(output: &str) -> String {
    let lines = Vec::from_iter(output.lines());
    let starts = (0..lines.len()).filter(|at| lines[*at].contains(" panicked at "));
    let told = starts.flat_map(|at| lines[at..].iter().take(4).take_while(|line| !line.starts_with("---")));
    told.flat_map(|line| [line, "\n"]).collect()
}

/// True if its last run passed, and it is unchanged since.
pub fn has_passed(program: &Program, all: &[Program]) -> bool {
    matches!((std::fs::read_to_string(stamp(program)), version(program, all)), (Ok(then), Ok(now)) if then == now)
}

fn stamp(program: &Program) -> PathBuf {
    program.path.with_extension("passed")
}

/// When the program and the binary of its package were made.
fn version(program: &Program, all: &[Program]) -> std::io::Result<String> {
    let binaries = all
        .iter()
        .filter(|other| matches!(other.kind, Kind::Server | Kind::Simulator));
    let inputs = binaries
        .filter(|binary| binary.package == program.package)
        .chain([program]);
    inputs
        .map(|input| Ok(format!("{:?}\n", input.path.metadata()?.modified()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::symlink;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_failure_is_told_without_the_logs_around_it() {
        let panic = "thread 'a' panicked at a.rs:1:1:\nno answer\n";
        assert_eq!(panics(&format!("test b ... ok\n{panic}--- log of n1\nready\n")), panic);
    }

    #[test]
    fn after_a_hung_test_the_others_still_run_and_one_that_could_not_is_named() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let script = r#"#!/bin/sh
            if [ "$*" = "--exact --skip a --skip b" ]; then
                printf 'not run\td\tit needs root\n' >> "$XTASK_TEST_NOTES"
                echo 'test d ... ok'
            else
                echo 'test a ... ok'
                printf 'hung\tb\ttoo long\n' >> "$XTASK_TEST_NOTES"
            fi
            exit 1"#;
        // A child writes it. A file that this process has open for writing can't be run while another test forks.
        let mut write = Command::new("sh");
        write.args(["-c", r#"printf %s "$0" > tests && chmod +x tests"#, script]);
        children::said(write.current_dir(folder.path()))?;
        let all = [Program {
            kind: Kind::QuickTests,
            path: folder.path().join("tests"),
            package: folder.path().into(),
        }];
        let error = run(&all, |_| true).expect_err("a test hung").to_string();
        assert_eq!(error, "hung: b; the others were run again; 2 passed; failed: []\n");
        assert_eq!(tests_that_ended("test a ... ok\ntest c ... FAILED\n", "FAILED"), ["c"]);
        assert_eq!(not_run(&all, |_| true), ["d: it needs root"]);
        Ok(())
    }

    #[test]
    fn a_program_counts_as_passed_until_it_fails_or_its_binary_changes() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let all = [
            (Kind::ProcessTests, "true"),
            (Kind::QuickTests, "false"),
            (Kind::Server, "torc"),
        ]
        .map(|(kind, name)| Program {
            kind,
            path: folder.path().join(name),
            package: folder.path().into(),
        });
        symlink("/usr/bin/true", &all[0].path)?;
        symlink("/usr/bin/false", &all[1].path)?;
        let binary = File::create(&all[2].path)?;
        std::fs::write(stamp(&all[1]), version(&all[1], &all)?)?;
        let passed = || [0, 1].map(|at| has_passed(&all[at], &all));
        assert_eq!(passed(), [false, true]);
        assert!(run(&all, |program| program.kind != Kind::Server).is_err());
        assert_eq!(passed(), [true, false]);
        binary.set_modified(SystemTime::UNIX_EPOCH)?;
        assert_eq!(passed(), [false, false]);
        Ok(())
    }
}
