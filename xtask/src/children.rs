//! Programs that a task runs: each in a process group of its own, with a deadline, and none left behind.
//!
//! A task that calls `adopt_orphans` becomes the parent of whatever its children leave running, so that `survivors` can
//! name, and end, processes that would otherwise outlive the task.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal};

/// The cargo that has started this task, in the project's root.
pub fn cargo(root: &Path) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root);
    // `cargo run` has set these for this program. The build script of `ring` watches them, so each change between a
    // task and a plain cargo command would build it anew, and all that depends on it.
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
        command.env_remove(name);
    }
    command
}

/// Runs a program to its end with our own output; an error names the program and how it ended.
pub fn run(command: &mut Command, time_max: Duration) -> anyhow::Result<()> {
    let name = describe(command);
    let mut child = start(command.stdin(Stdio::null()), &name)?;
    finish(&mut child, &name, time_max)
}

/// Runs a program to its end; what it says goes into a file, and is shown if it fails.
pub fn run_aside(command: &mut Command, output: &Path, time_max: Duration) -> anyhow::Result<()> {
    let name = describe(command);
    let file = File::create(output).with_context(|| output.display().to_string())?;
    let command = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
    let ended = finish(&mut start(command, &name)?, &name, time_max);
    if ended.is_err() {
        let said = std::fs::read(output)?;
        std::io::stdout().write_all(&said)?;
    }
    ended
}

/// Runs a program to its end and gives back what it wrote on stdout, which is shown as it comes.
///
/// The output is given back even if the program failed: the second value says how it ended.
pub fn run_and_read(command: &mut Command, time_max: Duration) -> anyhow::Result<(String, anyhow::Result<()>)> {
    let name = describe(command);
    let mut child = start(command.stdin(Stdio::null()).stdout(Stdio::piped()), &name)?;
    let stdout = child.stdout.take().context("the child has a stdout")?;
    let all = Arc::new(Mutex::new(String::new()));
    let reader = std::thread::spawn({
        let all = Arc::clone(&all);
        move || {
            for line in BufReader::new(stdout).split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line) + "\n";
                let _ = std::io::stdout().write_all(line.as_bytes());
                all.lock().expect("no holder of the lock panics").push_str(&line);
            }
        }
    });
    let ended = finish(&mut child, &name, time_max);
    // A process that left the group may hold the pipe open for ever; what it says is not waited for.
    let group_ended = Instant::now();
    while !reader.is_finished() && group_ended.elapsed() < Duration::from_secs(2) {
        std::thread::sleep(Duration::from_millis(5));
    }
    let output = all.lock().expect("no holder of the lock panics").clone();
    Ok((output, ended))
}

