//! The start of a cluster by `torc dev`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Child;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

const SILENCE_MAX: Duration = Duration::from_secs(120);

pub struct Ready {
    /// What `torc dev` has printed, up to `ready`.
    pub lines: Vec<String>,
    /// What `cluster.json` says of each node.
    pub nodes: Vec<Value>,
}

/// Waits for a `torc dev` that runs in `dir`, and whose standard output is a pipe.
pub fn await_ready(dev: &mut Child, dir: &Path) -> Result<Ready> {
    let output = dev.stdout.take().context("torc dev prints into no pipe")?;
    let (sender, printed) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        // Read to the end: a full pipe would stop the cluster.
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            let _ = sender.send(line);
        }
    });
    let mut lines: Vec<String> = Vec::new();
    while lines.last().is_none_or(|line| line != "ready") {
        let line = printed.recv_timeout(SILENCE_MAX);
        lines.push(line.with_context(|| format!("torc dev did not say `ready`, but {lines:?}"))?);
    }
    let mut cluster: Value = serde_json::from_slice(&std::fs::read(dir.join("cluster.json"))?)?;
    let nodes = serde_json::from_value(cluster["nodes"].take())?;
    Ok(Ready { lines, nodes })
}
