//! The keys of an available bucket are counted, and listed in pages of the largest size.

use anyhow::{Context, ensure};
use serde::Deserialize;

use super::{Bench, Connection, Loaded};
use crate::server::Kind;

#[derive(Deserialize)]
struct Page {
    items: Vec<serde::de::IgnoredAny>,
    next: Option<String>,
}

pub(super) fn measure(bench: &Bench) -> anyhow::Result<()> {
    let cluster = Loaded::new(bench, Kind::TorcDev)?;
    let complete = |keys: u64| {
        // The light load has keys too.
        ensure!(keys >= cluster.generator.keys, "only {keys} keys were found");
        Ok(keys)
    };
    cluster.time("DBSIZE", || complete(count(&cluster)?))?;
    cluster.time("listing over HTTP", || complete(list(&cluster)?))
}

fn count(cluster: &Loaded) -> anyhow::Result<u64> {
    let mut connection = Connection::open(&cluster.server.addresses[1], 0)?;
    Ok(connection.ask(&["DBSIZE"])?.parse()?)
}

fn list(cluster: &Loaded) -> anyhow::Result<u64> {
    let first = format!("http://{}/v1/keys/redis?limit=1000", cluster.server.http[1]);
    let mut keys = 0;
    let mut next = Some(first.clone());
    while let Some(url) = next {
        let answer = cluster.client.get(&url).map_err(anyhow::Error::msg)?;
        let page: Page = serde_json::from_slice(&answer.body).with_context(|| answer.text())?;
        keys += page.items.len() as u64;
        next = page.next.map(|cursor| format!("{first}&start={cursor}"));
    }
    Ok(keys)
}
