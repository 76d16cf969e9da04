//! Runs of a load generator against several servers in turn, and their medians.

use std::fmt;

use serde::Deserialize;

use super::cpu::Reading;
use super::statistics::{median, spread};
use crate::server::Server;

/// How long a part measures.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// Runs of each server in each case.
    pub rounds: usize,
    /// The length of one run.
    pub seconds: f64,
}

/// What a load generator says of a run in which nothing has failed.
#[derive(Debug, Default, Deserialize)]
pub struct Answered {
    /// All operations that the server worked on, measured or not.
    pub operations: u64,
    pub operations_per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// One run. CPU times are those of one operation.
#[derive(Debug, Clone, Copy, Default)]
pub struct Run {
    pub operations_per_second: f64,
    /// The CPU time of all of the server's processes, until they are at rest again.
    pub cpu_us: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// The summary of one server's runs in one case. Rate and latencies are medians.
pub struct Runs {
    pub rate: f64,
    /// The spread of the rates over the runs.
    pub spread: f64,
    /// A mean: flushes and rewrites fall into a minority of the runs, which a median would leave out.
    pub cpu_us: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

impl Pace {
    /// Runs each of the named servers once in a round; `run` gets the server's place in the list.
    pub fn alternate(
        self,
        servers: &[&str],
        mut run: impl FnMut(usize) -> anyhow::Result<Run>,
    ) -> anyhow::Result<Vec<Runs>> {
        let mut runs = vec![Vec::new(); servers.len()];
        for round in 0..self.rounds {
            let mut order = Vec::from_iter(0..servers.len());
            // Every other round is reversed, so that a machine that gets faster or slower favours no server.
            if round % 2 == 1 {
                order.reverse();
            }
            for at in order {
                runs[at].push(run(at).map_err(|error| error.context(servers[at].to_owned()))?);
            }
        }
        Ok(runs.iter().map(|runs| Runs::of(runs)).collect())
    }
}

/// A sentence for the text above a table.
impl fmt::Display for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} alternating runs of about {} s.", self.rounds, self.seconds)
    }
}

impl Run {
    /// Reads the CPU times around `load`, which runs a generator to its end.
    pub fn observe(server: &Server, load: impl FnOnce() -> anyhow::Result<Answered>) -> anyhow::Result<Self> {
        let before = Reading::now(&server.pids)?;
        let answered = load()?;
        let spent = Reading::at_rest(&server.pids)?.since(&before);
        Ok(Self {
            operations_per_second: answered.operations_per_second,
            cpu_us: spent.all_us / answered.operations as f64,
            p50_us: answered.p50_us,
            p99_us: answered.p99_us,
        })
    }
}

impl Runs {
    /// Summarizes a server's runs; there must be at least one.
    pub fn of(runs: &[Run]) -> Self {
        let all = |pick: fn(&Run) -> f64| Vec::from_iter(runs.iter().map(pick));
        Self {
            rate: median(all(|run| run.operations_per_second)),
            spread: spread(&all(|run| run.operations_per_second)),
            cpu_us: all(|run| run.cpu_us).iter().sum::<f64>() / runs.len() as f64,
            p50_us: median(all(|run| run.p50_us)),
            p99_us: median(all(|run| run.p99_us)),
        }
    }
}
