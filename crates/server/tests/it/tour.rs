//! The tour of README.md, run as it stands there: its commands in one shell against `torc dev`, and what they print beside
//! what the page shows. Only ports, and what differs from run to run, may be others.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::harness::{Dev, TORC, Turn, eventually};

const README: &str = include_str!("../../../../README.md");
const START: &str = "cargo run -- dev --dir ";
const TOUR_TIME_MAX: Duration = Duration::from_secs(120);

/// A command of the page and what it shows below it.
struct Step {
    command: String,
    shown: Vec<String>,
}

/// What the `console` blocks of a section say, with the ports of 7000 moved to another base.
fn steps(page: &str, section: &str, base_port: u16) -> Vec<Step> {
    let from = page.find(section).expect("the section is there") + section.len();
    let section = page[from..].split("\n## ").next().unwrap_or_default();
    let mut steps: Vec<Step> = Vec::new();
    for block in section.split("```console\n").skip(1) {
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

/// The words of an output; in place of one that differs from run to run, what it is.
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
        "README.md shows something else below `{command}`; it printed:\n{printed}"
    );
}

/// A shell that ends with the test, however it ends, and whatever it has started with it.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        let group = Pid::from_raw(self.0.id() as i32).expect("a pid");
        let _ = kill_process_group(group, Signal::KILL);
        let _ = self.0.wait();
    }
}

#[test]
fn the_tour_of_the_readme_works_as_it_stands_there() {
    let turn = Turn::take();
    let base_port = turn.base_port();
    let parent = tempfile::Builder::new()
        .prefix("tour-")
        .tempdir_in(env!("CARGO_TARGET_TMPDIR"))
        .expect("a directory");
    let dir = parent.path();
    fs::create_dir_all(dir.join("target/debug")).expect("a directory");
    std::os::unix::fs::symlink(TORC, dir.join("target/debug/torc")).expect("a link");

    let steps = steps(README, "\n## Try it\n", base_port);
    let (first, rest) = steps.split_first().expect("a tour");
    let name = first.command.strip_prefix(START);
    let data = dir.join(name.expect("the tour begins with a cluster"));
    let cluster = Dev::start(&data, base_port, &[]);
    // The last thing but one is said because the ports are others than those of the page.
    let table = cluster.lines.iter().filter(|line| !line.contains("TORC_ADDR"));
    assert_eq!(
        table.map(|line| words(line)).collect::<Vec<_>>(),
        first.shown.iter().map(|line| words(line)).collect::<Vec<_>>()
    );

    // Nobody types so fast that a busy machine has not yet ended the connections of the process that was killed.
    let pause = |command: &str| if command.starts_with("kill") { "sleep 1\n" } else { "" };
    let script: String = rest
        .iter()
        .enumerate()
        .map(|(at, step)| format!("exec >{at}.out 2>&1\n{}\n{}", step.command, pause(&step.command)))
        .collect();
    fs::write(dir.join("tour.sh"), script).expect("a file");
    // On a terminal curl shows no progress either.
    fs::write(dir.join(".curlrc"), "silent\nshow-error\n").expect("a file");
    let mut bash = Command::new("bash");
    bash.arg("tour.sh").env("CURL_HOME", dir).current_dir(dir);
    let mut shell = Shell(bash.stdin(Stdio::null()).process_group(0).spawn().expect("it starts"));
    eventually("the tour is over", TOUR_TIME_MAX, || {
        shell.0.try_wait().expect("a child of ours").is_some()
    });
    for (at, step) in rest.iter().enumerate() {
        let printed = fs::read_to_string(dir.join(format!("{at}.out"))).expect("every command was run");
        assert_same(&step.command, &step.shown, &printed);
    }

    // The node that the tour started by hand ends with the others, and is in nobody's way.
    assert_eq!(cluster.end(Signal::INT), Some(0));
    let second = format!("127.0.0.1:{}", base_port + 22);
    assert!(
        std::net::TcpStream::connect(&second).is_err(),
        "a node outlived the cluster"
    );
    assert_eq!(Dev::start(&data, base_port, &[]).end(Signal::INT), Some(0));
}
