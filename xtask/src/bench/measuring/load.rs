//! One run of the load generator, `torc bench`, as a process of its own; its JSON is read back.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};
use serde::{Deserialize, Serialize};

use super::run::Answered;
use crate::server::Server;

/// How the generator is run.
#[derive(Debug, Clone)]
pub struct Generator {
    /// The `torc` binary; the same for both sides.
    pub program: PathBuf,
    /// Measured seconds of one run.
    pub seconds: f64,
    /// Keys.
    pub keys: u64,
    /// Bytes of a value.
    pub value_bytes: u64,
    /// Where the servers' data is, for the disk's rate.
    pub directory: PathBuf,
}

/// The disk as the generator saw it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Disk {
    pub directory: PathBuf,
    /// Its file system.
    pub file_system: String,
    /// Appends with fdatasync of one thread in a second.
    pub fdatasync_per_second: f64,
    /// The median time of an append with its fdatasync.
    pub fdatasync_p50_us: f64,
    /// The 99th percentile of that time.
    pub fdatasync_p99_us: f64,
}

#[derive(Deserialize)]
struct Report {
    disk: Option<Disk>,
    load: Option<Phase>,
    run: Option<Phase>,
}

#[derive(Deserialize)]
struct Phase {
    operations: u64,
    operations_per_second: f64,
    failed: u64,
    missing: u64,
    latency: Latencies,
    errors: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
struct Latencies {
    all: Option<Latency>,
}

#[derive(Deserialize)]
struct Latency {
    p50_us: f64,
    p99_us: f64,
}

impl Generator {
    /// Writes every key once; gives back the disk's rate, measured before.
    pub fn fill(&self, server: &Server) -> anyhow::Result<Disk> {
        let report = self.generate(
            &server.addresses,
            self.keys,
            &["--load-only", "--fsync-dir", &self.directory.display().to_string()],
        )?;
        let load = report.load.context("the generator reports the fill")?;
        if load.operations != self.keys {
            bail!(
                "only {} of {} keys were written: {:?}",
                load.operations,
                self.keys,
                load.errors
            );
        }
        report.disk.context("the generator reports the disk")
    }

    /// Writes as many keys of another name once, at some of the nodes.
    pub fn write_beside(&self, addresses: &[String], prefix: &str, keys: u64) -> anyhow::Result<()> {
        let report = self.generate(
            addresses,
            keys,
            &["--load-only", "--pipeline", "16", "--key-prefix", prefix],
        )?;
        let load = report.load.context("the generator reports the writes")?;
        if load.operations != keys {
            bail!(
                "only {} of {keys} keys were written: {:?}",
                load.operations,
                load.errors
            );
        }
        Ok(())
    }

    /// One run of a mix, on 50 connections, on the keys that `Workload::Set` writes.
    pub fn run_mix(
        &self,
        server: &Server,
        database: u8,
        mix: &str,
        pipeline: u64,
        seed: u64,
    ) -> anyhow::Result<Answered> {
        // A server that stalls its writers is slow, not broken.
        let mut arguments = format!(
            "--mix {mix} --connections 50 --pipeline {pipeline} --seed {seed} --duration {} --warm-up 0 \
             --key-prefix key: --timeout-ms 60000",
            self.seconds
        );
        if database != 0 {
            arguments += &format!(" --database {database}");
        }
        let arguments = Vec::from_iter(arguments.split(' '));
        let report = self.generate(&server.addresses, self.keys, &arguments)?;
        let run = report.run.context("the generator reports the run")?;
        ensure!(run.missing == 0, "{mix}: {} keys missing", run.missing);
        ensure!(
            run.failed == 0,
            "{mix}: {} operations failed: {:?}",
            run.failed,
            run.errors
        );
        let latency = run.latency.all.with_context(|| format!("{mix}: nothing was done"))?;
        Ok(Answered {
            operations: run.operations,
            operations_per_second: run.operations_per_second,
            p50_us: latency.p50_us,
            p99_us: latency.p99_us,
        })
    }

    fn generate(&self, addresses: &[String], keys: u64, arguments: &[&str]) -> anyhow::Result<Report> {
        let output = Command::new(&self.program)
            .args([
                "bench",
                "--json",
                "--value-size",
                &self.value_bytes.to_string(),
                "--keys",
                &keys.to_string(),
            ])
            .args(["--resp", &addresses.join(",")])
            .args(arguments)
            .stdin(Stdio::null())
            .output()
            .context("cannot start torc bench")?;
        if !output.status.success() {
            bail!(
                "torc bench failed ({}): {}",
                output.status,
                String::from_utf8_lossy(&output.stderr).trim()
            );
        }
        serde_json::from_slice(&output.stdout).context("the output of torc bench")
    }
}
