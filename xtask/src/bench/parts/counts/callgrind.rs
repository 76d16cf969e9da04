//! One server's process under callgrind, which takes its orders through `vgdb`.
//!
//! The kernel kills the process when the thread that started it ends. Nothing else would end one that is stopped when
//! this task is interrupted.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use torc_testkit::process::Process;

use super::clock::Clock;
use super::profile::Profile;
use crate::children;

/// The longest wait for a server. A flush under callgrind is slow, and more so on a busy machine.
pub const WAIT_TIME_MAX: Duration = Duration::from_secs(300);
const POLL_EVERY: Duration = Duration::from_millis(3);

/// Beginnings of the names of threads that work in rare, large pieces. A short run has either none or too much of that.
const UNCOUNTED_THREADS: [&str; 6] = [
    "torc-flusher",
    "torc-merger",
    "torc-background",
    "torc-scrubber",
    "torc-watch",
    "torc-prober",
];

const FLAGS: &[&str] = &[
    "--tool=callgrind",
    "--callgrind-out-file=profile",
    "--separate-threads=yes",
    "--compress-strings=no",
    "--dump-line=no",
    // Until it is instrumented, a server runs several times faster.
    "--instr-atstart=no",
    // An idle server runs few blocks of code, and has to notice an order within those.
    "--vgdb-poll=100",
    "--cache-sim=yes",
    "--I1=32768,8,64",
    "--D1=32768,8,64",
    "--LL=1048576,16,64",
];
/// Keeps glibc from copying with `rep movsb` and `rep stosb`, for which valgrind counts an instruction a byte.
const TUNABLES: &str = "glibc.cpu.x86_rep_movsb_threshold=1073741824:glibc.cpu.x86_rep_stosb_threshold=1073741824";

pub struct Callgrind {
    process: Process,
    /// Its working directory.
    pub folder: PathBuf,
}

/// What a counted thread has done.
pub struct Dump {
    /// Its name and its number, as in `torc-writer.14`.
    pub thread: String,
    pub file: PathBuf,
    pub profile: Profile,
}

impl Callgrind {
    /// Callgrind with `program`, to which the caller adds arguments. `folder` is an absolute subfolder of the clock's.
    pub fn command(folder: &Path, program: &Path) -> Command {
        let mut command = valgrind_tool("valgrind", folder);
        command.args(FLAGS).env("GLIBC_TUNABLES", TUNABLES);
        Clock::preload(command.arg(program));
        command
    }

    /// Starts what [`Self::command`] has begun.
    pub fn start(command: &mut Command, folder: PathBuf) -> anyhow::Result<Self> {
        let process = Process::start(command).context("cannot start valgrind")?;
        Ok(Self { process, folder })
    }

    pub fn has_ended(&mut self) -> bool {
        self.process.status().is_some()
    }

    /// Returns once all threads have stopped.
    pub fn stop(&self) -> anyhow::Result<()> {
        self.process.signal(Signal::STOP)?;
        self.await_states(|state| state == 'T')
    }

    pub fn resume(&self) -> anyhow::Result<()> {
        Ok(self.process.signal(Signal::CONT)?)
    }

    /// Waits until no thread runs or waits for the disk. Unlike CPU time, that also holds on a busy machine.
    pub fn await_rest(&self) -> anyhow::Result<()> {
        // One look may miss a thread that is woken by another.
        for _ in 0..2 {
            std::thread::sleep(POLL_EVERY);
            self.await_states(|state| !matches!(state, 'R' | 'D'))?;
        }
        Ok(())
    }

    fn await_states(&self, is_wanted: fn(char) -> bool) -> anyhow::Result<()> {
        let started = Instant::now();
        let mut pause = POLL_EVERY / 8;
        while !self.states()?.into_iter().all(is_wanted) {
            ensure!(started.elapsed() < WAIT_TIME_MAX, "the server stays busy");
            std::thread::sleep(pause);
            pause = (pause * 2).min(POLL_EVERY * 8);
        }
        Ok(())
    }

