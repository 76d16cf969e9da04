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

use anyhow::{Context, ensure};

use crate::children;
use crate::leader::Leader;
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
/// The bucket behind database 0.
const BUCKET: &str = "redis";

const PROGRAM_TIME_MAX: Duration = Duration::from_secs(300);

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
    let leader = Leader::settled(server, BUCKET)?;
    urls.remove(leader.node);

    let (mut command, folder) = (tools.command(program), tools.emptied("program")?);
    command
        .current_dir(&folder)
        .env("REDIS_URLS", urls.join(" "))
        .env("LEADER_PID", server.pids[leader.node].to_string());
    children::run_aside(&mut command, &folder.join("output.txt"), PROGRAM_TIME_MAX)?;

    leader.revive(server).map(|()| leader.node)
}
