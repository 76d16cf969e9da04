//! A bucket is exported and imported, and backed up and restored. Each copy goes into a new cluster, as the clients'
//! writes did: one that has data compacts more for each record. The copies get new names, so their records come in
//! another order than they are stored in.

use anyhow::Context;
use serde_json::{Value, json};

use super::{Bench, FOLDER, Loaded};
use crate::server::Kind;

pub(super) fn of_available(bench: &Bench) -> anyhow::Result<()> {
    measure(bench, Kind::TorcDevThatFails, "available", &json!({"conflict": "lww"}))
}

pub(super) fn of_consistent(bench: &Bench) -> anyhow::Result<()> {
    measure(
        bench,
        Kind::TorcDevAsRedis,
        "consistent",
        &json!({"mode": "consistent"}),
    )
}

/// `settings` are those of the bucket that is imported into.
fn measure(bench: &Bench, kind: Kind, mode: &str, settings: &Value) -> anyhow::Result<()> {
    let copies = bench.fresh("copies")?;
    let cluster = Loaded::new(bench, kind)?;
    let keys = cluster.generator.keys;
    cluster.server.order("export redis --output ../copies/export.jsonl")?;
    cluster.server.order("backup now --rate 0")?;
    let listed = cluster.get(0, "/v1/backup/list")?;
    let backup = listed["backups"][0]["id"].as_str().context("no backup is listed")?;

    let cluster = cluster.emptied(bench, kind, &copies.join("loaded"))?;
    let url = format!("http://{}/v1/buckets/imported", cluster.server.http[0]);
    cluster.client.json("PUT", &url, Some(settings))?;
    cluster.time(&format!("import, {mode}"), || {
        let words = "import imported ../copies/export.jsonl";
        cluster.server.order(words).map(|()| keys)
    })?;

    let cluster = cluster.emptied(bench, kind, &copies.join("imported"))?;
    std::fs::rename(copies.join("loaded/backups"), bench.data.join(FOLDER).join("backups"))?;
    let words = format!("restore {backup} --bucket redis --as restored --yes");
    cluster.time(&format!("restore, {mode}"), || {
        cluster.server.order(&words).map(|()| keys)
    })
}
