//! What keys and TLS cost: the server's CPU time for an operation when it is unsecured, when it checks a user's grants
//! over plain loopback, and over TLS. Valkey is measured in the same three ways, and `redis-benchmark` makes the load.
//!
//! Each round runs every setting once. A cost is the median over the rounds of its ratio to the unsecured server in the
//! same round, so a machine that changes its speed changes both.

mod subject;

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use serde::Serialize;

use self::subject::{Subject, USER, VALUE_BYTES};
use crate::bench::context::{Bench, KEYS};
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::statistics::median;
use crate::children;
use crate::packages::tools::{self, Tool};

const CONNECTIONS: u64 = 50;
/// Round trips of each connection in the run that warms a server up, and tells its speed.
const TRIAL_TRIPS: u64 = 200;

#[derive(Debug, Serialize)]
pub struct Costs {
    /// What `valkey-server --version` says.
    valkey_version: String,
    rows: Vec<Row>,
}

/// One setting in one case.
#[derive(Debug, Serialize)]
struct Row {
    operation: &'static str,
    pipeline: u64,
    setting: &'static str,
    /// The server's CPU time for an operation, in each round.
    cpu_us: Vec<f64>,
    /// The setting that it is compared with.
    against: Option<&'static str>,
    /// How much more it took than that one, in each round.
    added_percent: Vec<f64>,
}

/// A server, and how it is spoken to.
struct Setting<'a> {
    name: &'static str,
    subject: &'a Subject,
    is_tls: bool,
    /// The place in the list of the setting that it is compared with.
    against: Option<usize>,
}

/// Measures every setting. `before` is an older `torc`.
pub fn measure(root: &Path, bench: &Bench, before: Option<&Path>) -> anyhow::Result<Costs> {
    let tools = [
        Tool::Debian("redis-benchmark", "redis-tools"),
        Tool::Debian("openssl", "openssl"),
        Tool::Conda("valkey-server", "valkey-server"),
    ];
    let path = tools::provide(root, tools.into_iter())?;
    let folder = |name: &str| Ok::<_, anyhow::Error>(bench.fresh(&format!("security-{name}"))?.canonicalize()?);
    let torc = Subject::torc(&bench.program, &folder("torc")?, false)?;
    let secured_torc = Subject::torc(&bench.program, &folder("secured-torc")?, true)?;
    let valkey = Subject::valkey(&path, &folder("valkey")?, false)?;
    let secured_valkey = Subject::valkey(&path, &folder("secured-valkey")?, true)?;
    let older = before
        .map(|program| Subject::torc(program, &folder("before")?, false))
        .transpose()?;
    let setting = |name, subject, is_tls, against| Setting {
        name,
        subject,
        is_tls,
        against,
    };
    let mut settings = vec![
        setting("Torc", &torc, false, older.as_ref().map(|_| 6)),
        setting("Torc, checks", &secured_torc, false, Some(0)),
        setting("Torc, TLS", &secured_torc, true, Some(0)),
        setting("Valkey", &valkey, false, None),
        setting("Valkey, checks", &secured_valkey, false, Some(3)),
        setting("Valkey, TLS", &secured_valkey, true, Some(3)),
    ];
    settings.extend(older.iter().map(|older| setting("Torc before", older, false, None)));
    let mut rows = Vec::new();
    for (operation, pipeline) in [("get", 1), ("get", 16), ("set", 1), ("set", 16)] {
        let case = compare(bench, &settings, operation, pipeline)?;
        case.iter().for_each(|row| println!("{}", row.line()));
        rows.extend(case);
    }
    let valkey_version = children::said(Command::new("valkey-server").env("PATH", &path).arg("--version"))?;
    Ok(Costs { valkey_version, rows })
}

