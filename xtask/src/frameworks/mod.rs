//! `cargo xtask frameworks`: real frameworks and clients work on `torc dev` while nodes die.
//!
//! Each program in `xtask/frameworks` talks to the two nodes that do not lead, kills the leader in the middle of its
//! work, and checks its own results exactly. Then the node is started again, and the next program has its turn.
//! In `failover`, the clients' own node dies too. In `secured`, clients connect with TLS and a key.

mod failover;
mod secured;
mod subject;
mod tools;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::leader::Leader;
use crate::server::{self, Durability, Kind, Server};
use crate::{children, packages};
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
    "with_stream_groups.py",
    "with_taskiq.py",
    "with_faststream.py",
    "with_symfony.php",
    "go/with_asynq/main.go",
    "go/with_rueidis/main.go",
    "java/WithRedisson.java",
    "java/WithSpringSession.java",
    "with_memcached.py",
    "with_django_memcached.py",
    "with_monitoring.py",
    "like_redis.py",
    "like_redis_events.py",
    "like_redis_options.py",
    "like_memcached.py",
    "like_memcached_binary.py",
    "moving_in.py",
    "moving_in_cluster.py",
    "moving_in_logs.py",
    "moving_in_writes.py",
    MERGING_CACHES,
];
/// It gets a merging bucket as database 15, so it comes last.
const MERGING_CACHES: &str = "with_merging_caches.py";
/// The real servers that some programs compare with: their name there, conda-forge's package, and its version.
const SERVERS: [(&str, &str, &str); 4] = [
    ("redis-6", "redis-server", "6.2"),
    ("redis-7", "redis-server", "7.2"),
    ("redis-8", "redis-server", "8.8"),
    ("valkey", "valkey-server", "9.1"),
];
const FAILOVER: &str = "failover";
const SECURED: &str = "secured";
/// The bucket behind database 0.
const BUCKET: &str = "redis";
/// The bucket behind database 1 and the memcached port. Programs with `memcached` in their names kill its leader.
const MEMCACHED_BUCKET: &str = "strong";

const PROGRAM_TIME_MAX: Duration = Duration::from_secs(300);
const SPLIT_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default, clap::Args)]
pub struct Options {
    /// Only the programs whose names contain this, such as `celery` or `failover`.
    #[arg(default_value = "", hide_default_value = true)]
    only: String,
    /// A `torc` to use in place of this tree's.
    #[arg(long, value_name = "BIN")]
    torc: Option<PathBuf>,
    /// Split the programs' buckets over so many groups. The leader of the first is killed.
    #[arg(long, value_name = "COUNT")]
    groups: Option<u16>,
    /// Give each program a whole bucket, and split that while the program runs.
    #[arg(long, conflicts_with = "groups")]
    split_midway: bool,
}

/// Runs all programs.
pub fn check(root: &Path, split_midway: bool) -> anyhow::Result<()> {
    run(
        root,
        &Options {
            split_midway,
            ..Options::default()
        },
    )
}

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let is_wanted = |name: &str| name.to_lowercase().contains(&options.only.to_lowercase());
    let programs: Vec<_> = PROGRAMS.iter().filter(|name| is_wanted(name)).collect();
    let [has_failover, has_secured] = [FAILOVER, SECURED].map(is_wanted);
    ensure!(
        has_failover || has_secured || !programs.is_empty(),
        "no such program; there are {}, {FAILOVER}, {SECURED}",
        PROGRAMS.join(", ")
    );
    let tools = Tools::install(root)?;
    let torc = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    if !programs.is_empty() {
        kill_leaders(&programs, &tools, &torc, &real_servers(root)?, options)?;
    }
    if has_failover {
        failover::run(&tools, &torc)?;
    }
    if has_secured {
        secured::run(&tools, &torc)?;
    }
    Ok(())
}

/// Installs [`SERVERS`], and lists them as `name=path`.
fn real_servers(root: &Path) -> anyhow::Result<String> {
    let mut entries = Vec::new();
    for (name, package, version) in SERVERS {
        let program = format!("bin/{package}");
        let folder = packages::from_conda_forge(root, &format!("{package}={version}"), &program)?;
        entries.push(format!("{name}={}", folder.join(program).display()));
    }
    Ok(entries.join(" "))
}

fn kill_leaders(
    programs: &[&&str],
    tools: &Tools,
    torc: &Path,
    real_servers: &str,
    options: &Options,
) -> anyhow::Result<()> {
    programs.iter().try_for_each(|name| tools.prepare(name))?;
    let mut server = Server::start(
        Kind::TorcDevAsRedis,
        torc,
        &tools.emptied("cluster")?,
        Durability::Always,
    )?;
    if let Some(groups) = options.groups {
        [BUCKET, MEMCACHED_BUCKET]
            .iter()
            .try_for_each(|bucket| server.split(bucket, groups))?;
    }
    for name in programs {
        if **name == MERGING_CACHES {
            server.add_merging_database()?;
        }
        let started = Instant::now();
        let mut command = tools.command(name);
        command
            .env("TORC", torc.canonicalize()?)
            .env("REDIS_SERVERS", real_servers);
        let bucket = if name.contains("memcached") {
            MEMCACHED_BUCKET
        } else {
            BUCKET
        };
        if options.split_midway {
            server.make_whole(bucket)?;
        }
        let leader = take_turn(&mut server, bucket, command, tools, options)
            .with_context(|| format!("{name} failed; the logs are below {}", tools.folder.display()))?;
        println!(
            "{name}: ok in {:.1} s; it killed n{}",
            started.elapsed().as_secs_f32(),
            leader + 1
        );
    }
    Ok(())
}

/// Runs one program, and returns which node it has killed.
fn take_turn(
    server: &mut Server,
    bucket: &'static str,
    mut command: Command,
    tools: &Tools,
    options: &Options,
) -> anyhow::Result<usize> {
    let mut urls: Vec<_> = server
        .addresses
        .iter()
        .map(|address| format!("redis://{address}"))
        .collect();
    // A bucket has no leader before its first request.
    let database = format!("{}/{}", urls[0], u8::from(bucket == MEMCACHED_BUCKET));
    let flushed = children::ask("redis-cli", &["-u", &database, "FLUSHDB"]);
    ensure!(flushed.as_deref() == Some("OK"), "FLUSHDB answered {flushed:?}");
    let leader = Leader::settled(server, bucket)?;
    urls.remove(leader.node);
    let mut memcached = memcached_addresses(server)?;
    memcached.remove(leader.node);

    let folder = tools.emptied("program")?;
    command
        .current_dir(&folder)
        .env("REDIS_URLS", urls.join(" "))
        .env("MEMCACHED_ADDRESSES", memcached.join(" "))
        .env("LEADER_PID", server.pids[leader.node].to_string());
    let mut run = || children::run_aside(&mut command, &folder.join("output.txt"), PROGRAM_TIME_MAX);
    if options.split_midway {
        server.split_during(bucket, SPLIT_PAUSE, run)?;
    } else {
        run()?;
    }

    leader.revive(server).map(|()| leader.node)
}

/// A node's memcached port is two above its Redis port.
fn memcached_addresses(server: &Server) -> anyhow::Result<Vec<String>> {
    let beside = |redis: &String| {
        let redis: SocketAddr = redis.parse()?;
        Ok(SocketAddr::new(redis.ip(), redis.port() + 2).to_string())
    };
    server.addresses.iter().map(beside).collect()
}
