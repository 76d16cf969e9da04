//! The Redis databases of a development cluster. Before the cluster is called ready, `--database NUMBER=BUCKET` maps
//! them to buckets, and their modes are printed.

use anyhow::bail;
use http::Method;
use serde_json::json;
use torc_frontends::http::api::{BucketMode, BucketView, ClusterView, ConflictRule, Databases};
use torc_host::config::RedisMode;

use super::cluster_file::Entry;
use super::ready;
use crate::client::Client;
use crate::client::paths::bucket_path;
use crate::cluster::shared_buckets;
use crate::failure::Failure;

/// A database's number and its bucket.
pub(crate) type Database = (u8, String);

/// A node has refused the mapping of `--database`.
#[derive(Debug, thiserror::Error)]
#[error("--database: {0}")]
pub(crate) struct Refused(String);

impl Refused {
    fn of(failure: &Failure) -> Self {
        let message = failure.message();
        if failure.error["error"] != "no_such_bucket" {
            return Self(message.to_owned());
        }
        // The node's own advice needs a running cluster, and this one is about to stop.
        let cause = message.rsplit_once("; ").map_or(message, |(cause, _)| cause);
        Self(format!(
            "{cause}; start without --database, then run `torc bucket create BUCKET` and `torc cluster set-database \
             NUMBER BUCKET`"
        ))
    }
}

/// Reads `NUMBER=BUCKET`.
pub(crate) fn parse(text: &str) -> Result<Database, &'static str> {
    let parts = text.split_once('=');
    let database = parts.and_then(|(number, bucket)| Some((number.parse().ok()?, bucket.to_owned())));
    database.ok_or("write a number, `=` and a bucket, as in 2=default")
}

/// Asks a node to map these databases to their buckets. The node answers when all nodes know the mapping.
pub(crate) async fn set(databases: &[Database], node: &Entry) -> anyhow::Result<()> {
    let body = json!(Databases::from_iter(databases.to_vec())).to_string();
    match Client::send(&node.endpoint(), Method::POST, "/v1/cluster/databases", body.into()).await {
        Ok(answer) if answer.status == 204 => {
            if let Ok(answer) = Client::ask(&node.endpoint(), "/v1/cluster").await
                && let Ok(cluster) = serde_json::from_slice(&answer.body)
            {
                for warning in databases
                    .iter()
                    .filter_map(|(number, _)| shared_buckets(&cluster, *number))
                {
                    eprintln!("torc dev: warning: {warning}");
                }
            }
            Ok(())
        }
        Ok(answer) => Err(Refused::of(&Failure::answered(&answer)).into()),
        Err(why) => bail!("--database: {why}"),
    }
}

/// Says so if the bucket `redis` lacks the mode that `--redis` asks for. The node is asked, because a file without the
/// setting does not tell which default its cluster was founded with.
pub(crate) async fn warn_if_ignored(asked: RedisMode, node: &Entry) {
    let held = match describe("redis", node).await.map(|bucket| bucket.mode) {
        Some(BucketMode::Available) => RedisMode::Available,
        Some(BucketMode::Consistent) => RedisMode::Consistent,
        _ => return,
    };
    if held != asked {
        eprintln!(
            "torc dev: --redis is ignored: this cluster's bucket `redis` is {}, and keeps its mode; name a new --dir",
            held.name()
        );
    }
}

async fn describe(bucket: &str, node: &Entry) -> Option<BucketView> {
    serde_json::from_slice(&ready::ask(node, &bucket_path(bucket)).await.ok()?).ok()
}

/// Prints which databases are available, merging or consistent. The node is asked, because a reused directory keeps
/// its modes and mappings whatever the flags say. A database whose bucket the node does not describe is left out.
pub(crate) async fn print_modes(node: &Entry) {
    let Ok(body) = ready::ask(node, "/v1/cluster").await else {
        return;
    };
    let Ok(cluster) = serde_json::from_slice::<ClusterView>(&body) else {
        return;
    };
    let mut available = Vec::new();
    let mut merging = Vec::new();
    let mut consistent = Vec::new();
    for (number, name) in &cluster.databases {
        // The list of all buckets lacks those that are not used yet, and may wait for DynamoDB's tables.
        match describe(name, node).await.map(|bucket| (bucket.mode, bucket.conflict)) {
            Some((BucketMode::Available, ConflictRule::Merge)) => merging.push(*number),
            Some((BucketMode::Available, _)) => available.push(*number),
            Some((BucketMode::Consistent, _)) => consistent.push(*number),
            Some(_) | None => {}
        }
    }
    if !available.is_empty() {
        let label = label(&available);
        println!("{label}: available mode, which refuses INCR, lists and the like with WRONGMODE");
    }
    if !merging.is_empty() {
        let label = label(&merging);
        println!("{label}: available mode with merging, which has INCR and sets, but refuses lists and the like");
    }
    if let Some(&first) = consistent.first() {
        let label = label(&consistent);
        let advice = match first {
            0 => String::new(),
            _ => format!("; send SELECT {first} first"),
        };
        println!("{label}: consistent mode, which has INCR, lists and the like{advice}");
    }
}

/// Names databases by their ascending numbers, as in `Redis databases 1, 3-15`.
fn label(numbers: &[u8]) -> String {
    let mut ranges = Vec::new();
    for run in numbers.chunk_by(|a, b| a.abs_diff(*b) == 1) {
        ranges.push(match run {
            [first, .., last] => format!("{first}-{last}"),
            _ => run[0].to_string(),
        });
    }
    let noun = if numbers.len() == 1 { "database" } else { "databases" };
    format!("Redis {noun} {}", ranges.join(", "))
}
