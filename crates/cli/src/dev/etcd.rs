//! `torc dev --etcd`: the bucket `etcd`, and a port for it at each node.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use toml::{Table, Value};
use torc_host::config::ETCD_PORT;

use super::cluster_file::Entry;
use super::ready;
use crate::client::paths::bucket_path;

const BUCKET: &str = "etcd";
const BUCKET_TIME_MAX: Duration = Duration::from_secs(30);
const ASK_EVERY: Duration = Duration::from_millis(20);

fn is_ours(port: &Value) -> bool {
    port.as_str()
        .and_then(|text| text.split_once('='))
        .is_some_and(|(_, bucket)| bucket == BUCKET)
}

/// True if a node's file has a port for the bucket.
pub(crate) fn is_configured(file: &Table) -> bool {
    let ports = file.get("etcd").and_then(|etcd| etcd.get("ports")?.as_array());
    ports.is_some_and(|ports| ports.iter().any(is_ours))
}

/// Adds the bucket and its port to a node's file. Other buckets and ports stay.
pub(crate) fn configure(file: &mut Table, base_port: u16) -> anyhow::Result<()> {
    let section = file.entry("etcd").or_insert_with(|| Table::new().into());
    let ports = list_in(section.as_table_mut().context("`etcd` is no section")?, "ports")?;
    ports.retain(|port| !is_ours(port));
    ports.push(format!("{}={BUCKET}", base_port + ETCD_PORT).into());
    let buckets = list_in(file, "buckets")?;
    if !(buckets.iter()).any(|bucket| bucket.get("name").and_then(Value::as_str) == Some(BUCKET)) {
        let fields = [("name", BUCKET), ("api", "etcd")];
        buckets.push(Table::from_iter(fields.map(|(name, value)| (name.into(), value.into()))).into());
    }
    Ok(())
}

fn list_in<'a>(table: &'a mut Table, name: &str) -> anyhow::Result<&'a mut Vec<Value>> {
    let list = table.entry(name).or_insert_with(|| Value::Array(Vec::new()));
    list.as_array_mut().with_context(|| format!("`{name}` is no list"))
}

/// Waits until all nodes know the bucket. A cluster that was founded without it creates it once it serves.
pub(crate) async fn wait_for_bucket(nodes: &[Entry]) -> anyhow::Result<()> {
    let until = Instant::now() + BUCKET_TIME_MAX;
    for node in nodes.iter().filter(|node| node.etcd.is_some()) {
        while ready::ask(node, &bucket_path(BUCKET)).await.is_err() {
            ensure!(
                Instant::now() < until,
                "--etcd: there is no bucket '{BUCKET}'; if it was dropped, `torc bucket create {BUCKET} --api etcd` \
                 makes it again"
            );
            tokio::time::sleep(ASK_EVERY).await;
        }
    }
    Ok(())
}

pub(crate) fn print_endpoints(nodes: &[Entry]) {
    let endpoints = Vec::from_iter(nodes.iter().filter_map(|node| node.etcd.as_deref()));
    if !endpoints.is_empty() {
        println!(
            "etcdctl finds it after: export ETCDCTL_ENDPOINTS={}",
            endpoints.join(",")
        );
    }
}