/// Runs a short program quietly; its stdout if it succeeded.
pub fn ask(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Runs a short program quietly, and gives back its stdout; an error has all that it said.
pub fn said(command: &mut Command) -> anyhow::Result<String> {
    let name = describe(command);
    let output = command.output().with_context(|| format!("cannot start `{name}`"))?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(
        output.status.success(),
        "`{name}` failed ({}): {stdout}{stderr}",
        output.status
    );
    Ok(stdout.trim().to_owned())
}

/// Starts a program as the leader of a new process group.
pub fn start(command: &mut Command, name: &str) -> anyhow::Result<Child> {
    command
        .process_group(0)
        .spawn()
        .with_context(|| format!("cannot start `{name}`"))
}

/// A child whose process group ends when this is dropped.
pub struct Running(pub Child);

impl Drop for Running {
    fn drop(&mut self) {
        end_group(&mut self.0);
    }
}

/// Sends a signal to a child, unless it has ended.
pub fn signal(child: &mut Child, signal: Signal) {
    if matches!(child.try_wait(), Ok(None)) {
        let _ = rustix::process::kill_process(Pid::from_child(child), signal);
    }
}

/// Ends a child and its whole process group at once.
pub fn end_group(child: &mut Child) {
    if let Some(group) = Pid::from_raw(child.id().cast_signed()) {
        // The group may be gone already; that is what we want.
        let _ = rustix::process::kill_process_group(group, Signal::KILL);
    }
    let _ = child.wait();
}

/// Waits for the end, but not for ever; what the program leaves in its group is ended either way.
pub fn await_end(child: &mut Child, name: &str, time_max: Duration) -> anyhow::Result<ExitStatus> {
    let started = Instant::now();
    while child.try_wait()?.is_none() && started.elapsed() < time_max {
        std::thread::sleep(Duration::from_millis(20));
    }
    let status = child.try_wait()?;
    end_group(child);
    status.with_context(|| format!("`{name}` took longer than {} s and was ended", time_max.as_secs()))
}

fn finish(child: &mut Child, name: &str, time_max: Duration) -> anyhow::Result<()> {
    let status = await_end(child, name, time_max)?;
    ensure!(status.success(), "`{name}` failed: {status}");
    Ok(())
}

fn describe(command: &Command) -> String {
    let program = Path::new(command.get_program())
        .file_name()
        .unwrap_or(command.get_program());
    let words = std::iter::once(program).chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

/// Makes this process the parent of every descendant whose own parent ends.
pub fn adopt_orphans() -> anyhow::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(rustix::process::getpid())).context("cannot become a subreaper")?;
    Ok(())
}

/// A process that should have ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survivor {
    /// Its process id.
    pub pid: i32,
    /// Its command line, or its name if it has none.
    pub command: String,
}

/// The living descendants of this process, which get `grace` to end by themselves and are then ended.
pub fn survivors(grace: Duration) -> Vec<Survivor> {
    let started = Instant::now();
    let own = rustix::process::getpid().as_raw_nonzero().get();
    let found = loop {
        let found = living_descendants(own);
        if found.is_empty() || started.elapsed() > grace {
            break found;
        }
        std::thread::sleep(Duration::from_millis(50));
    };
    for survivor in &found {
        if let Some(pid) = Pid::from_raw(survivor.pid) {
            let _ = rustix::process::kill_process(pid, Signal::KILL);
        }
    }
    found
}

/// Reads `/proc`; a zombie is not alive. Empty on systems without `/proc`.
fn living_descendants(ancestor: i32) -> Vec<Survivor> {
    let mut processes = Vec::new();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<i32>().ok()) else {
            continue;
        };
        let Ok(stat) = std::fs::read_to_string(entry.path().join("stat")) else {
            continue;
        };
        // `pid (name) state parent …`, and the name may hold anything, brackets too.
        let Some((_, rest)) = stat.rsplit_once(')') else {
            continue;
        };
        let mut fields = rest.split_whitespace();
        let state = fields.next().unwrap_or("Z");
        let parent = fields.next().and_then(|field| field.parse().ok());
        if let (Some(parent), false) = (parent, matches!(state, "Z" | "X")) {
            processes.push((pid, parent));
        }
    }
    let parent_of = |pid: i32| {
        processes
            .iter()
            .find(|(other, _)| *other == pid)
            .map(|(_, parent)| *parent)
    };
    let descends = |pid: i32| std::iter::successors(parent_of(pid), |&up| parent_of(up)).any(|up: i32| up == ancestor);
    let found = processes.iter().filter(|(pid, _)| descends(*pid));
    found
        .map(|&(pid, _)| Survivor {
            pid,
            command: command_of(pid),
        })
        .collect()
}

fn command_of(pid: i32) -> String {
    let read = |file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let line = read("cmdline").replace('\0', " ");
    if line.trim().is_empty() {
        read("comm").trim().to_owned()
    } else {
        line.trim().to_owned()
    }
}

/// A field of a process's status in bytes, such as `VmRSS:`; 0 if the process has ended.
pub fn memory_bytes(pid: u32, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kilobytes = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kilobytes.unwrap_or(0) * 1_024
}

