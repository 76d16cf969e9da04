//! Secured nodes: TLS, keys, grants and their limits. Every test aims only at nodes that it has started.

mod authority;
mod certificates;
mod file_modes;
mod links;
mod revocation;
mod routes;
mod secrets;
mod securing;
mod unauthenticated;

use std::time::Duration;

use crate::harness::{Node, Settings, eventually};

/// Longer than a node takes to read its files again.
const WAIT: Duration = Duration::from_secs(40);

const OTHER_TOKEN: &str = "b4e1f7a09c3d5e826f10a7c4d92b6e385a0c7f1d4b9e26803f5a1c7d9e0b2468";

fn small(nodes: u16) -> Settings<'static> {
    Settings {
        nodes,
        top: "partitions = 16",
        ..Settings::default()
    }
}

#[track_caller]
fn await_log(node: &Node, words: &str) {
    eventually(&format!("{} logs '{words}'", node.name), WAIT, || {
        node.log().contains(words)
    });
}
