//! The leader of a consistent bucket on the three nodes of `torc dev`, for programs that kill it.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde_json::Value;
use torc_testkit::client::Client;

use crate::server::Server;

const HEALING_TIME_MAX: Duration = Duration::from_secs(60);

pub struct Leader {
    /// The leader's index in the lists of the [`Server`].
    pub node: usize,
    term: u64,
    bucket: &'static str,
}

impl Leader {
    /// Waits until all nodes name the same leader and have a whole copy.
    pub fn settled(server: &Server, bucket: &'static str) -> anyhow::Result<Self> {
        Self::settled_at(&server.http, bucket)
    }

    /// Like [`Self::settled`], for the nodes `n1` to `n3` with these HTTP addresses.
    pub fn settled_at(addresses: &[String], bucket: &'static str) -> anyhow::Result<Self> {
        let started = Instant::now();
        loop {
            let groups = [0, 1, 2].map(|node| group(&addresses[node], bucket).unwrap_or_default());
            let is_settled = |group: &Value| {
                group["state"] == "serving" && group["copy"]["whole"] == true && group["leader"] == groups[0]["leader"]
            };
            if groups.iter().all(is_settled) {
                let node = (0..3).find(|node| groups[0]["leader"] == format!("n{}", node + 1));
                let both = node.zip(groups[0]["copy"]["term"].as_u64());
                let (node, term) = both.context("the status names no leader and term")?;
                return Ok(Self { node, term, bucket });
            } else if started.elapsed() > HEALING_TIME_MAX {
                bail!("the group has not settled: {}", Value::from(groups));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Checks that the leader is dead and that another node has taken over, and starts it again.
    pub fn revive(&self, server: &mut Server) -> anyhow::Result<()> {
        ensure!(
            group(&server.http[self.node], self.bucket).is_none(),
            "the leader is still alive"
        );
        let other = group(&server.http[(self.node + 1) % 3], self.bucket);
        let term = other.and_then(|group| group["copy"]["term"].as_u64());
        ensure!(term > Some(self.term), "no other node has taken over");
        server.start_node(self.node)?;
        Self::settled(server, self.bucket).map(drop)
    }
}

/// What a node says of the bucket's group, if it answers.
fn group(address: &str, bucket: &str) -> Option<Value> {
    let url = format!("http://{address}/v1/status");
    let status = Client::new().json("GET", &url, None).ok()?;
    let mut groups = status["groups"].as_array()?.iter();
    groups.find(|group| group["bucket"] == bucket).cloned()
}
