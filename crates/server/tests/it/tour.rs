//! Runs the commands of `docs/tour.md`, and of the README, in one shell against `torc dev`, and compares their output
//! with the page. Only ports and values that vary from run to run may differ.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::harness::{Dev, PortBlock, TORC, eventually, usual_disk};

const PAGE: &str = include_str!("../../../../docs/tour.md");
const README: &str = include_str!("../../../../README.md");
const START: &str = "cargo run -- dev --dir ";
const TOUR_TIME_MAX: Duration = Duration::from_secs(120);

/// A command of the page and its expected output.
struct Step {
    command: String,
    shown: Vec<String>,
}

/// Parses the page's `console` blocks, and shifts their ports from base 7000 to `base_port`.
fn steps(page: &str, base_port: u16) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```console\n").skip(1) {
        for line in block.split("```").next().unwrap_or_default().lines() {
            let line = with_ports(line, base_port);
            match (line.strip_prefix("$ "), steps.last_mut()) {
                (Some(command), _) => steps.push(Step {
                    command: command.to_owned(),
                    shown: Vec::new(),
                }),
                (None, Some(step)) => step.shown.push(line),
                (None, None) => panic!("output before a command: {line}"),
            }
        }
    }
    steps
}

fn with_ports(line: &str, base_port: u16) -> String {
    let mut line = line.to_owned();
    for port in 7_010..7_050 {
        line = line.replace(&port.to_string(), &(base_port + port - 7_000).to_string());
    }
    line
}

/// Splits a line of output into words, with placeholders for those that vary from run to run.
fn words(line: &str) -> Vec<&str> {
    // Only on a terminal does redis-cli name the type.
    let line = line.trim_start_matches("(integer) ");
    let is_rate = line.ends_with("a second");
    let all: Vec<&str> = line.split_whitespace().collect();
    let kind = |(at, word): (usize, _)| {
        let word: &str = str::trim_matches(word, '"');
        let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
        let is_hex = word.len() == 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_dot = word.starts_with('n') && word.contains('-') && word.contains(':');
        match word {
            _ if all.get(at + 1) == Some(&"MiB") => "(id or size)",
            _ if at > 0 && all[at - 1] == "epoch" => "(epoch)",
            _ if at == 1 && is_number && line.starts_with(" n") => "(pid)",
            "leader" => "voter",
            _ if line.starts_with("Bucket ") && word.starts_with('n') => "(node)",
            _ if is_hex => "(id or size)",
            _ if is_number && (is_rate || word.len() > 5) => "(id or size)",
            _ if is_dot => "(dot)",
            _ if word.len() == 24 && word.ends_with('Z') => "(time)",
            _ if word.starts_with('/') => "(path)",
            _ => word,
        }
    };
    line.split_whitespace().enumerate().map(kind).collect()
}

#[track_caller]
fn assert_same(command: &str, shown: &[String], printed: &str) {
    let shown: Vec<_> = shown.iter().map(|line| words(line)).collect();
    // On a slow machine `torc cluster wait` also says for whom it waits.
    let lines = printed.lines().filter(|line| !line.starts_with("waiting: "));
    let found: Vec<_> = lines.map(words).filter(|words| !words.is_empty()).collect();
    assert_eq!(
        found, shown,
        "the page shows something else below `{command}`; it printed:\n{printed}"
    );
}

/// Kills the shell and its children when the test ends, even by a panic.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        let group = Pid::from_raw(self.0.id() as i32).expect("a pid");
        let _ = kill_process_group(group, Signal::KILL);
        let _ = self.0.wait();
    }
}

