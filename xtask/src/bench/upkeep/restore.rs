//! A bucket is exported and imported, and backed up and restored. The copies get new names, so their records come in
//! another order than they are stored in.

use serde_json::{Value, json};

use super::{Bench, Loaded, Row};
use crate::server::Kind;

pub(super) fn of_available(bench: &Bench) -> anyhow::Result<Vec<Row>> {
    let cluster = Loaded::new(bench, Kind::TorcDevThatFails)?;
    measure(cluster, "available", &json!({"conflict": "lww"}))
}

pub(super) fn of_consistent(bench: &Bench) -> anyhow::Result<Vec<Row>> {
    let cluster = Loaded::new(bench, Kind::TorcDevAsRedis)?;
    measure(cluster, "consistent", &json!({"mode": "consistent"}))
}

/// `settings` are those of the bucket that is imported into.
fn measure(mut cluster: Loaded, mode: &str, settings: &Value) -> anyhow::Result<Vec<Row>> {
    let keys = cluster.generator.keys;
    cluster.server.order("export redis --output export.jsonl")?;
    cluster.server.order("backup now --rate 0")?;

    let url = format!("http://{}/v1/buckets/imported", cluster.server.http[0]);
    cluster.client.json("PUT", &url, Some(settings))?;
    let import = cluster.time(&format!("import, {mode}"), 0.5, |cluster| {
        cluster.server.order("import imported export.jsonl").map(|()| keys)
    })?;

    let words = "restore latest --bucket redis --as restored --yes";
    let restore = cluster.time(&format!("restore, {mode}"), 1.0, |cluster| {
        cluster.server.order(words).map(|()| keys)
    })?;
    Ok(vec![import, restore])
}
