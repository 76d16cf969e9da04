//! `valkey-benchmark`, Valkey's `redis-benchmark`, as the load generator. It ends at the first error that a server
//! answers, and so does the part that runs it: errors never count as speed.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::context::Bench;
use super::entrants::{self, Entrant};
use super::measuring::run::{Answered, Pace, Run, Runs};
use super::rival::Rival;
use crate::children;

pub const CONNECTIONS: u64 = 50;
pub const VALUE_BYTES: usize = 100;
/// A probe grows until it lasts this share of a run.
const PROBE_SHARE: f64 = 0.08;
const RUN_TIME_MAX: Duration = Duration::from_secs(1_800);

pub struct ValkeyBenchmark {
    program: PathBuf,
    output: PathBuf,
    /// How many keys or elements it draws from.
    keys: u64,
}

impl ValkeyBenchmark {
    pub fn install(bench: &Bench, keys: u64) -> anyhow::Result<Self> {
        Ok(Self {
            program: Rival::Valkey.program(&bench.root)?.with_file_name("valkey-benchmark"),
            output: bench.data.join("valkey-benchmark.txt"),
            keys,
        })
    }

    /// Alternating runs, with one of `commands` for each entrant. Each run is sized by the rate of the one before it.
    pub fn compare(
        &self,
        entrants: &[Entrant],
        commands: &[String],
        pipeline: u64,
        pace: Pace,
    ) -> anyhow::Result<Vec<Runs>> {
        let mut rates = vec![None; entrants.len()];
        pace.alternate(&entrants::names(entrants), |at| {
            let run = |trips: u64| self.run(&entrants[at], &commands[at], pipeline, trips * pipeline * CONNECTIONS);
            let observe = |trips| Run::observe(&entrants[at].server, || run(trips));
            let trips_in = |seconds: f64, rate: f64| (seconds * rate / (pipeline * CONNECTIONS) as f64).ceil() as u64;
            let mut rate = rates[at];
            let mut trips = 1;
            while rate.is_none() {
                let probed = observe(trips)?.operations_per_second;
                rate = (trips >= trips_in(pace.seconds * PROBE_SHARE, probed)).then_some(probed);
                // A rate that was taken over a few milliseconds may be far too high.
                trips = trips_in(pace.seconds * PROBE_SHARE * 1.5, probed).min(trips * 30);
            }
            let measured = observe(trips_in(pace.seconds, rate.unwrap_or_default()))?;
            rates[at] = Some(measured.operations_per_second);
            Ok(measured)
        })
    }

    /// Sends a command `count` times, which has to be a multiple of `pipeline`.
    pub fn run(&self, entrant: &Entrant, command: &str, pipeline: u64, count: u64) -> anyhow::Result<Answered> {
        let (host, port) = entrant.server.addresses[0]
            .split_once(':')
            .context("an address has a port")?;
        let words = format!(
            "-h {host} -p {port} --dbnum {} -c {CONNECTIONS} -P {pipeline} -n {count} -r {} -d {VALUE_BYTES} --csv \
             {command}",
            entrant.database, self.keys
        );
        children::run_aside(
            Command::new(&self.program).args(words.split(' ')),
            &self.output,
            RUN_TIME_MAX,
        )?;
        read(&std::fs::read_to_string(&self.output)?, count)
    }
}

/// Parses the output of `valkey-benchmark`, whose last line has the test and then the rate. Latencies are not taken.
fn read(said: &str, operations: u64) -> anyhow::Result<Answered> {
    ensure!(!said.contains("Error"), "valkey-benchmark met an error: {said}");
    let cell = said.lines().last().and_then(|line| line.split(',').nth(1));
    let rate = cell.and_then(|cell| cell.trim_matches('"').parse::<f64>().ok());
    let rate = rate.with_context(|| format!("valkey-benchmark gives no result: {said}"))?;
    Ok(Answered {
        operations,
        // Its clock counts milliseconds, so a shorter run has an infinite rate.
        operations_per_second: rate.min(operations as f64 * 1e3),
        ..Answered::default()
    })
}

#[cfg(test)]
mod tests {
    use super::read;

    const RESULT: &str = "\"GET\",\"5000.00\",\"0.3\",\"0.1\",\"0.25\",\"0.4\",\"0.5\",\"9\"\n";

    #[test]
    fn a_run_with_an_error_or_without_a_result_has_no_rate() {
        assert_eq!(read(RESULT, 100).expect("a result").operations_per_second, 5_000.0);
        assert!(read(&format!("Error from server: WRONGMODE\n{RESULT}"), 100).is_err());
        assert!(read("\"test\",\"rps\"\n", 100).is_err());
    }
}
