//! A fourth node joins and leaves, and a node is rebuilt on an empty disk. A move counts from its plan to the end of
//! its cleanup.

use super::{Bench, Loaded};
use crate::server::Kind;

/// The index of the node that joins.
const FOURTH: usize = 3;
/// The index of the node that loses its disk.
const WIPED: usize = 2;

pub(super) fn measure(bench: &Bench) -> anyhow::Result<()> {
    let mut cluster = Loaded::new(bench, Kind::TorcDev)?;
    let keys = cluster.generator.keys;
    // Each of four nodes holds three quarters of the keys.
    let moved = keys * 3 / 4;

    cluster.server.add_node()?;
    cluster.until("partitions move", |cluster| is_moving(cluster) == Some(true))?;
    cluster.time("join", || until_at_rest(&cluster).map(|()| moved))?;

    cluster.server.order("cluster leave n4 --yes --no-wait")?;
    cluster.until("partitions move", |cluster| is_moving(cluster) == Some(true))?;
    cluster.time("leave", || until_at_rest(&cluster).map(|()| moved))?;
    cluster.until("the node ends", |cluster| cluster.get(FOURTH, "/v1/status").is_err())?;

    cluster.server.wipe_node(WIPED)?;
    cluster.until("the rebuild begins", |cluster| {
        cluster.metric(WIPED, "torc_rebuilt_records_total") > 0.0
    })?;
    cluster.time("rebuild", || {
        cluster.until("the rebuild ends", |cluster| {
            let status = cluster.get(WIPED, "/v1/status");
            status.is_ok_and(|status| status["transfers"].as_array().is_some_and(Vec::is_empty))
        })?;
        Ok(keys)
    })
}

fn until_at_rest(cluster: &Loaded) -> anyhow::Result<()> {
    cluster.until("the moves end", |cluster| is_moving(cluster) == Some(false))
}

/// `None` if the first node does not answer.
fn is_moving(cluster: &Loaded) -> Option<bool> {
    let view = cluster.get(0, "/v1/cluster").ok()?;
    let has_moves = |node: &serde_json::Value| ["to_take", "to_clear"].iter().any(|count| node[count] != 0);
    Some(view["nodes"].as_array()?.iter().any(has_moves))
}
