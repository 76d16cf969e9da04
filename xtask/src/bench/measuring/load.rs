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

/// What one run measured.
#[derive(Debug, Clone, Serialize)]
pub struct Measurement {
    /// Throughput.
    pub operations_per_second: f64,
    /// Server CPU time of one operation.
    pub server_cpu_us: f64,
    /// The generator's CPU time for one operation.
    pub client_cpu_us: f64,
    /// Latency.
    pub p50_us: f64,
    /// Latency.
    pub p99_us: f64,
    /// Latency.
    pub p99_9_us: f64,
    /// Most memory of the server, ever.
    pub peak_memory_bytes: u64,
}

/// What was done and what failed, bin after bin.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Series {
    /// The length of a bin.
    pub bin_seconds: f64,
    /// Operations done in each.
    pub completed: Vec<u64>,
    /// Operations that failed.
    pub failed: Vec<u64>,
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
    series: Series,
    client: Cpu,
    server: Option<ServerCpu>,
}

#[derive(Deserialize)]
struct Latencies {
    all: Option<Latency>,
}

#[derive(Deserialize)]
struct Latency {
    p50_us: f64,
    p99_us: f64,
    p99_9_us: f64,
}

#[derive(Deserialize)]
struct Cpu {
    cpu_us_per_operation: Option<f64>,
}

#[derive(Deserialize)]
struct ServerCpu {
    cpu_us_per_operation: Option<f64>,
    processes: Vec<Process>,
}

#[derive(Deserialize)]
struct Process {
    peak_memory_bytes: u64,
}

impl Phase {
    fn measurement(self, name: &str) -> anyhow::Result<Measurement> {
        ensure!(
            self.failed == 0,
            "{name}: {} operations failed: {:?}",
            self.failed,
            self.errors
        );
        let latency = self.latency.all.with_context(|| format!("{name}: nothing was done"))?;
        let server = self.server.context("the generator watches the server")?;
        Ok(Measurement {
            operations_per_second: self.operations_per_second,
            server_cpu_us: server.cpu_us_per_operation.context("operations were done")?,
            client_cpu_us: self.client.cpu_us_per_operation.context("operations were done")?,
            p50_us: latency.p50_us,
            p99_us: latency.p99_us,
            p99_9_us: latency.p99_9_us,
            peak_memory_bytes: server.processes.iter().map(|process| process.peak_memory_bytes).sum(),
        })
    }
}

impl Generator {
    /// Writes every key once; gives back the disk's rate, measured before.
    pub fn fill(&self, server: &Server) -> anyhow::Result<Disk> {
        let report = self.generate(
            &server.addresses,
            &server.pids,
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

    /// Writes a JSON document under every key, in pipelines.
    pub fn load_documents(&self, server: &Server) -> anyhow::Result<Measurement> {
        let arguments = ["--load-only", "--value-random-json"];
        let report = self.generate(&server.addresses, &server.pids, self.keys, &arguments)?;
        report
            .load
            .context("the generator reports the fill")?
            .measurement("loading")
    }

    /// Reads 500 keys a second, which need not be there yet.
    pub fn read_beside(&self, server: &Server, seed: usize) -> anyhow::Result<Measurement> {
        let arguments = format!(
            "--mix get --rate 500 -c 20 --seed {seed} --warm-up 0 --duration {}",
            self.seconds
        );
        let arguments = Vec::from_iter(arguments.split(' '));
        let report = self.generate(&server.addresses, &server.pids, self.keys, &arguments)?;
        report
            .run
            .context("the generator reports the run")?
            .measurement("reading")
    }

    /// Writes as many keys of another name once, at some of the nodes.
    pub fn write_beside(&self, addresses: &[String], prefix: &str, keys: u64) -> anyhow::Result<()> {
        let report = self.generate(
            addresses,
            &[],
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

    /// Half reads, half writes at a fixed rate of operations a second, over time. What fails is a result here, and no
    /// error.
    pub fn follow(&self, addresses: &[String], connections: usize, rate: u64, seconds: u64) -> anyhow::Result<Series> {
        let (connections, rate, seconds) = (connections.to_string(), rate.to_string(), seconds.to_string());
        let arguments = ["--mix", "ycsb-a", "--distribution", "uniform", "--warm-up", "0"];
        let more = ["--connections", &connections, "--rate", &rate, "--duration", &seconds];
        let report = self.generate(addresses, &[], self.keys, &[&arguments[..], &more].concat())?;
        Ok(report.run.context("the generator reports the run")?.series)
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
        let report = self.generate(&server.addresses, &server.pids, self.keys, &arguments)?;
        let run = report.run.context("the generator reports the run")?;
        ensure!(run.missing == 0, "{mix}: {} keys missing", run.missing);
        let (operations, measured) = (run.operations, run.measurement(mix)?);
        Ok(Answered {
            operations,
            operations_per_second: measured.operations_per_second,
            p50_us: measured.p50_us,
            p99_us: measured.p99_us,
        })
    }

    fn generate(&self, addresses: &[String], pids: &[u32], keys: u64, arguments: &[&str]) -> anyhow::Result<Report> {
        let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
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
            .args(pids.iter().flat_map(|pid| ["--server-pid", pid]))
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
