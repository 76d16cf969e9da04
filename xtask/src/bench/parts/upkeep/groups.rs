//! A consistent bucket's group is copied to a node that has lost its disk, and is then split in two.

use serde_json::Value;

use super::{Bench, Loaded, start};
use crate::server::Kind;

const BUCKET: &str = "redis";
/// The index of the node that loses its disk.
const WIPED: usize = 2;

pub(super) fn measure(bench: &Bench) -> anyhow::Result<()> {
    let server = start(bench, Kind::TorcDevAsRedis)?;
    server.split(BUCKET, 1)?;
    let mut cluster = Loaded::on(bench, server)?;
    let keys = cluster.generator.keys;

    cluster.server.wipe_node(WIPED)?;
    let is_whole = |cluster: &Loaded| groups(cluster, WIPED).first()?["copy"]["whole"].as_bool();
    let is_written = |cluster: &Loaded| cluster.metric(WIPED, "torc_store_records_written_total") > 0.0;
    cluster.until("the snapshot transfer begins", is_written)?;
    cluster.time("snapshot transfer", || {
        cluster.until("the snapshot transfer ends", |cluster| is_whole(cluster) == Some(true))?;
        Ok(keys)
    })?;
    cluster.until("the group has its voters", |cluster| are_serving(cluster, 1))?;

    cluster.server.order(&format!("bucket set {BUCKET} --groups 2"))?;
    let has_child = |cluster: &Loaded| groups(cluster, 0).iter().filter(|it| it["leader"].is_string()).count() == 2;
    cluster.until("the new group has a leader", has_child)?;
    cluster.time("split", || {
        cluster.until("the split ends", |cluster| are_serving(cluster, 2))?;
        Ok(keys / 2)
    })
}

/// The bucket's groups as a node sees them; none if it does not answer.
fn groups(cluster: &Loaded, node: usize) -> Vec<Value> {
    let status = cluster.get(node, "/v1/status").unwrap_or_default();
    let all = status["groups"].as_array().into_iter().flatten();
    all.filter(|group| group["bucket"] == BUCKET).cloned().collect()
}

fn are_serving(cluster: &Loaded, count: usize) -> bool {
    let groups = groups(cluster, 0);
    groups.len() == count && groups.iter().all(|group| group["state"] == "serving")
}
