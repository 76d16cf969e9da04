//! Readiness of a development cluster: each node serves, knows where the others are, and knows that the cluster group
//! (the Raft group that decides on members and buckets) has its voters. From then on one node of three may be killed,
//! and the cluster still decides.

use std::time::{Duration, Instant};

use anyhow::bail;
use bytes::Bytes;
use tokio::time::timeout;
use torc_core::cluster::voters_wanted;
use torc_frontends::http::api::{ClusterView, NodeLiveness, NodeRow, NodeState};
use torc_host::config::HTTP_PORT;

use super::cluster_file::Entry;
use crate::client::Client;

/// How long the nodes may take to become ready.
pub(crate) const TIME_MAX: Duration = Duration::from_secs(60);
/// How often the nodes are asked whether they are ready.
pub(crate) const POLL: Duration = Duration::from_millis(40);
/// A frozen node must not block the supervisor.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// Asks each node once.
///
/// # Errors
/// What is still missing at `give_up`.
pub(crate) async fn is_ready(nodes: &[Entry], give_up: Instant) -> anyhow::Result<bool> {
    for node in nodes {
        match check_alive(node, nodes).await {
            Ok(()) => {}
            Err(_) if Instant::now() < give_up => return Ok(false),
            Err(why) => bail!("{} is not ready after {} s: {why}", node.name, TIME_MAX.as_secs()),
        }
    }
    Ok(true)
}

async fn check_alive(node: &Entry, nodes: &[Entry]) -> Result<(), String> {
    ask(node, "/readyz").await?;
    let members = members(node).await?;
    for other in nodes {
        let port = |row: &NodeRow| row.base_port.saturating_add(HTTP_PORT);
        let is_it = |row: &NodeRow| row.name == other.name && other.http.ends_with(&format!(":{}", port(row)));
        if !members.iter().any(is_it) {
            return Err(format!("it does not know where {} is", other.name));
        }
    }
    let voters = members.iter().filter(|row| row.voter).count();
    let wanted = voters_wanted(members.iter().filter(|row| row.capacity != 0).count());
    // The missing voter may be a dead node, which is no fault of one that is added.
    if voters < wanted && members.iter().all(|row| row.liveness != NodeLiveness::Dead) {
        return Err(format!("the cluster group has {voters} of {wanted} voters"));
    }
    Ok(())
}

/// The members that a node knows.
///
/// # Errors
/// Why it does not say.
pub(crate) async fn members(node: &Entry) -> Result<Vec<NodeRow>, String> {
    let body = ask(node, "/v1/cluster").await?;
    let ClusterView { mut nodes, .. } = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
    nodes.retain(|row| row.state != NodeState::Removed);
    Ok(nodes)
}

/// The body of a node's answer to a GET.
///
/// # Errors
/// The node does not answer in time, or with another status than 200.
pub(crate) async fn ask(node: &Entry, target: &str) -> Result<Bytes, String> {
    match timeout(ANSWER_TIME_MAX, Client::ask(&node.endpoint(), target)).await {
        Ok(Ok(answer)) if answer.status == 200 => Ok(answer.body),
        Ok(Ok(answer)) => Err(String::from_utf8_lossy(&answer.body).trim().to_owned()),
        Ok(Err(why)) => Err(why.to_string()),
        Err(_) => Err("it does not answer".to_owned()),
    }
}
