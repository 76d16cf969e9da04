//! The five steps that secure a running cluster, while the clients work. Securing it too early must be refused, and
//! afterwards no node gets in without TLS.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use torc_testkit::client::Client;

use super::upgrade::{serve, step};
use crate::base::retry::retry_for;
use crate::chaos::clients::strong::Strong;
use crate::chaos::clients::writer::Totals;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::connection::Connection;
use crate::chaos::nodes::node::{Node, Standing};
use crate::chaos::reporting::mark::Mark;

const EXCEPTIONS: [&str; 3] = ["plain_peers", "plain_clients", "anonymous"];
const WAIT_TIME_MAX: Duration = Duration::from_secs(120);

/// All members run this release, and the spare nodes the previous one.
pub fn run(cluster: &Cluster, strong: &Strong, tally: &Mutex<Totals>, marks: &mut Vec<Mark>) -> anyhow::Result<()> {
    let members = cluster.members();
    let (last, others) = members.split_last().context("a cluster has members")?;
    let token = last.draw_token()?;
    for node in &members {
        node.hold_tokens(&[&token])?;
        marks.push(restart(cluster, node, 1, &EXCEPTIONS)?);
    }
    for node in others {
        marks.push(restart(cluster, node, 2, &EXCEPTIONS[1..])?);
    }
    refuse_too_early(cluster, others[0], last)?;
    marks.push(restart(cluster, last, 2, &EXCEPTIONS[1..])?);
    marks.push(step(cluster, "step 3: the cluster is secured".to_owned(), || {
        retry_for(WAIT_TIME_MAX, || last.at_socket("cluster secure --yes")).map(drop)
    })?);
    serve(tally)?;
    ensure!(
        keyless_connections(last)? > 0,
        "`torc user list` shows no client without a key"
    );
    marks.push(step(cluster, "step 4: the clients get keys".to_owned(), || {
        cluster.access.create_users(&members)?;
        retry_for(WAIT_TIME_MAX, || {
            let count = keyless_connections(last)?;
            ensure!(count == 0, "{count} connections still have no key");
            Ok(())
        })
    })?);
    for node in &members {
        marks.push(restart(cluster, node, 5, &[])?);
    }
    members.iter().try_for_each(|node| check_closed(node))?;
    strong.drill(1)?;
    serve(tally)?;
    refuse_old_release(cluster)?;
    refuse_unsecured_start(cluster, last)
}

fn restart(cluster: &Cluster, node: &Node, number: u8, allow: &[&str]) -> anyhow::Result<Mark> {
    let what = format!(
        "step {number}: {} restarts with the token, and allows {allow:?}",
        node.name
    );
    step(cluster, what, || {
        node.stop()?;
        node.secure(allow);
        start(cluster, node)
    })
}

fn start(cluster: &Cluster, node: &Node) -> anyhow::Result<()> {
    node.configure(&cluster.members(), 1)?;
    node.start()
}

/// `laggard` is the only member that still takes plain links.
fn refuse_too_early(cluster: &Cluster, node: &Node, laggard: &Node) -> anyhow::Result<()> {
    let by_command = node.at_socket("cluster secure --yes").err();
    let by_command = format!("{:#}", by_command.context("the cluster was secured too early")?);
    // The command gives up when it sees the plan, so the node's own refusal needs a request without it.
    let mut socket = UnixStream::connect(node.dir.join("admin.sock"))?;
    socket.set_read_timeout(Some(WAIT_TIME_MAX))?;
    socket.write_all(
        b"POST /v1/cluster/secure HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
          Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}",
    )?;
    let mut by_node = String::new();
    socket.read_to_string(&mut by_node)?;
    ensure!(
        by_node.starts_with("HTTP/1.1 409"),
        "securing too early is answered: {by_node}"
    );
    let name = &laggard.name;
    for (refusal, subject) in [(by_command, format!("{name}: ")), (by_node, format!("'{name}'"))] {
        let is_helpful = refusal.contains(&subject) && refusal.contains("plain_peers");
        ensure!(
            is_helpful,
            "the refusal does not name {name} and `plain_peers`: {refusal}"
        );
    }
    let created = node.at_socket("user create early --grant admin");
    ensure!(created.is_err(), "a user was created before the cluster was secured");
    cluster.note(format!("step 3 is refused while {name} takes plain links"));
    Ok(())
}

/// The connections without a key at all members, as `torc user list` counts them.
fn keyless_connections(node: &Node) -> anyhow::Result<u64> {
    let list: Value = serde_json::from_str(&node.at_socket("--json user list")?)?;
    ensure!(list["unheard"] == json!([]), "not all members have answered: {list}");
    let lacking = list["lacking"]
        .as_array()
        .context("`torc user list` says who lacks a key")?;
    Ok(lacking
        .iter()
        .filter_map(|clients| clients["connections"].as_u64())
        .sum())
}

fn check_closed(node: &Node) -> anyhow::Result<()> {
    let name = &node.name;
    let security = node.ask("/v1/security")?;
    let is_closed = security["cluster_secured"] == true && security["allow"] == json!([]);
    ensure!(is_closed, "{name} says {security}");
    let answer = Client::new().get(&node.url("/v1/kv/default/any"));
    let is_refused = answer.as_ref().is_ok_and(|answer| answer.status == 401);
    ensure!(is_refused, "{name} answers a client without a key: {answer:?}");
    Connection::open(node).with_context(|| format!("{name} does not take TLS and a key"))?;
    Ok(())
}

fn refuse_old_release(cluster: &Cluster) -> anyhow::Result<()> {
    let new = cluster.contact().program();
    let mut spare = cluster.nodes().iter().filter(|node| node.standing() == Standing::Spare);
    let node = spare
        .find(|node| node.program() != new)
        .context("no node has the previous release")?;
    node.start_empty(&cluster.members(), 1)?;
    retry_for(WAIT_TIME_MAX, || {
        let words = node.last_words();
        ensure!(
            words.contains("takes only TLS"),
            "{} does not say why it can't join: {words}",
            node.name
        );
        Ok(())
    })?;
    let has_joined = cluster.view()?.row(node).is_some() || node.ask("/readyz").is_ok();
    ensure!(!has_joined, "{}, of the previous release, has joined", node.name);
    cluster.note(format!(
        "{}, of the previous release, can't join, and says why",
        node.name
    ));
    node.kill();
    Ok(())
}

fn refuse_unsecured_start(cluster: &Cluster, node: &Node) -> anyhow::Result<()> {
    node.stop()?;
    node.secure(&EXCEPTIONS);
    await_refusal(cluster, node).context("with `plain_peers`")?;
    node.settings.lock().expect("no holder panics").clear();
    await_refusal(cluster, node).context("without a token")?;
    cluster.note(format!(
        "{} starts neither without its token nor with plain_peers",
        node.name
    ));
    node.secure(&[]);
    start(cluster, node)?;
    cluster.await_rest()
}

fn await_refusal(cluster: &Cluster, node: &Node) -> anyhow::Result<()> {
    start(cluster, node)?;
    retry_for(WAIT_TIME_MAX, || {
        ensure!(node.has_ended(), "{} runs", node.name);
        Ok(())
    })?;
    node.kill();
    let words = node.last_words();
    ensure!(
        words.contains("cluster is secured"),
        "{} does not say why it has ended: {words}",
        node.name
    );
    Ok(())
}