fn compare(bench: &Bench, settings: &[Setting], operation: &'static str, pipeline: u64) -> anyhow::Result<Vec<Row>> {
    let mut trips = Vec::new();
    let mut connecting_ns = Vec::new();
    for setting in settings {
        let (per_second, _) = setting.load(operation, pipeline, TRIAL_TRIPS)?;
        let operations = (per_second * bench.generator.seconds) as u64;
        trips.push(operations.div_ceil(pipeline * CONNECTIONS));
        let connect = |_| Ok(setting.load(operation, pipeline, 1)?.1 as f64);
        connecting_ns.push(median((0..3).map(connect).collect::<anyhow::Result<_>>()?));
    }
    let mut cpu_us = vec![Vec::new(); settings.len()];
    for round in 0..bench.pairs {
        let mut order = Vec::from_iter(0..settings.len());
        // Every other round is reversed, so that a machine that gets faster or slower favours no setting.
        if round % 2 == 1 {
            order.reverse();
        }
        for at in order {
            // A run of one round trip is subtracted: it has the handshakes, which no operation should be charged with.
            let ns = settings[at].load(operation, pipeline, trips[at] + 1)?.1 as f64 - connecting_ns[at];
            ensure!(ns > 0.0, "the runs are too short; give more --seconds");
            cpu_us[at].push(ns / 1e3 / (trips[at] * pipeline * CONNECTIONS) as f64);
        }
    }
    let row = |(setting, own): (&Setting, &Vec<f64>)| Row {
        operation,
        pipeline,
        setting: setting.name,
        cpu_us: own.clone(),
        against: setting.against.map(|at| settings[at].name),
        added_percent: setting
            .against
            .map_or_else(Vec::new, |at| added_percent(own, &cpu_us[at])),
    };
    Ok(settings.iter().zip(&cpu_us).map(row).collect())
}

fn added_percent(own: &[f64], others: &[f64]) -> Vec<f64> {
    own.iter()
        .zip(others)
        .map(|(own, other)| (own / other - 1.0) * 100.0)
        .collect()
}

impl Setting<'_> {
    /// Runs `trips` round trips on each connection. Returns the operations a second, and the server's CPU time in
    /// nanoseconds.
    fn load(&self, operation: &str, pipeline: u64, trips: u64) -> anyhow::Result<(f64, u64)> {
        let mut command = Command::new("redis-benchmark");
        let mut port = self.subject.port;
        if let Some(security) = &self.subject.security {
            command.args(["--user", USER, "-a", &security.key]);
            if self.is_tls {
                command.args(["--tls", "--cacert"]).arg(&security.ca_file);
                port = security.tls_port;
            }
        }
        let count = trips * pipeline * CONNECTIONS;
        let words = format!(
            "-h 127.0.0.1 -p {port} -t {operation} -n {count} -P {pipeline} -c {CONNECTIONS} -r {KEYS} -d \
             {VALUE_BYTES} --csv"
        );
        let before = Reading::at_rest(&[self.subject.pid()])?;
        // `redis-benchmark` ends with an error as soon as the server answers with one.
        let output = command
            .args(words.split(' '))
            .output()
            .context("cannot start redis-benchmark")?;
        let after = Reading::at_rest(&[self.subject.pid()])?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{}: redis-benchmark failed: {said}", self.name);
        let table = String::from_utf8_lossy(&output.stdout);
        let rate = table.lines().last().and_then(|row| row.split('"').nth(3)?.parse().ok());
        Ok((
            rate.with_context(|| format!("redis-benchmark names no rate: {table}"))?,
            // Ticks are too coarse for a difference of one percent.
            (after.since(&before).threads_us * 1e3) as u64,
        ))
    }
}

impl Row {
    fn line(&self) -> String {
        let (lowest, middle, highest) = range(&self.cpu_us);
        let added = self.against.map_or(" | | ".to_owned(), |against| {
            let (lowest, middle, highest) = range(&self.added_percent);
            format!("{against} | **{middle:+.1} %** | {lowest:+.0} to {highest:+.0} %")
        });
        let operation = self.operation.to_uppercase();
        let spread = (highest - lowest) / middle * 100.0;
        format!(
            "| {operation} | {} | {} | {middle:.2} | {spread:.0} % | {added} |",
            self.pipeline, self.setting
        )
    }
}

/// The lowest, the median and the highest.
fn range(values: &[f64]) -> (f64, f64, f64) {
    let of = |pick: fn(f64, f64) -> f64| values.iter().copied().reduce(pick).unwrap_or_default();
    (of(f64::min), median(values.to_vec()), of(f64::max))
}

impl Costs {
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## What keys and TLS cost\n\n{}\n\nGoals: checks add at most 2 %, TLS 20 %, or 10 % in pipelines.\n\n\
             | case | pipeline | server | CPU µs/op | spread | against | added | in single rounds |\n\
             |---|--:|---|--:|--:|---|--:|--:|",
            self.valkey_version
        );
        for row in &self.rows {
            let _ = writeln!(text, "{}", row.line());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cost_is_taken_within_each_round_so_that_a_slow_round_does_not_change_it() {
        let added = added_percent(&[5.0, 25.0, 8.0], &[4.0, 20.0, 4.0]);
        assert_eq!(range(&added), (25.0, 25.0, 100.0));
    }
}
