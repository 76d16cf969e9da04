//! Runs test programs, and notes beside each one that it has passed.
//!
//! The note holds until cargo makes the program anew, or the binary of its package, which it may start. Tests take
//! other files of the tree with `include_str!`, so cargo knows of them. Only the tests of `xtask` read the tree; they
//! get no note.

use std::path::PathBuf;

use anyhow::{Context, ensure};

use super::programs::{Kind, Program};
use super::steps::STEP_TIME_MAX;
use super::test_count::TestCount;
use crate::children;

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

/// What the tests of one program said, if all passed.
fn run_one(program: &Program, all: &[Program]) -> anyhow::Result<String> {
    let mut command = program.command();
    if program.kind == Kind::ProcessTests {
        command.args(LARGE_COMMANDS.iter().flat_map(|name| ["--skip", name]));
    } else {
        // More threads than processors would only starve the nodes of the process tests.
        command.env_remove("RUST_TEST_THREADS");
    }
    let version = version(program, all)?;
    std::fs::write(note(program), "")?;
    let (output, ended) = children::run_and_read(&mut command, STEP_TIME_MAX)?;
    ended.with_context(|| format!("tests failed in {}:\n{}", program.package.display(), panics(&output)))?;
    if !program.package.ends_with("xtask") {
        std::fs::write(note(program), version)?;
    }
    Ok(output)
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
    matches!((std::fs::read_to_string(note(program)), version(program, all)), (Ok(then), Ok(now)) if then == now)
}

fn note(program: &Program) -> PathBuf {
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
        std::fs::write(note(&all[1]), version(&all[1], &all)?)?;
        let passed = || [0, 1].map(|at| has_passed(&all[at], &all));
        assert_eq!(passed(), [false, true]);
        assert!(run(&all, |program| program.kind != Kind::Server).is_err());
        assert_eq!(passed(), [true, false]);
        binary.set_modified(SystemTime::UNIX_EPOCH)?;
        assert_eq!(passed(), [false, false]);
        Ok(())
    }
}
