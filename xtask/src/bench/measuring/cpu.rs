//! The CPU time of servers and of their threads, from `/proc`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::children;

/// The sampling interval. A server is at rest once it uses the CPU for less than a tenth of it.
const POLL_EVERY: Duration = Duration::from_millis(30);
/// The longest wait for rest: the compactions after a load of gigabytes take this long.
const REST_TIME_MAX: Duration = Duration::from_secs(300);

/// The CPU time that some processes have used so far.
#[derive(Default)]
pub struct Reading {
    threads: BTreeMap<u32, Thread>,
    /// Coarser than the threads' times, but with the threads and children that have ended.
    ticks_us: f64,
    has_children: bool,
}

struct Thread {
    name: String,
    ran_ns: u64,
}

/// The CPU time that the processes used between two readings.
#[derive(Debug, Default)]
pub struct Spent {
    /// The total, with threads that have ended, and children such as the one that rewrites an append-only file. Exact
    /// to a tick.
    pub all_us: f64,
    /// The threads that still live, exact to a microsecond.
    pub threads_us: f64,
    /// Torc's flushes and compactions.
    pub upkeep_us: f64,
}

impl Reading {
    pub fn now(pids: &[u32]) -> anyhow::Result<Self> {
        let mut reading = Self::default();
        for pid in pids {
            for task in std::fs::read_dir(format!("/proc/{pid}/task")).context("the server has ended")? {
                let task = task?;
                let read = |file| std::fs::read_to_string(task.path().join(file));
                // A thread may end while it is looked at.
                let (Ok(times), Ok(name)) = (read("schedstat"), read("comm")) else {
                    continue;
                };
                let id = task.file_name().to_string_lossy().parse()?;
                let thread = Thread {
                    name: name.trim().to_owned(),
                    ran_ns: times.split(' ').next().unwrap_or_default().parse()?,
                };
                reading.threads.insert(id, thread);
                reading.has_children |= read("children").is_ok_and(|children| !children.is_empty());
            }
            reading.ticks_us += children::cpu_time_with_children(*pid).as_micros() as f64;
        }
        ensure!(!reading.threads.is_empty(), "this kernel has no /proc/PID/schedstat");
        Ok(reading)
    }

    /// Waits for flushes, compactions and rewrites: they belong to the run that caused them, and would slow the next.
    pub fn at_rest(pids: &[u32]) -> anyhow::Result<Self> {
        let started = Instant::now();
        let mut before = Self::now(pids)?;
        loop {
            std::thread::sleep(POLL_EVERY);
            let after = Self::now(pids)?;
            if !after.has_children && after.since(&before).threads_us < POLL_EVERY.as_micros() as f64 / 10.0 {
                return Ok(after);
            }
            ensure!(
                started.elapsed() < REST_TIME_MAX,
                "the server stays busy without any load"
            );
            before = after;
        }
    }

    pub fn since(&self, earlier: &Self) -> Spent {
        let mut spent = Spent::default();
        for (id, thread) in &self.threads {
            let before_ns = earlier.threads.get(id).map_or(0, |thread| thread.ran_ns);
            let us = thread.ran_ns.saturating_sub(before_ns) as f64 / 1e3;
            spent.threads_us += us;
            if ["torc-flusher", "torc-merger", "torc-cleaner"].contains(&thread.name.as_str()) {
                spent.upkeep_us += us;
            }
        }
        spent.all_us = spent.threads_us.max(self.ticks_us - earlier.ticks_us);
        spent
    }
}

#[cfg(test)]
mod tests {
    use super::{Reading, Thread};

    fn reading(threads: &[(u32, &str, u64)], ticks_us: f64) -> Reading {
        let thread = |&(id, name, us): &(u32, &str, u64)| {
            let name = name.to_owned();
            let ran_ns = us * 1_000;
            (id, Thread { name, ran_ns })
        };
        Reading {
            threads: threads.iter().map(thread).collect(),
            ticks_us,
            has_children: false,
        }
    }

    #[test]
    fn a_thread_that_begins_or_ends_between_two_readings_counts() {
        let before = reading(&[(1, "torc", 10), (2, "torc-flusher", 5), (3, "ends", 7)], 22.0);
        let after = reading(&[(1, "torc", 40), (2, "torc-flusher", 9), (4, "begins", 6)], 100.0);
        let spent = after.since(&before);
        assert_eq!(spent.upkeep_us, 4.0);
        assert_eq!([spent.threads_us, spent.all_us], [40.0, 78.0]);
    }
}
