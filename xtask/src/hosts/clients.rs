//! curl, redis-cli and `torc`, run at the fourth host. They name the nodes by IP address.

use std::fs::File;

use anyhow::{Context, ensure};

use super::network::{Host, Network};
use super::{HTTP_PORT, RESP_PORT};
use crate::children;

/// Each key and each value begins with a mark, which the search of the traffic looks for.
pub const KEY_MARK: &str = "marked-key-9f3c1a";
pub const VALUE_MARK: &str = "marked-value-52be7d";
/// The file of the cluster's CA, in the shared folder.
pub const CA: &str = "ca.pem";
pub const PROFILE: &str = "profile.toml";
/// An available and a consistent bucket.
const BUCKETS: [&str; 2] = ["default", "strong"];

#[derive(Clone, Copy, Debug)]
enum Tool {
    Curl,
    RedisCli,
    Torc,
}

/// How the tools connect.
#[derive(Clone, Copy)]
pub struct Clients<'a> {
    pub network: &'a Network,
    /// With it, `torc` takes its addresses and its key from [`PROFILE`].
    pub is_tls: bool,
    pub key: Option<&'a str>,
}

impl Clients<'_> {
    /// Each tool writes a key into each bucket.
    pub fn write_all(self, node: &Host) -> anyhow::Result<()> {
        for (tool, bucket, key, value) in records() {
            let (answer, expected) = match tool {
                Tool::Curl => {
                    let request = format!("/v1/kv/{bucket}/{key} -X PUT -H Content-Type:text/plain -d {value}");
                    (self.curl(node, &request)?.0.to_string(), "204")
                }
                Tool::RedisCli => (
                    self.redis(node, &format!("TORC.USE {bucket}\nSET {key} {value}"))?,
                    "OK\nOK",
                ),
                Tool::Torc => {
                    self.torc(node, &format!("put {bucket} {key} {value}"))?;
                    continue;
                }
            };
            ensure!(
                answer == expected,
                "{tool:?} can't write {key} at {}: {answer}",
                node.name
            );
        }
        Ok(())
    }

    /// Each tool reads what it has written.
    pub fn read_all(self, node: &Host) -> anyhow::Result<()> {
        for (tool, bucket, key, value) in records() {
            let answer = match tool {
                Tool::Curl => self.curl(node, &format!("/v1/kv/{bucket}/{key}"))?.1,
                Tool::RedisCli => self.redis(node, &format!("TORC.USE {bucket}\nGET {key}"))?,
                Tool::Torc => self.torc(node, &format!("get {bucket} {key}"))?,
            };
            let is_right = answer.lines().last() == Some(&value);
            ensure!(is_right, "{tool:?} reads {key} at {} as: {answer}", node.name);
        }
        Ok(())
    }

    /// The status and the body. Flags may follow the path.
    pub fn curl(self, node: &Host, request: &str) -> anyhow::Result<(u16, String)> {
        let scheme = if self.is_tls { "https" } else { "http" };
        let ip = &node.ip;
        let words = format!("curl --disable -sS -w %{{http_code}} {scheme}://{ip}:{HTTP_PORT}{request}");
        let mut command = self.network.clients.command(&words);
        if self.is_tls {
            command.args(["--cacert", CA]);
        }
        if let Some(key) = self.key {
            self.network.share("header", &format!("Authorization: Bearer {key}"))?;
            command.args(["-H", "@header"]);
        }
        let said = children::said(&mut command)?;
        let (body, status) = said
            .split_at_checked(said.len().saturating_sub(3))
            .context("curl prints a status")?;
        Ok((status.parse()?, body.to_owned()))
    }

    /// The answers to these lines, errors too.
    pub fn redis(self, node: &Host, lines: &str) -> anyhow::Result<String> {
        self.redis_with(node, &format!("-p {RESP_PORT}"), lines)
    }

    /// Like `redis`, with these flags of redis-cli, which name the port.
    pub fn redis_with(self, node: &Host, flags: &str, lines: &str) -> anyhow::Result<String> {
        let mut command = self
            .network
            .clients
            .command(&format!("redis-cli -h {} {flags}", node.ip));
        if self.is_tls {
            command.args(["--tls", "--cacert", CA]);
        }
        self.network.share("commands", &format!("{lines}\n"))?;
        command.envs(self.key.map(|key| ("REDISCLI_AUTH", key)));
        children::said(command.stdin(File::open(self.network.folder.join("commands"))?))
    }

    pub fn torc(self, node: &Host, words: &str) -> anyhow::Result<String> {
        self.network.clients.run(&match self.is_tls {
            true => format!("torc --profile {PROFILE} {words}"),
            false => format!("torc --addr {}:{HTTP_PORT} {words}", node.ip),
        })
    }
}

/// Tool, bucket, key and value.
fn records() -> impl Iterator<Item = (Tool, &'static str, String, String)> {
    let record = |tool, bucket| {
        let [key, value] = [KEY_MARK, VALUE_MARK].map(|mark| format!("{mark}-{tool:?}-{bucket}"));
        (tool, bucket, key, value)
    };
    let tools = [Tool::Curl, Tool::RedisCli, Tool::Torc].into_iter();
    tools.flat_map(move |tool| BUCKETS.map(|bucket| record(tool, bucket)))
}
