//! The group of the bucket `strong`, as its nodes describe it.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::Value;

use crate::chaos::cluster::{Cluster, REST_TIME_MAX};
use crate::chaos::node::Node;
use crate::chaos::patiently;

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

pub fn leader(cluster: &Cluster) -> Option<String> {
    seen_by(cluster.contact()).ok()?.leader
}

/// Waits until the voters are the replicas and all are caught up: only then may the next disk be lost. The leader comes
/// first.
pub fn await_rest(cluster: &Cluster) -> anyhow::Result<Vec<&Node>> {
    let look = || {
        let Group { leader, replicas, .. } = seen_by(cluster.contact())?;
        let mut nodes = cluster.members();
        nodes.retain(|node| replicas.contains(&node.name));
        nodes.sort_by_key(|node| Some(&node.name) != leader.as_ref());
        for node in &nodes {
            let mut group = seen_by(node)?;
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
    patiently(REST_TIME_MAX, look).context("the group of strong does not come to rest")
}

fn seen_by(node: &Node) -> anyhow::Result<Group> {
    let groups: Vec<Group> = serde_json::from_value(node.ask("/v1/status")?["groups"].take())?;
    groups
        .into_iter()
        .find(|group| group.bucket == "strong")
        .context("there is no bucket strong")
}
