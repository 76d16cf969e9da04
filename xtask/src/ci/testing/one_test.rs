//! Runs one test in a process of its own, and judges how it ended.

use std::io::{Read, Seek};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, WaitId, WaitIdOptions};

use super::Test;
use crate::children::{self, Running};
use crate::ci::test_count::TestCount;

/// How a test that lacks root or a tool begins its line. The test runner counts such a test as passed.
const NOT_RUN: &str = "not run: ";

#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    NotRun(String),
    Failed(String),
}

pub struct Ending {
    pub verdict: Verdict,
    pub time: Duration,
    /// The processor time of the test and of the processes that it has waited for, such as its nodes.
    pub cpu_time: Duration,
}

/// Runs a test, and ends it with its process group after `time_max`. Its output is shown only if it fails.
pub fn run(test: &Test, time_max: Duration) -> Ending {
    let started = Instant::now();
    let (verdict, cpu_time) =
        attempt(test, time_max).unwrap_or_else(|error| (Verdict::Failed(format!("{error:#}")), Duration::ZERO));
    let time = started.elapsed();
    let word = match verdict {
        Verdict::Passed => "ok",
        Verdict::NotRun(_) => "NOT RUN",
        Verdict::Failed(_) => "FAILED",
    };
    println!("test {} ... {word} in {:.1} s", test.name, time.as_secs_f32());
    Ending {
        verdict,
        time,
        cpu_time,
    }
}

fn attempt(test: &Test, time_max: Duration) -> anyhow::Result<(Verdict, Duration)> {
    let mut file = tempfile::tempfile()?;
    let mut command = test.program.command_within(time_max);
    // With one thread, the test runner would put the test's name in front of its first line.
    command.args(["--test-threads=2", "--nocapture", "--include-ignored", "--exact"]);
    command.arg(&test.name).stdin(Stdio::null());
    command.stdout(file.try_clone()?).stderr(file.try_clone()?);
    let started = Instant::now();
    let mut process = Running(children::start(&mut command, &test.name)?);
    // The process is not reaped yet, so that its processor time can still be read.
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    rustix::io::retry_on_intr(|| rustix::process::waitid(WaitId::Pid(Pid::from_child(&process.0)), options))?;
    let is_late = started.elapsed() >= time_max;
    let cpu_time = children::cpu_time_with_children(process.0.id());
    children::end_group(&mut process.0);
    let status = process.0.wait()?;

    let mut output = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut output)?;
    let output = String::from_utf8_lossy(&output);
    let verdict = if is_late {
        Verdict::Failed(format!("it took longer than {} s and was ended", time_max.as_secs()))
    } else if !status.success() {
        Verdict::Failed(first_panic(&output).unwrap_or_else(|| status.to_string()))
    } else if TestCount::read(&output).passed == 0 {
        Verdict::Failed("its program ended without a result".to_owned())
    } else if let Some(why) = output.lines().find_map(|line| line.strip_prefix(NOT_RUN)) {
        Verdict::NotRun(why.to_owned())
    } else {
        Verdict::Passed
    };
    if matches!(verdict, Verdict::Failed(_)) {
        println!("---- output of {}\n{output}", test.name);
    }
    Ok((verdict, cpu_time))
}

/// Where and why a test failed, without the logs of its nodes.
fn first_panic(output: &str) -> Option<String> {
    let from_panic = output.lines().skip_while(|line| !line.contains(" panicked at "));
    let lines = Vec::from_iter(from_panic.take(4).take_while(|line| !line.starts_with("---")));
    (!lines.is_empty()).then(|| lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ci::testing::fake_program;

    fn verdict_on(name: &str, time_max: Duration) -> anyhow::Result<Verdict> {
        let folder = tempfile::tempdir()?;
        let test = Test {
            program: &fake_program(folder.path())?,
            name: name.to_owned(),
            why_ignored: None,
        };
        Ok(run(&test, time_max).verdict)
    }

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn a_test_that_hangs_is_ended_and_fails() -> anyhow::Result<()> {
        let why = "it took longer than 1 s and was ended".to_owned();
        assert_eq!(verdict_on("hangs", Duration::from_secs(1))?, Verdict::Failed(why));
        Ok(())
    }

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn a_name_that_chooses_no_test_does_not_pass() -> anyhow::Result<()> {
        let why = "its program ended without a result".to_owned();
        assert_eq!(verdict_on("renamed", Duration::from_secs(60))?, Verdict::Failed(why));
        Ok(())
    }
}
