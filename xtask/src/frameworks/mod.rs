//! `cargo xtask frameworks`: real frameworks and clients work on `torc dev --redis consistent` while nodes die.
//!
//! Each program in `xtask/frameworks` talks to the two nodes that do not lead, kills the leader in the middle of its
//! work, and checks its own results exactly. Then the node is started again, and the next program has its turn.
//! In `failover`, the clients' own node dies too. In `secured`, clients connect with TLS and a key.

mod failover;
mod secured;
mod subject;
mod tools;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde_json::Value;

use crate::children;
use crate::client::Client;
use crate::server::{self, Durability, Kind, Server};
use tools::Tools;

const PROGRAMS: &[&str] = &[
    "with_lock.py",
    "with_redlock.js",
    "with_flask_limiter.py",
    "with_django.py",
    "with_channels.py",
    "with_socket_io.js",
    "with_rq.py",
    "with_celery.py",
    "with_bullmq.js",
];
const FAILOVER: &str = "failover";
const SECURED: &str = "secured";

const PROGRAM_TIME_MAX: Duration = Duration::from_secs(300);
const HEALING_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Default, clap::Args)]
pub struct Options {
    /// Only the programs whose names contain this, such as `celery` or `failover`.
    #[arg(default_value = "", hide_default_value = true)]
    only: String,
    /// A `torc` to use in place of this tree's.
    #[arg(long, value_name = "BIN")]
    torc: Option<PathBuf>,
}

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let programs: Vec<_> = PROGRAMS.iter().filter(|name| name.contains(&options.only)).collect();
    let [has_failover, has_secured] = [FAILOVER, SECURED].map(|name| name.contains(&options.only));
    ensure!(
        has_failover || has_secured || !programs.is_empty(),
        "no such program; there are {}, {FAILOVER}, {SECURED}",
        PROGRAMS.join(", ")
    );
    let tools = Tools::install(root)?;
    let torc = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    if !programs.is_empty() {
        kill_leaders(&programs, &tools, &torc)?;
    }
    if has_failover {
        failover::run(&tools, &torc)?;
    }
    if has_secured {
        secured::run(&tools, &torc)?;
    }
    Ok(())
}

fn kill_leaders(programs: &[&&str], tools: &Tools, torc: &Path) -> anyhow::Result<()> {
    let mut server = Server::start(
        Kind::TorcDevAsRedis,
        torc,
        &tools.emptied("cluster")?,
        Durability::Always,
    )?;
    for name in programs {
        let started = Instant::now();
        let leader = take_turn(&mut server, name, tools)
            .with_context(|| format!("{name} failed; the logs are below {}", tools.folder.display()))?;
        println!(
            "{name}: ok in {:.1} s; it killed n{}",
            started.elapsed().as_secs_f32(),
            leader + 1
        );
    }
    Ok(())
}

/// Says which node was killed.
fn take_turn(server: &mut Server, program: &str, tools: &Tools) -> anyhow::Result<usize> {
    let mut urls: Vec<_> = server
        .addresses
        .iter()
        .map(|address| format!("redis://{address}"))
        .collect();
    let flushed = children::ask("redis-cli", &["-u", &urls[0], "FLUSHDB"]);
    ensure!(flushed.as_deref() == Some("OK"), "FLUSHDB answered {flushed:?}");
    let (leader, term) = settled_leader(server)?;
    urls.remove(leader);

    let (mut command, folder) = (tools.command(program), tools.emptied("program")?);
    command
        .current_dir(&folder)
        .env("REDIS_URLS", urls.join(" "))
        .env("LEADER_PID", server.pids[leader].to_string());
    children::run_aside(&mut command, &folder.join("output.txt"), PROGRAM_TIME_MAX)?;

    ensure!(group(server, leader).is_none(), "the leader is still alive");
    let new_term = group(server, (leader + 1) % 3).and_then(|group| group["copy"]["term"].as_u64());
    ensure!(new_term > Some(term), "no other node has taken over");
    server.start_node(leader)?;
    settled_leader(server).map(|_| leader)
}

/// The leader and its term, once all nodes name the same and have a whole copy.
fn settled_leader(server: &Server) -> anyhow::Result<(usize, u64)> {
    let is_settled = |group: &Value| group["state"] == "serving" && group["copy"]["whole"] == true;
    let started = Instant::now();
    loop {
        let groups = [0, 1, 2].map(|node| group(server, node).unwrap_or_default());
        if groups
            .iter()
            .all(|group| is_settled(group) && group["leader"] == groups[0]["leader"])
        {
            let leader = (0..3).find(|node| groups[0]["leader"] == format!("n{}", node + 1));
            return leader
                .zip(groups[0]["copy"]["term"].as_u64())
                .context("the status names no leader and term");
        } else if started.elapsed() > HEALING_TIME_MAX {
            bail!("the group has not settled: {}", Value::from(groups));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// What a node says of the group behind database 0, if it answers.
fn group(server: &Server, node: usize) -> Option<Value> {
    let status = Client::new()
        .json("GET", &format!("http://{}/v1/status", server.http[node]), None)
        .ok()?;
    status["groups"]
        .as_array()?
        .iter()
        .find(|group| group["bucket"] == "redis")
        .cloned()
}
