//! The steps that a hold adds to a rolling upgrade.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::mixed::{self, run_against, torc};
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::node::Node;

const WAIT_MAX: Duration = Duration::from_secs(60);

/// Holds the upgrade while all nodes are old. From their next start on, the nodes have a folder for backups.
pub fn begin(cluster: &Cluster, new: &Path) -> anyhow::Result<()> {
    let settings = backup_settings(cluster)?;
    for node in cluster.nodes() {
        settings.clone_into(&mut node.settings.lock().expect("no holder panics"));
    }
    let members = cluster.members();
    members.iter().try_for_each(|node| node.configure(&members, 1))?;
    run_against(new, cluster.contact(), &["cluster", "upgrade", "hold"]).map(drop)
}

pub fn expect_state(cluster: &Cluster, state: &str) -> anyhow::Result<()> {
    for node in cluster.members() {
        retry_for(WAIT_MAX, || {
            let upgrade = node.ask("/v1/cluster")?["upgrade"].take();
            ensure!(upgrade["state"] == state, "{} shows {upgrade}, not {state}", node.name);
            Ok(())
        })?;
    }
    Ok(())
}

/// Gives the cluster's backup and exports to a new node that runs the `old` program.
pub fn check_copies(cluster: &Cluster, old: &Path, trims: u64) -> anyhow::Result<()> {
    let job: Value = serde_json::from_str(&torc(cluster.contact(), &["--json", "backup", "now"])?)?;
    let id = job["backup"].as_str().with_context(|| format!("no ID in {job}"))?;
    let dir = cluster.contact().dir.with_file_name("restored");
    std::fs::create_dir_all(&dir)?;
    let copy = Cluster::start(old, &dir, 16, &[1], 1, false, false)?;
    copy.restart_with(&backup_settings(cluster)?)?;
    torc(copy.contact(), &["restore", id, "--all", "--replace", "--yes"])?;
    mixed::check_copy(cluster, &copy, trims)?;
    copy.stop()
}

/// Ends the hold, and checks that the `old` program no longer starts.
pub fn finalize(cluster: &Cluster, old: &Path) -> anyhow::Result<()> {
    let node = cluster.contact();
    torc(node, &["cluster", "upgrade", "finalize", "--yes"])?;
    expect_state(cluster, "final")?;
    let new = node.program();
    node.stop()?;
    start_with(node, old)?;
    retry_for(WAIT_MAX, || {
        ensure!(node.has_ended(), "the old release runs although the upgrade is final");
        Ok(())
    })?;
    cluster.note(format!("the old release is refused: {}", node.last_words()));
    start_with(node, &new)
}

/// Starts a stopped node with another program.
pub fn start_with(node: &Node, program: &Path) -> anyhow::Result<()> {
    program.clone_into(&mut node.program.lock().expect("no holder panics"));
    node.start()
}

fn backup_settings(cluster: &Cluster) -> anyhow::Result<String> {
    let folder = cluster.contact().dir.with_file_name("backups");
    std::fs::create_dir_all(&folder)?;
    let folder = toml::Value::String(folder.display().to_string());
    Ok(format!("backup.to = {folder}"))
}
