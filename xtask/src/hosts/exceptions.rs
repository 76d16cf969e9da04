//! Plain text from another host: refused with advice, but for the probes and what `allow` names.

use anyhow::ensure;

use super::capture::Capture;
use super::clients::Clients;
use super::network::Host;
use super::{HTTP_PORT, RESP_PORT, USER, await_rest};
use crate::children;

const ADVICE: &str = "torc tls ca";
const READ: &str = "/v1/kv/default/none";

/// `clients` speak TLS and have a key.
pub fn check(clients: Clients) -> anyhow::Result<()> {
    let network = clients.network;
    let [first, second, _] = &network.nodes;
    let plain = Clients {
        is_tls: false,
        ..clients
    };
    let unauthenticated = Clients { key: None, ..plain };
    for node in &network.nodes {
        refuses_plain_text(plain, node)?;
        expect(unauthenticated, node, "/healthz", 200, "")?;
        expect(unauthenticated, node, "/readyz", 200, "")?;
        expect(unauthenticated, node, "/metrics", 403, "tls_required")?;
        expect(Clients { key: None, ..clients }, node, READ, 401, "unauthenticated")?;
    }
    println!("hosts: plain text is refused at both ports, with advice; the probes are served");

    allow(second, "public_metrics")?;
    expect(unauthenticated, second, "/metrics", 200, "torc_secured")?;
    refuses_plain_text(plain, second)?;

    allow(first, "plain_clients")?;
    let capture = Capture::start(network, "plain-clients")?;
    expect(plain, first, READ, 404, "not_found")?;
    let answer = plain.redis(first, "ACL WHOAMI")?;
    ensure!(answer == USER, "with `plain_clients`, redis-cli is told: {answer}");
    expect(unauthenticated, first, READ, 401, "unauthenticated")?;
    expect(unauthenticated, first, "/metrics", 401, "unauthenticated")?;
    let traffic = capture.finish(network)?;
    for port in [HTTP_PORT, RESP_PORT] {
        let is_found = clients.key.is_some_and(|key| traffic.holds_at(port, key.as_bytes()));
        ensure!(
            is_found,
            "the search misses a key that was sent to port {port} in plain text"
        );
    }
    let list = clients.torc(first, "user list")?;
    let client = &network.clients.ip;
    let is_listed = list.contains(&format!("'{USER}' at {client} without TLS"));
    ensure!(
        is_listed,
        "`torc user list` does not show the client without TLS: {list}"
    );
    println!("hosts: `public_metrics` and `plain_clients` each allow what they name; `torc user list` shows who");
    Ok(())
}

fn refuses_plain_text(plain: Clients, node: &Host) -> anyhow::Result<()> {
    expect(plain, node, READ, 403, "tls_required")?;
    expect(plain, node, READ, 403, ADVICE)?;
    let unauthenticated = Clients { key: None, ..plain };
    let answer = unauthenticated
        .redis(node, "PING")
        .unwrap_or_else(|error| format!("{error:#}"));
    let is_helpful = answer.contains("--tls") && answer.contains(ADVICE);
    ensure!(is_helpful, "{} answers redis-cli without TLS: {answer}", node.name);
    Ok(())
}

fn expect(clients: Clients, node: &Host, path: &str, status: u16, words: &str) -> anyhow::Result<()> {
    let (got, body) = clients.curl(node, path)?;
    let is_right = got == status && body.contains(words);
    ensure!(
        is_right,
        "{} answers {path} with {got}, not with {status} and \"{words}\": {body}",
        node.name
    );
    Ok(())
}

fn allow(node: &Host, exception: &str) -> anyhow::Result<()> {
    node.run("systemctl stop torc")?;
    children::said(
        node.command("sh -c")
            .arg(format!("echo 'allow = [\"{exception}\"]' >>/etc/torc/torc.toml")),
    )?;
    node.run("systemctl start torc")?;
    await_rest(node)
}
