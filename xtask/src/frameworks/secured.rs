//! Clients of a secured cluster: each with TLS and the key of a user that may only write database 0, as a plain, a
//! Sentinel and a Cluster client, by name and by IP address.
//!
//! A program gets its way to connect as an argument, and `HOST`, `PORT`, `CA_FILE`, `KEY` and `NAME` as variables. It
//! adds `NAME` to the set `done`, tries to publish, and prints the error.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::tools::Tools;
use crate::children;
use crate::server::{Durability, Kind, Server};

/// A name, and a program below `secured/`.
const CLIENTS: &[(&str, &str)] = &[
    ("redis-py", "redis_py.py"),
    ("ioredis", "ioredis_client.js"),
    ("node-redis", "node_redis.js"),
    ("go-redis", "go_redis/main.go"),
    ("jedis", "Secured.java"),
    ("lettuce", "Secured.java"),
];
const WAYS: [&str; 3] = ["plain", "sentinel", "cluster"];
const HOSTS: [&str; 2] = ["localhost", "127.0.0.1"];
const TIME_MAX: Duration = Duration::from_secs(120);

pub fn run(tools: &Tools, torc: &Path) -> anyhow::Result<()> {
    tools.build_go("secured/go_redis/main.go")?;
    tools.build_java("secured/Secured.java", "failover/java")?;
    let folder = tools.emptied("secured-cluster")?;
    let server = Server::start(Kind::TorcDevSecured, torc, &folder, Durability::Always)?;
    let (_, port) = server.addresses[1].split_once(':').context("an address has a port")?;
    let said = |command: &mut Command| {
        let output = folder.join("output.txt");
        children::run_aside(command.current_dir(&folder), &output, TIME_MAX)?;
        anyhow::Ok(std::fs::read_to_string(output)?)
    };
    let admin = |line: &str| {
        said(
            Command::new(torc)
                .args(["--addr", "unix:n1/admin.sock"])
                .args(line.split(' ')),
        )
    };
    admin("token new shop.key")?;
    admin("user create shop --grant write:redis --key-file shop.key")?;
    let key = std::fs::read_to_string(folder.join("shop.key"))?;

    for host in HOSTS {
        let redis_cli = |words: &[&str]| {
            let mut command = Command::new("redis-cli");
            command.args(["--tls", "--cacert", "ca.pem", "-h", host, "-p", port]);
            said(command.env("REDISCLI_AUTH", key.trim()).args(words))
        };
        for flag in ["-2", "-3", "-c"] {
            let user = redis_cli(&[flag, "ACL", "WHOAMI"])?;
            ensure!(user.trim() == "shop", "redis-cli {flag} at {host} said: {user}");
        }
        for ((client, program), way) in CLIENTS.iter().flat_map(|client| WAYS.map(|way| (client, way))) {
            let name = format!("{client} {way} at {host}");
            let mut command = tools.command(&format!("secured/{program}"));
            command.args([way, client]).env("CA_FILE", "ca.pem");
            command.envs([("HOST", host), ("PORT", port), ("KEY", key.trim()), ("NAME", &name)]);
            let error = said(&mut command).with_context(|| name.clone())?;
            ensure!(
                error.contains("'channels:forbidden'"),
                "{name} was not refused, or not by its grants: {error}"
            );
            ensure!(
                redis_cli(&["SISMEMBER", "done", &name])?.trim() == "1",
                "{name} has written nothing"
            );
            println!("{name}: ok");
        }
    }
    Ok(())
}
