//! A bucket of each mode is exported and imported, and backed up and restored. The copies get new names, so their
//! records come in another order than they are stored in.

use serde_json::json;

use super::{Bench, Loaded, Row};
use crate::server::Kind;

pub(super) fn measure(bench: &Bench) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (kind, mode, settings) in [
        (Kind::TorcDevThatFails, "available", json!({"conflict": "lww"})),
        (Kind::TorcDevAsRedis, "consistent", json!({"mode": "consistent"})),
    ] {
        let mut cluster = Loaded::new(bench, kind)?;
        let keys = cluster.generator.keys;

        cluster.server.order("export redis --output export.jsonl")?;
        let url = format!("http://{}/v1/buckets/imported", cluster.server.http[0]);
        cluster.client.json("PUT", &url, Some(&settings))?;
        rows.push(cluster.time(&format!("import, {mode}"), 0.5, |cluster| {
            cluster.server.order("import imported export.jsonl").map(|()| keys)
        })?);

        cluster.server.order("bucket drop imported --yes")?;
        cluster.server.order("backup now --rate 0")?;
        let restore = "restore latest --bucket redis --as restored --yes";
        rows.push(cluster.time(&format!("restore, {mode}"), 1.0, |cluster| {
            cluster.server.order(restore).map(|()| keys)
        })?);
    }
    Ok(rows)
}
