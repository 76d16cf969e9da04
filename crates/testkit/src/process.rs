//! A node's process, which outlives neither its owner nor the test or task that started it.

use std::fs::File;
use std::io::Result;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A child process. Dropping it sends SIGKILL and waits for its end.
pub struct Process(Child);

impl Process {
    pub fn start(command: &mut Command) -> Result<Self> {
        command.spawn().map(Self)
    }

    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// The exit status, or `None` while the process runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().expect("a child of ours")
    }

    /// Sends a signal. Once [`Self::status`] has seen the process end, its id may belong to another.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Sends SIGTERM unless the process has ended, and continues as [`Self::await_end`].
    pub fn stop(mut self, time_max: Duration) -> Option<ExitStatus> {
        if self.status().is_none() {
            self.signal(Signal::TERM).expect("a child of ours");
        }
        self.await_end(time_max)
    }

    /// Waits for the exit status. `None` means that the time ran out, and the process was killed.
    pub fn await_end(mut self, time_max: Duration) -> Option<ExitStatus> {
        // `Child::wait` would close the standard input, which gives a node one more reason to stop.
        let began = Instant::now();
        while self.status().is_none() && began.elapsed() < time_max {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.status()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Makes a command of `torc` run a node in its own process group. The node reads its standard input, and stops when the
/// calling process is gone. Its log is `config` with the extension `log`.
pub fn serve(mut torc: Command, config: &Path) -> Result<Command> {
    torc.args(["serve", "--exit-with-parent", "--config"]).arg(config);
    logged(&mut torc, &config.with_extension("log"))?;
    torc.stdin(Stdio::piped()).process_group(0);
    Ok(torc)
}

/// All that the nodes which [`serve`] ran with this configuration have logged.
pub fn log_of(config: &Path) -> String {
    std::fs::read_to_string(config.with_extension("log")).unwrap_or_default()
}

/// Appends all that a program prints to a file, and gives the program no input.
pub fn logged<'a>(command: &'a mut Command, log: &Path) -> Result<&'a mut Command> {
    let log = File::options().create(true).append(true).open(log)?;
    Ok(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log))
}