    /// The letter that `/proc` has for each thread.
    fn states(&self) -> anyhow::Result<Vec<char>> {
        let mut states = Vec::new();
        for task in std::fs::read_dir(format!("/proc/{}/task", self.process.pid()))? {
            // A thread may end while it is looked at.
            let stat = std::fs::read_to_string(task?.path().join("stat")).unwrap_or_default();
            states.extend(stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next()));
        }
        // The first thread is listed first, and stays as a zombie.
        ensure!(states.first() != Some(&'Z'), "the server has ended");
        Ok(states)
    }

    /// Sends one of callgrind's monitor commands, and gives its answer.
    pub fn order(&self, words: &str) -> anyhow::Result<String> {
        let mut vgdb = valgrind_tool("vgdb", &self.folder);
        // Otherwise it would wake an idle server with `ptrace`, which many containers forbid.
        vgdb.arg("--max-invoke-ms=0");
        vgdb.arg(format!("--pid={}", self.process.pid())).args(words.split(' '));
        let answer = self.folder.join("vgdb.txt");
        children::run_aside(&mut vgdb, &answer, WAIT_TIME_MAX)?;
        Ok(std::fs::read_to_string(answer)?)
    }

    /// Writes what each thread has done since the order `zero`. The files stay until the next dump.
    pub fn dump(&self) -> anyhow::Result<Vec<Dump>> {
        for (file, _) in self.profiles()? {
            std::fs::remove_file(file)?;
        }
        self.order("dump")?;
        let scheduler = self.order("v.info scheduler")?;
        let mut dumps = Vec::new();
        for (file, number) in self.profiles()? {
            let name = self.thread_name(&scheduler, number);
            if !UNCOUNTED_THREADS.iter().any(|start| name.starts_with(start)) {
                let profile = Profile::parse(&String::from_utf8_lossy(&std::fs::read(&file)?));
                let profile = profile.with_context(|| file.display().to_string())?;
                let thread = format!("{name}.{number}");
                dumps.push(Dump { thread, file, profile });
            }
        }
        Ok(dumps)
    }

    /// The files `profile.DUMP-THREAD`, each with valgrind's number of its thread.
    fn profiles(&self) -> anyhow::Result<Vec<(PathBuf, u32)>> {
        let mut profiles = Vec::new();
        for entry in std::fs::read_dir(&self.folder)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if let Some((_, number)) = name.strip_prefix("profile.").and_then(|rest| rest.split_once('-')) {
                profiles.push((entry.path(), number.parse()?));
            }
        }
        Ok(profiles)
    }

    fn thread_name(&self, scheduler: &str, number: u32) -> String {
        if number == 1 {
            return "main".to_owned();
        }
        let path = kernel_thread(scheduler, number).map(|id| format!("/proc/{}/task/{id}/comm", self.process.pid()));
        let name = path.and_then(|path| std::fs::read_to_string(path).ok());
        name.map_or_else(|| "ended".to_owned(), |name| name.trim().to_owned())
    }
}

fn valgrind_tool(tool: &str, folder: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.current_dir(folder).args(["--pdeathsig", "KILL", tool]);
    command.arg(format!("--vgdb-prefix={}/vgdb", folder.display()));
    command
}

/// The kernel's id of valgrind's thread `number`, from the answer to `v.info scheduler`.
fn kernel_thread(scheduler: &str, number: u32) -> Option<u32> {
    let line = scheduler
        .split_once(&format!("Thread {number}: status"))?
        .1
        .lines()
        .next()?;
    line.split_once("(lwpid ")?.1.split(')').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn valgrinds_threads_are_matched_with_the_kernels() {
        let scheduler = "sched status:\n  running_tid=1\n\n\
            Thread 12: status = VgTs_WaitSys syscall 202 (lwpid 7012)\n==7000==    at 0x4A: syscall\n\n\
            Thread 2: status = VgTs_Runnable (lwpid 7002)\n";
        let found = [2, 12, 3].map(|number| super::kernel_thread(scheduler, number));
        assert_eq!(found, [Some(7_002), Some(7_012), None]);
    }
}
