//! The clock of the counted servers. Under callgrind they run many times slower, so by the real clock batches
//! would be cut short, requests would time out, and timers would be a large and varying share of a count.
//!
//! The clock runs freely while the servers start. From its first step on it is held, and moves only by further steps.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::children;

pub struct Clock {
    /// `struct dial` of `clock.c`.
    dial: File,
    held_ns: Option<i64>,
}

impl Clock {
    /// Compiles the library that the servers preload, into `folder`.
    pub fn new(folder: &Path) -> anyhow::Result<Self> {
        std::fs::write(folder.join("clock.c"), include_str!("clock.c"))?;
        let words = "-O2 -shared -fPIC -o clock.so clock.c";
        children::said(Command::new("cc").current_dir(folder).args(words.split(' ')))?;
        let calendar_lead_ns = real_ns(ClockId::Realtime) - real_ns(ClockId::Monotonic);
        let dial = File::create(folder.join("dial"))?;
        dial.write_all_at([0, calendar_lead_ns].map(i64::to_ne_bytes).as_flattened(), 0)?;
        Ok(Self { dial, held_ns: None })
    }

    /// Gives the clock to a program that runs in a subfolder of the clock's. The paths are relative because
    /// `LD_PRELOAD` can't have a space in one.
    pub fn preload(command: &mut Command) {
        command.env("LD_PRELOAD", "../clock.so").env("COUNTS_DIAL", "../dial");
    }

    /// The servers must be stopped, or they might read half of the new time.
    pub fn step(&mut self, time: Duration) -> anyhow::Result<()> {
        let held_ns = self.held_ns.get_or_insert_with(|| real_ns(ClockId::Monotonic));
        *held_ns += time.as_nanos() as i64;
        Ok(self.dial.write_all_at(&held_ns.to_ne_bytes(), 0)?)
    }
}

fn real_ns(clock: ClockId) -> i64 {
    let time = clock_gettime(clock);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}
