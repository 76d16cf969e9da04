//! The security of a whole cluster: `torc cluster secure`, and what the other commands say about a secured one.
//!
//! A secured cluster has three kinds of secrets: the *token*, by which nodes trust one another, the CA by which clients
//! trust the nodes, and the users' keys. An *exception* is an entry of a node's `allow`, such as `plain_clients`.

use std::collections::BTreeMap;

use comfy_table::{Table, TableStyle};
use http::Method;
use serde_json::json;
use torc_frontends::http::api::{ClusterView, NodeSecurity, SecurePlan, SecureRequest};

use crate::failure::{Failure, Intent};
use crate::flags::consent::Consent;
use crate::session::Session;
use crate::session::members::{Members, alive};
use crate::terminal::print_line;

const SECURE: &str = "/v1/cluster/secure";
const SECURITY: &str = "/v1/security";

pub(super) const AFTER_REMOVAL: &str = "A removed node's disk holds the cluster's secrets. If it may be in other \
    hands, rotate the token, the CA (`torc tls rotate`) and the passwords, then check `torc user list` and `torc \
    cluster status`. After a new token nobody can tell that node of its removal, so turn it off.";
pub(super) const BEFORE_RESCUE: &str = "A rescue can undo the latest changes of users: a revoked key or grant may work \
    again. Check `torc user list` afterwards.";

/// `torc cluster secure`.
pub(super) fn secure(consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    let plan: SecurePlan = session.read(SECURE)?;
    let obstacles = plan.members.iter().filter_map(|member| {
        let obstacle = member.obstacle.as_ref()?;
        Some(format!("{}: {obstacle}", member.name))
    });
    let obstacles = Vec::from_iter(obstacles);
    if !session.json {
        let mut table = Table::new();
        table
            .load_style(TableStyle::new())
            .set_header(["member", "address", "ready"]);
        for member in &plan.members {
            let ready = if member.obstacle.is_none() { "yes" } else { "no" };
            table.add_row([member.name.as_str(), &member.address, ready]);
        }
        print_line(&table.trim_fmt());
    }
    if !obstacles.is_empty() {
        let message = format!("nothing was changed; {}", obstacles.join("; "));
        return Err(Failure::local("change_refused", message));
    }
    let question = "These members get the cluster's secrets, and none can start unsecured again. Are they all yours?";
    consent.ask(question, session.json)?;
    let request = json!(SecureRequest {
        epoch: Some(plan.epoch)
    });
    let done = session.send(Intent::Change, Method::POST, SECURE, &[], &request)?;
    let words = "The cluster is secured. `torc tls ca` prints its CA, and `torc user create` makes keys. Once `torc \
                 user list` shows no client without them, remove `anonymous` and `plain_clients` from `allow`.";
    session.tell(&done, words);
    Ok(())
}

/// True if the node says that it is secured.
pub(super) fn is_secured(session: &mut Session) -> bool {
    session.read(SECURITY).is_ok_and(|node: NodeSecurity| node.secured)
}

/// Lines with the tokens and exceptions of the live members. Members that agree share a line.
pub(super) fn lines(cluster: &ClusterView, session: &mut Session) -> Vec<String> {
    if !is_secured(session) {
        return Vec::new();
    }
    let mut nodes_by_fact: BTreeMap<(&str, String), Vec<String>> = BTreeMap::new();
    for (name, told) in Members::of(session).read_each::<NodeSecurity>(alive(cluster), SECURITY) {
        let facts = match told {
            Ok(node) if node.secured => vec![("Tokens", tokens(&node.tokens)), ("Exceptions", node.allow.join(", "))],
            Ok(_) => vec![("Tokens", "none; not secured".to_owned())],
            Err(_) => vec![("Tokens", "unknown".to_owned())],
        };
        for fact in facts.into_iter().filter(|(_, value)| !value.is_empty()) {
            nodes_by_fact.entry(fact).or_default().push(name.clone());
        }
    }
    let line =
        |((kind, value), nodes): ((&str, String), Vec<String>)| format!("{kind} of {}: {value}", nodes.join(", "));
    nodes_by_fact.into_iter().map(line).collect()
}

/// Lists the fingerprints of a node's tokens. Of several, the first is marked: the node's certificate is issued from
/// it.
fn tokens(fingerprints: &[String]) -> String {
    match fingerprints {
        [first, others @ ..] if !others.is_empty() => format!("{first} (issues), {}", others.join(", ")),
        _ => fingerprints.concat(),
    }
}
