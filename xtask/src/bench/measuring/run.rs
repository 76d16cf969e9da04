//! Runs of a load generator against several servers in turn, and their medians.

use serde::{Deserialize, Serialize};

use super::cpu::{self, Reading};
use super::statistics::{median, spread};
use crate::server::Server;

/// How long a part measures.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Pace {
    /// Runs of each server in each case.
    pub rounds: usize,
    /// The length of one run.
    pub seconds: f64,
}

/// What a load generator says of a run in which nothing has failed.
#[derive(Debug, Deserialize)]
pub struct Answered {
    /// All operations that the server worked on, measured or not.
    pub operations: u64,
    pub operations_per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// One run. CPU times are those of one operation.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Run {
    pub operations_per_second: f64,
    /// The CPU time of all of the server's processes, until they are at rest again.
    pub cpu_us: f64,
    /// The CPU time of Torc's core thread, or of Valkey's main thread.
    pub main_us: f64,
    /// The CPU time of Torc's WAL writer.
    pub writer_us: f64,
    /// The CPU time of the load generator.
    pub generator_us: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// All runs of one server in one case.
#[derive(Debug, Clone, Serialize)]
pub struct Runs {
    pub server: String,
    /// The median of each number by itself.
    pub median: Run,
    /// The spread of the rates over the runs.
    pub spread: f64,
    pub runs: Vec<Run>,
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
        let named = servers.iter().zip(runs);
        Ok(named.map(|(server, runs)| Runs::of(server, runs)).collect())
    }

    /// Describes the pace, for the text above a table.
    pub fn sentence(self) -> String {
        format!(
            "Medians of {} alternating runs of about {} s.",
            self.rounds, self.seconds
        )
    }
}

impl Run {
    /// Reads the CPU times around `load`, which runs a generator to its end.
    pub fn observe(server: &Server, load: impl FnOnce() -> anyhow::Result<Answered>) -> anyhow::Result<Self> {
        let before = Reading::now(&server.pids)?;
        let generators_us = cpu::of_ended_children_us()?;
        let answered = load()?;
        let spent = Reading::at_rest(&server.pids)?.since(&before);
        let count = answered.operations as f64;
        Ok(Self {
            operations_per_second: answered.operations_per_second,
            cpu_us: spent.all_us / count,
            main_us: spent.main_us / count,
            writer_us: spent.writer_us / count,
            generator_us: (cpu::of_ended_children_us()? - generators_us) / count,
            p50_us: answered.p50_us,
            p99_us: answered.p99_us,
        })
    }
}

impl Runs {
    /// Summarizes a server's runs; there must be at least one.
    pub fn of(server: &str, runs: Vec<Run>) -> Self {
        let all = |pick: fn(&Run) -> f64| Vec::from_iter(runs.iter().map(pick));
        // Flushes and rewrites fall into a minority of the runs, which a median would leave out.
        let mean = |pick| all(pick).iter().sum::<f64>() / runs.len() as f64;
        Self {
            server: server.to_owned(),
            median: Run {
                operations_per_second: median(all(|run| run.operations_per_second)),
                cpu_us: mean(|run| run.cpu_us),
                main_us: mean(|run| run.main_us),
                writer_us: mean(|run| run.writer_us),
                generator_us: median(all(|run| run.generator_us)),
                p50_us: median(all(|run| run.p50_us)),
                p99_us: median(all(|run| run.p99_us)),
            },
            spread: spread(&all(|run| run.operations_per_second)),
            runs,
        }
    }

    /// The median rate.
    pub fn rate(&self) -> f64 {
        self.median.operations_per_second
    }
}
