//! `DIR/cluster.json`: who runs where, for scripts and tests. Written by rename, so that a reader sees a whole file.

use std::path::Path;

use comfy_table::{Table, TableStyle};
use serde::{Deserialize, Serialize};
use torc_host::config::{DYNAMODB_PORT, ETCD_PORT, HTTP_PORT, MEMCACHED_PORT, PEER_PORT, RESP_PORT};
use torc_host::http_client::Endpoint;

use super::data_centres;
use super::plan::NodePlan;

/// One node of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs)]
pub(crate) struct Entry {
    pub name: String,
    pub pid: u32,
    pub dir: String,
    peer: String,
    pub http: String,
    pub resp: String,
    /// The address of the DynamoDB port, if the node is to serve it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dynamodb: Option<String>,
    /// The address of the memcached port, if the node is to serve it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    memcached: Option<String>,
    /// The address of etcd's port, if the node is to serve it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<String>,
    /// The path of the admin socket, which only a secured node has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    admin_socket: Option<String>,
    /// The data centre, if the node's configuration names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dc: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct ClusterFile {
    nodes: Vec<Entry>,
}

impl Entry {
    /// A node and the process that it runs in.
    pub(crate) fn new(node: &NodePlan, pid: u32) -> Self {
        Self {
            name: node.name.clone(),
            pid,
            dir: node.dir.display().to_string(),
            peer: node.address(PEER_PORT),
            http: node.address(HTTP_PORT),
            resp: node.address(RESP_PORT),
            dynamodb: node.serves_dynamodb().then(|| node.address(DYNAMODB_PORT)),
            memcached: node.serves_memcached().then(|| node.address(MEMCACHED_PORT)),
            etcd: node.serves_etcd().then(|| node.address(ETCD_PORT)),
            admin_socket: node.admin_socket().map(|path| path.display().to_string()),
            dc: node.dc(),
        }
    }

    /// The data centre in which it stands.
    pub(crate) fn dc(&self) -> &str {
        self.dc.as_deref().unwrap_or(data_centres::FIRST)
    }

    /// Where it answers this program without a key.
    pub(crate) fn endpoint(&self) -> Endpoint {
        match &self.admin_socket {
            Some(path) => Endpoint::Unix(path.into()),
            None => Endpoint::Plain(self.http.clone()),
        }
    }
}

/// Writes the file.
///
/// # Errors
/// The directory can't be written to.
pub(crate) fn write(dir: &Path, nodes: Vec<Entry>) -> std::io::Result<()> {
    let text = serde_json::to_string(&ClusterFile { nodes }).map_err(std::io::Error::other)?;
    let path = dir.join("cluster.json.new");
    std::fs::write(&path, text + "\n")?;
    std::fs::rename(path, dir.join("cluster.json"))
}

/// The nodes that the file named last; none if it can't be read.
pub(crate) fn read(dir: &Path) -> Vec<Entry> {
    let text = std::fs::read(dir.join("cluster.json")).unwrap_or_default();
    serde_json::from_slice(&text).map_or_else(|_| Vec::new(), |file: ClusterFile| file.nodes)
}

/// Prints nodes as a table. It has a column of data centres only if a node names one.
pub(crate) fn print(nodes: &[Entry]) {
    let has_dcs = nodes.iter().any(|node| node.dc.is_some());
    let mut table = Table::new();
    let titles = ["node", "pid", "HTTP", "Redis", "DynamoDB", "memcached", "directory"];
    let header = titles.into_iter().chain(has_dcs.then_some("dc"));
    table.load_style(TableStyle::new()).set_header(Vec::from_iter(header));
    for node in nodes {
        let pid = node.pid.to_string();
        let dynamodb = node.dynamodb.as_deref().unwrap_or("-");
        let memcached = node.memcached.as_deref().unwrap_or("-");
        let cells = [
            &*node.name,
            &pid,
            &node.http,
            &node.resp,
            dynamodb,
            memcached,
            &node.dir,
        ];
        table.add_row(Vec::from_iter(cells.into_iter().chain(has_dcs.then_some(node.dc()))));
    }
    println!("{}", table.trim_fmt());
}