/// The processor time that these processes have used, in microseconds.
pub fn cpu_us(pids: &[u32]) -> anyhow::Result<f64> {
    let seconds: anyhow::Result<f64> = pids.iter().map(|pid| cpu_seconds(*pid, 2)).sum();
    Ok(seconds? * 1e6)
}

/// The processor time of a process and of the children that it has waited for. Zero on systems without `/proc`.
pub fn cpu_time_with_children(pid: u32) -> Duration {
    Duration::from_secs_f64(cpu_seconds(pid, 4).unwrap_or(0.0))
}

/// The sum of the first `count` times in `/proc/PID/stat`: user and system time, of the process and then its children.
fn cpu_seconds(pid: u32, count: usize) -> anyhow::Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) = stat.rsplit_once(')').context("a process has a name")?;
    let times = fields.split_whitespace().skip(11).take(count);
    let ticks: f64 = times.map(str::parse::<f64>).sum::<Result<_, _>>()?;
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT_TIME_MAX: Duration = Duration::from_secs(30);

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn a_program_that_hangs_is_ended_with_its_group() {
        let started = Instant::now();
        let mut shell = Command::new("sh");
        shell.args(["-c", "sleep 1234.5 & wait"]);
        let error = run(&mut shell, Duration::from_millis(200)).expect_err("it hangs");
        assert!(error.to_string().contains("took longer"), "{error}");
        assert!(started.elapsed() < WAIT_TIME_MAX);
        let own = rustix::process::getpid().as_raw_nonzero().get();
        let lives = || {
            let survivors = living_descendants(own);
            survivors.iter().any(|survivor| survivor.command.contains("1234.5"))
        };
        // A signal takes its time.
        while lives() && started.elapsed() < WAIT_TIME_MAX {
            std::thread::sleep(Duration::from_millis(10));
        }
        assert!(!lives());
    }

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn the_output_of_a_failed_program_is_still_given_back() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo said; exit 3"]);
        let (output, ended) = run_and_read(&mut shell, Duration::from_secs(10)).expect("it starts");
        assert_eq!(output, "said\n");
        assert!(ended.expect_err("it failed").to_string().contains("exit status: 3"));
    }

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn a_process_that_keeps_the_pipe_open_does_not_hang_the_task() {
        let mut shell = Command::new("sh");
        // The shell ends when the process has left the group and told its id.
        let line = "exec 3>&1; echo $(setsid sh -c 'echo $$; exec sleep 60 >&3' &)";
        shell.args(["-c", line]);
        let started = Instant::now();
        let (output, ended) = run_and_read(&mut shell, Duration::from_secs(20)).expect("it starts");
        assert!(started.elapsed() < WAIT_TIME_MAX);
        let pid = Pid::from_raw(output.trim().parse().expect("what was said")).expect("a pid");
        rustix::process::kill_process(pid, Signal::KILL).expect("it is still there");
        ended.expect("the shell itself ends well");
    }

    #[test]
    #[ignore = "needs Linux: cargo xtask ci tests"]
    fn a_process_that_leaves_its_group_and_loses_its_parent_is_still_found() {
        adopt_orphans().expect("Linux can");
        let mut shell = Command::new("sh");
        // The shell ends when the process has left the group and closed its output.
        shell.args(["-c", ": $(setsid sh -c 'exec sleep 4321.5 >/dev/null' &)"]);
        run(&mut shell, Duration::from_secs(10)).expect("the shell itself ends");
        let own = rustix::process::getpid().as_raw_nonzero().get();
        let find = || {
            let mut survivors = living_descendants(own).into_iter();
            survivors.find(|survivor| survivor.command == "sleep 4321.5")
        };
        // A program that is just starting has no command line.
        let started = Instant::now();
        while find().is_none() && started.elapsed() < WAIT_TIME_MAX {
            std::thread::sleep(Duration::from_millis(10));
        }
        let survivor = find().expect("the orphan is a child of this process now");
        let _ = rustix::process::kill_process(Pid::from_raw(survivor.pid).expect("a pid"), Signal::KILL);
    }
}