/// Starts the cluster of the first step, and runs the others against it. `export` has set up the user's second
/// terminal. Returns the running cluster and its directory.
fn follow(steps: &[Step], export: &str, dir: &Path, base_port: u16) -> (Dev, PathBuf) {
    let (first, rest) = steps.split_first().expect("a step");
    let arguments = first.command.strip_prefix(START).expect("it begins with a cluster");
    let arguments = Vec::from_iter(arguments.split(' '));
    let data = dir.join(arguments[0]);
    let cluster = Dev::start(&data, base_port, &arguments[1..]);
    // `torc dev` mentions `TORC_ADDR` only because the test does not use the default ports.
    let table = cluster.lines.iter().filter(|line| !line.contains("TORC_ADDR"));
    // The page shows the banner of a development build.
    let is_printed = |line: &&String| cfg!(debug_assertions) || !line.contains("no measure of speed");
    assert_eq!(
        table.map(|line| words(line)).collect::<Vec<_>>(),
        first
            .shown
            .iter()
            .filter(is_printed)
            .map(|line| words(line))
            .collect::<Vec<_>>()
    );
    run(rest, export, dir);
    (cluster, data)
}

/// Runs the steps in one shell, after the line `export`, and checks their output.
fn run(steps: &[Step], export: &str, dir: &Path) {
    // A busy machine needs a moment to close the connections of a killed process. A person types slowly enough.
    let pause = |command: &str| if command.starts_with("kill") { "sleep 1\n" } else { "" };
    let script: String = steps
        .iter()
        .enumerate()
        .map(|(at, step)| format!("exec >{at}.out 2>&1\n{}\n{}", step.command, pause(&step.command)))
        .collect();
    fs::write(dir.join("tour.sh"), format!("{export}\n{script}")).expect("a file");
    // On a terminal curl shows no progress either.
    fs::write(dir.join(".curlrc"), "silent\nshow-error\n").expect("a file");
    let mut bash = Command::new("bash");
    bash.arg("tour.sh").env("CURL_HOME", dir).current_dir(dir);
    let mut shell = Shell(bash.stdin(Stdio::null()).process_group(0).spawn().expect("it starts"));
    eventually("the tour is over", TOUR_TIME_MAX, || {
        shell.0.try_wait().expect("a child of ours").is_some()
    });
    for (at, step) in steps.iter().enumerate() {
        let printed = fs::read_to_string(dir.join(format!("{at}.out"))).expect("every command was run");
        assert_same(&step.command, &step.shown, &printed);
    }
}

/// A directory that has the program where a clone has it.
fn clone_with_program() -> tempfile::TempDir {
    let clone = tempfile::Builder::new().prefix("tour-").tempdir_in(usual_disk());
    let clone = clone.expect("a directory");
    fs::create_dir_all(clone.path().join("target/debug")).expect("a directory");
    std::os::unix::fs::symlink(TORC, clone.path().join("target/debug/torc")).expect("a link");
    clone
}

#[test]
#[ignore = "needs curl and redis-cli: cargo xtask ci tests"]
fn the_readme_works_without_a_flag() {
    assert!(README.contains("\ncargo run -- dev   #"));
    let port_block = PortBlock::take();
    let clone = clone_with_program();
    let cluster = Dev::start(&clone.path().join("demo"), port_block.base_port(), &[]);
    let export = format!("export TORC_ADDR={}", cluster.text(0, "http"));
    run(&steps(README, port_block.base_port()), &export, clone.path());
}

#[test]
#[ignore = "needs curl and redis-cli: cargo xtask ci tests"]
fn the_tour_works_as_documented() {
    let port_block = PortBlock::take();
    let base_port = port_block.base_port();
    let clone = clone_with_program();
    let dir = clone.path();

    let steps = steps(PAGE, base_port);
    let starts_again = steps.iter().rposition(|step| step.command.starts_with(START));
    let (in_one, in_two) = steps.split_at(starts_again.expect("a cluster"));
    let (cluster, data) = follow(in_one, "", dir, base_port);
    // The node that the tour started by hand must stop with the others, and not block the next start.
    assert_eq!(cluster.end(Signal::INT), Some(0));
    let second = format!("127.0.0.1:{}", base_port + 22);
    assert!(
        std::net::TcpStream::connect(&second).is_err(),
        "a node outlived the cluster"
    );
    assert_eq!(Dev::start(&data, base_port, &[]).end(Signal::INT), Some(0));

    let export = in_one.iter().find(|step| step.command.starts_with("export "));
    let (cluster, _) = follow(in_two, &export.expect("a PATH").command, dir, base_port);
    assert_eq!(cluster.end(Signal::INT), Some(0));
}
