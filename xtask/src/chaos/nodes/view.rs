//! The state of the cluster, as one node reports it.

use serde::Deserialize;
use serde_json::Value;

use super::node::Node;

/// `GET /v1/cluster`.
#[derive(Debug, Default, Deserialize)]
pub struct View {
    pub state: String,
    pub leader: Option<String>,
    /// The leader of the bucket `strong`, where a round has asked for it.
    #[serde(skip)]
    pub strong_leader: Option<String>,
    pub nodes: Vec<Row>,
    pub blocked: Value,
}

/// A member in a [`View`].
#[derive(Debug, Deserialize)]
pub struct Row {
    pub name: String,
    pub state: String,
    pub capacity: u64,
    pub to_take: u64,
    pub to_give: u64,
}

impl View {
    pub fn row(&self, node: &Node) -> Option<&Row> {
        self.nodes
            .iter()
            .find(|row| row.name == node.name && row.state != "removed")
    }

    /// Copies that have yet to come or go.
    pub fn moves(&self) -> u64 {
        let sum = |of: fn(&Row) -> u64| self.nodes.iter().map(of).sum::<u64>();
        sum(|row| row.to_take).max(sum(|row| row.to_give))
    }
}
