//! `torc dev --database NUMBER=BUCKET`: sets Redis databases before the cluster is called ready.

use anyhow::bail;
use http::Method;
use serde_json::{Value, json};
use torc_frontends::http::api::Databases;

use super::cluster_file::Entry;
use crate::client::Client;
use crate::cluster::shared_buckets;

/// A database's number and its bucket.
pub type Database = (u8, String);

/// Reads `NUMBER=BUCKET`.
pub fn parse(text: &str) -> Result<Database, &'static str> {
    let parts = text.split_once('=');
    let database = parts.and_then(|(number, bucket)| Some((number.parse().ok()?, bucket.to_owned())));
    database.ok_or("write a number, `=` and a bucket, as in 2=default")
}

/// Asks a node to set them. It answers when all nodes know.
pub async fn set(databases: &[Database], node: &Entry) -> anyhow::Result<()> {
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
        Ok(answer) => bail!(
            "--database: {}",
            serde_json::from_slice::<Value>(&answer.body)?["message"]
        ),
        Err(why) => bail!("--database: {why}"),
    }
}
