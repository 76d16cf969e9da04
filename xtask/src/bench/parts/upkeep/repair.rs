//! A node is cut off while clients write, and catches up. There are no hints, since all three nodes are replicas. The
//! time counts from the end of the cut, and is compared with that of the cut.

use std::time::Instant;

use serde_json::{Value, json};

use super::{Bench, Loaded};
use crate::bench::measuring::connection::Connection;
use crate::server::Kind;

/// The index of the node that is cut off.
const BEHIND: usize = 2;

pub(super) fn measure(bench: &Bench) -> anyhow::Result<()> {
    let mut cluster = Loaded::new(bench, Kind::TorcDevThatFails)?;
    catch_up(&mut cluster, "repair", "missed:", |_| Ok(()))?;
    // In this case the coordinator forgets which writes the node has missed.
    catch_up(&mut cluster, "repair by Merkle trees alone", "lost:", |cluster| {
        cluster.server.kill_node(1)?;
        cluster.until("the node ends", |cluster| cluster.get(1, "/v1/status").is_err())?;
        cluster.server.start_node(1)?;
        cluster.until("the first node has a quorum again", |cluster| {
            let connection = Connection::open(&cluster.server.addresses[0], 0);
            connection.is_ok_and(|mut connection| connection.ask(&["SET", "light0", "value"]).is_ok())
        })
    })
}

/// Writes keys at the second node during a cut, and then does `meanwhile`.
fn catch_up(
    cluster: &mut Loaded,
    work: &str,
    prefix: &str,
    meanwhile: impl FnOnce(&mut Loaded) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    set_faults(cluster, &json!({"cut": ["n1", "n2"]}))?;
    let keys = cluster.generator.keys;
    let cut_at = Instant::now();
    cluster.generator.write(&cluster.server.addresses[1..BEHIND], prefix)?;
    // Two replicas take writes faster than three. At a ratio of 1, the node needs as long as it was away.
    cluster.written_per_second = keys as f64 / cut_at.elapsed().as_secs_f64();
    meanwhile(cluster)?;
    let written = |cluster: &Loaded| cluster.metric(BEHIND, "torc_store_records_written_total");
    let before = written(cluster);
    cluster.time(work, || {
        set_faults(cluster, &json!({}))?;
        cluster.until("the node catches up", |cluster| {
            written(cluster) >= before + keys as f64
        })?;
        Ok(keys)
    })
}

fn set_faults(cluster: &Loaded, faults: &Value) -> anyhow::Result<()> {
    let url = format!("http://{}/v1/faults", cluster.server.http[BEHIND]);
    cluster.client.json("POST", &url, Some(faults)).map(drop)
}
