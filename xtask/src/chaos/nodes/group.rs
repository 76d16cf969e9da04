//! The group of a consistent bucket, as its nodes describe it.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::{Cluster, REST_TIME_MAX};
use super::node::Node;
use crate::base::retry::retry_for;

#[derive(Debug, Deserialize)]
struct Group {
    bucket: String,
    state: String,
    leader: Option<String>,
    voters: Vec<String>,
    #[serde(rename = "homes")]
    replicas: BTreeSet<String>,
    copy: Value,
}

pub fn leader(cluster: &Cluster, bucket: &str) -> Option<String> {
    seen_by(cluster.contact(), bucket).ok()?.leader
}

/// Waits until the voters are the replicas and all are caught up: only then may the next disk be lost. The leader comes
/// first.
pub fn await_rest<'a>(cluster: &'a Cluster, bucket: &str) -> anyhow::Result<Vec<&'a Node>> {
    let check = || {
        let Group { leader, replicas, .. } = seen_by(cluster.contact(), bucket)?;
        let mut nodes = cluster.members();
        nodes.retain(|node| replicas.contains(&node.name));
        nodes.sort_by_key(|node| Some(&node.name) != leader.as_ref());
        for node in &nodes {
            let mut group = seen_by(node, bucket)?;
            group.voters.sort();
            let agrees = group.leader == leader && group.voters.iter().eq(&replicas);
            ensure!(
                agrees && group.state == "serving" && group.copy["whole"] == true,
                "{} says {group:?}",
                node.name
            );
        }
        Ok(nodes)
    };
    retry_for(REST_TIME_MAX, check).with_context(|| format!("the group of {bucket} does not come to rest"))
}

/// Like `await_rest`, for all groups of a split bucket.
pub fn await_all(cluster: &Cluster, bucket: &str) -> anyhow::Result<()> {
    let check = || {
        for node in cluster.members() {
            let groups: Vec<Group> = serde_json::from_value(node.ask("/v1/status")?["groups"].take())?;
            let restless = (groups.iter()).find(|group| group.bucket == bucket && group.state != "serving");
            ensure!(restless.is_none(), "{} says {restless:?}", node.name);
        }
        Ok(())
    };
    retry_for(REST_TIME_MAX, check).with_context(|| format!("the groups of {bucket} do not come to rest"))
}

fn seen_by(node: &Node, bucket: &str) -> anyhow::Result<Group> {
    let groups: Vec<Group> = serde_json::from_value(node.ask("/v1/status")?["groups"].take())?;
    groups
        .into_iter()
        .find(|group| group.bucket == bucket)
        .with_context(|| format!("there is no bucket {bucket}"))
}
