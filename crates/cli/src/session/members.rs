//! Questions to single members. The command's node relays them over its links, so one address or socket is enough. A
//! member that it can't relay to is asked directly, as when the link is down.

use serde::de::DeserializeOwned;
use serde_json::Value;
use torc_frontends::http::api::{ClusterView, NodeLiveness, NodeRow, NodeState};
use torc_host::config::{HTTP_PORT, join_host};
use torc_host::http_client::{Answer, Credentials, Endpoint};

use super::{Session, json_in, typed};
use crate::client::{Client, percent};
use crate::failure::{CallError, Failure, Intent};

/// A way to the members that `/v1/cluster` lists. Threads may share it.
pub(crate) struct Members {
    relay: Endpoint,
    credentials: Credentials,
}

impl Members {
    /// Reaches the members through the node that the session has asked last.
    pub(crate) fn of(session: &Session) -> Self {
        Self {
            relay: session.nodes.endpoint().clone(),
            credentials: session.nodes.credentials().clone(),
        }
    }

    /// A member's answer to a GET of a path.
    pub(crate) fn ask(&self, node: &NodeRow, path: &str) -> Result<Value, Failure> {
        let answer = self.relayed(node, path).or_else(|why| {
            // There is no direct request if the relay is an admin socket: its keyless access holds only at its own
            // node.
            let direct = self.relay.at(http_address(node)).ok_or(CallError::NotSent(why))?;
            Client::probe(&direct, &self.credentials, path)
        });
        match answer {
            Ok(answer) if answer.status == 200 => json_in(&answer, path),
            Ok(answer) => Err(Failure::answered(&answer)),
            Err(error @ CallError::Lost(_)) => Err(Failure::unanswered(error, Intent::Read)),
            Err(error) => Err(Failure::local("unreachable", error.to_string())),
        }
    }

    /// A member's answer to a GET, parsed as one of the API's documents.
    pub(crate) fn read<T: DeserializeOwned>(&self, node: &NodeRow, path: &str) -> Result<T, Failure> {
        typed(&self.ask(node, path)?)
    }

    /// Reads a document from several members concurrently, so that their timeouts overlap.
    pub(crate) fn read_each<'a, T: DeserializeOwned + Send>(
        &self,
        nodes: impl Iterator<Item = &'a NodeRow>,
        path: &str,
    ) -> Vec<(String, Result<T, Failure>)> {
        std::thread::scope(|scope| {
            let ask = |node: &'a NodeRow| scope.spawn(move || (node.name.clone(), self.read(node, path)));
            let asked = Vec::from_iter(nodes.map(ask));
            asked.into_iter().filter_map(|asked| asked.join().ok()).collect()
        })
    }

    /// The member's own answer, or why the relay has none.
    fn relayed(&self, node: &NodeRow, path: &str) -> Result<Answer, String> {
        let query = percent::query(&[("node", Some(node.name.clone()))]);
        let get = |path: &str| {
            let answer = Client::probe(&self.relay, &self.credentials, &format!("{path}{query}"));
            answer.map_err(|error| error.to_string())
        };
        let answer = get(path)?;
        // A failure of the relay has the same statuses as a member's refusal. No member refuses /healthz, so that
        // request tells the two apart.
        if matches!(answer.status, 200 | 401 | 403) || get("/healthz")?.status == 200 {
            Ok(answer)
        } else {
            Err(Failure::answered(&answer).message().to_owned())
        }
    }
}

/// `HOST:PORT` of a listed member's HTTP port.
pub(crate) fn http_address(node: &NodeRow) -> String {
    join_host(
        node.host.trim_matches(['[', ']']),
        node.base_port.saturating_add(HTTP_PORT),
    )
}

/// The members that were not removed.
pub(crate) fn listed(cluster: &ClusterView) -> impl Iterator<Item = &NodeRow> {
    cluster.nodes.iter().filter(|node| node.state != NodeState::Removed)
}

/// The members that gossip has alive.
pub(crate) fn alive(cluster: &ClusterView) -> impl Iterator<Item = &NodeRow> {
    cluster.nodes.iter().filter(|node| node.liveness == NodeLiveness::Alive)
}

/// The members of a machine.
///
/// # Errors
/// It has none.
pub(crate) fn on_machine<'a>(cluster: &'a ClusterView, machine: &str) -> Result<Vec<&'a NodeRow>, Failure> {
    let nodes = Vec::from_iter(listed(cluster).filter(|node| node.machine == machine));
    if nodes.is_empty() {
        let message = format!("no member is on a machine named '{machine}'; `torc cluster status` lists them");
        return Err(Failure::local("not_found", message));
    }
    Ok(nodes)
}
