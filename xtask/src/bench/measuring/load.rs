//! One run of the load generator, `torc bench`, as a process of its own; its JSON is read back.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use serde::Deserialize;

use super::run::Answered;
use crate::children;
use crate::server::Server;

pub struct Generator {
    /// The `torc` binary; the same for both sides.
    pub program: PathBuf,
    pub keys: u64,
    pub value_bytes: u64,
}

#[derive(Deserialize)]
pub struct Disk {
    pub file_system: String,
    /// Appends with fdatasync of one thread in a second.
    pub fdatasync_per_second: f64,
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
    errors: Vec<serde_json::Value>,
}

impl Generator {
    /// Measures the disk of a folder, and then writes every key once.
    pub fn measure_disk(&self, server: &Server, folder: &Path) -> anyhow::Result<Disk> {
        let words = ["--load-only", "--fsync-dir", &folder.display().to_string()];
        let report = self.generate(&server.addresses, &words)?;
        report.disk.context("the generator reports the disk")
    }

    /// Writes every key once, at these nodes.
    pub fn write(&self, addresses: &[String], prefix: &str) -> anyhow::Result<()> {
        let report = self.generate(addresses, &["--load-only", "--pipeline", "16", "--key-prefix", prefix])?;
        let Phase { operations, errors, .. } = report.load.context("the generator reports the writes")?;
        let keys = self.keys;
        ensure!(
            operations == keys,
            "only {operations} of {keys} keys were written: {errors:?}"
        );
        Ok(())
    }

    /// Reads the keys that `Workload::Set` writes, at random and on 50 connections. Latencies are not taken.
    pub fn read(
        &self,
        server: &Server,
        database: u8,
        pipeline: u64,
        seconds: f64,
        seed: u64,
    ) -> anyhow::Result<Answered> {
        // A server that stalls is slow, not broken.
        let mut words = format!(
            "--mix get --connections 50 --pipeline {pipeline} --seed {seed} --duration {seconds} --warm-up 0 \
             --key-prefix key: --timeout-ms 60000"
        );
        if database != 0 {
            words += &format!(" --database {database}");
        }
        let report = self.generate(&server.addresses, &Vec::from_iter(words.split(' ')))?;
        let run = report.run.context("the generator reports the run")?;
        ensure!(run.missing == 0, "{} keys are missing", run.missing);
        ensure!(run.failed == 0, "{} reads failed: {:?}", run.failed, run.errors);
        Ok(Answered {
            operations: run.operations,
            operations_per_second: run.operations_per_second,
            ..Answered::default()
        })
    }

    fn generate(&self, addresses: &[String], words: &[&str]) -> anyhow::Result<Report> {
        let mut command = Command::new(&self.program);
        command.args(["bench", "--json", "--resp", &addresses.join(",")]);
        command.args(["--value-size", &self.value_bytes.to_string()]);
        command.args(["--keys", &self.keys.to_string()]).args(words);
        serde_json::from_str(&children::said(&mut command)?).context("the output of torc bench")
    }
}
