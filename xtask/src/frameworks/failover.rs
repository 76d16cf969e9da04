//! Clients as the connection guide sets them up, all at once, while each node is killed in turn, the primary restarts,
//! and the primary leaves.
//!
//! Each client must advance, and nothing that it saw acknowledged may be lost. A restart and a leave must cost it no
//! error. Its longest pauses are shown and not judged: they depend on the machine.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal};

use super::BUCKET;
use super::subject::{Subject, Work};
use super::tools::Tools;
use crate::children::{self, Running};
use crate::leader::Leader;
use crate::server::{Durability, Kind, Server};

/// A name, a program below `failover/`, its argument, and what it does.
#[rustfmt::skip]
const SUBJECTS: &[(&str, &str, &str, Work)] = &[
    ("redis-py-sentinel", "redis_py.py", "sentinel", Work::Set),
    ("redis-py-cluster", "redis_py.py", "cluster", Work::Set),
    ("redis-py-haproxy", "redis_py.py", PROXY, Work::Set),
    ("ioredis-sentinel", "ioredis_client.js", "sentinel", Work::Set),
    ("ioredis-cluster", "ioredis_client.js", "cluster", Work::Set),
    ("go-redis-sentinel", "go_redis/main.go", "sentinel", Work::Set),
    ("go-redis-cluster", "go_redis/main.go", "cluster", Work::Set),
    ("glide-cluster", "glide_client.py", "cluster", Work::Set),
    ("jedis-sentinel", "java/Clients.java", "jedis-sentinel", Work::Set),
    ("jedis-cluster", "java/Clients.java", "jedis-cluster", Work::Set),
    ("lettuce-sentinel", "java/Clients.java", "lettuce-sentinel", Work::Set),
    ("lettuce-cluster", "java/Clients.java", "lettuce-cluster", Work::Set),
    ("celery", "celery_jobs.py", "sentinel", Work::Jobs),
    ("bullmq", "bullmq_jobs.js", "sentinel", Work::Jobs),
    ("sidekiq", "sidekiq_jobs.rb", "sentinel", Work::Jobs),
];
const PROXY: &str = "proxy";
/// The page with the configuration of HAProxy, which is tested as it stands there.
const PAGE: &str = include_str!("../../../docs/guide/connect.md");

const TIME_MAX: Duration = Duration::from_secs(120);
/// Clients work for this long after each event. The primary has followed the next leader by then.
const CALM_TIME: Duration = Duration::from_secs(3);

struct Trial<'a> {
    /// The clients are declared first, so that they end before the nodes.
    subjects: Vec<Subject>,
    server: Server,
    torc: &'a Path,
    folder: &'a Path,
    /// For each subject: its longest pause and its errors in each event.
    rows: Vec<String>,
    failures: Vec<String>,
}

pub fn run(tools: &Tools, torc: &Path) -> anyhow::Result<()> {
    tools.build_for_failover()?;
    let folder = tools.emptied("failover-cluster")?;
    let logs = tools.emptied("failover")?;
    let server = Server::start(Kind::TorcDevAsRedisCluster, torc, &folder, Durability::Always)?;
    let (_proxy, proxy_address) = start_proxy(&server, &logs)?;
    let start = |&(name, program, argument, work): &(&'static str, &str, &str, Work)| {
        let mut command = tools.command(&format!("failover/{program}"));
        let nodes = if argument == PROXY {
            proxy_address.clone()
        } else {
            server.addresses.join(" ")
        };
        command.arg(argument).env("NODES", nodes);
        Subject::start(name, work, command, &logs)
    };
    let mut trial = Trial {
        subjects: SUBJECTS.iter().map(start).collect::<anyhow::Result<_>>()?,
        rows: SUBJECTS.iter().map(|subject| format!("{:18}", subject.0)).collect(),
        failures: Vec::new(),
        server,
        torc,
        folder: &folder,
    };
    let ended = trial.run();
    println!(
        "longest pause in seconds, and (errors): the primary is killed, the two others are, it restarts, it leaves"
    );
    trial.rows.iter().for_each(|row| println!("{row}"));
    ended.with_context(|| format!("the logs are in {}", logs.display()))?;
    ensure!(trial.failures.is_empty(), "{}", trial.failures.join("\n"));
    Ok(())
}

impl Trial<'_> {
    fn run(&mut self) -> anyhow::Result<()> {
        self.until_all_advance()?;
        let mut spared = vec![0, 1, 2];
        while let Some(&any) = spared.first() {
            let victim = Some(self.primary()?)
                .filter(|primary| spared.contains(primary))
                .unwrap_or(any);
            spared.retain(|node| *node != victim);
            self.kill(victim)?;
        }
        self.restart(self.primary()?)?;
        self.leave()?;
        self.check_nothing_is_lost()
    }

    /// Celery and Sidekiq pop a job before they run it, and lose it if their node dies just then, as with Redis. So no
    /// job is under way.
    fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        self.hold(|subject| subject.work == Work::Jobs)?;
        self.begin_event();
        self.server.kill_node(node)?;
        self.hold(|_| false)?;
        self.until_all_advance()?;
        self.server.start_node(node)?;
        Leader::settled(&self.server, BUCKET)?;
        self.end_event(None)
    }

    fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.begin_event();
        let pid = Pid::from_raw(self.server.pids[node].cast_signed()).context("a node has a process")?;
        rustix::process::kill_process(pid, Signal::TERM)?;
        let lock = std::fs::File::open(self.folder.join(format!("n{}/lock", node + 1)))?;
        until(|| lock.try_lock_shared().is_ok()).context("the node does not stop")?;
        drop(lock);
        self.server.start_node(node)?;
        Leader::settled(&self.server, BUCKET)?;
        self.end_event(Some("a restart"))
    }

    fn leave(&mut self) -> anyhow::Result<()> {
        self.begin_event();
        self.torc(0, &["dev", "--add", "--dir", &self.folder.display().to_string()])?;
        self.torc(0, &["cluster", "wait"])?;
        // The new node may be the primary by now. It was never given to the clients, and can't be the one that they
        // lose.
        let leaver = self.primary().unwrap_or(0);
        let stayer = (leaver + 1) % 3;
        self.torc(stayer, &["cluster", "leave", &format!("n{}", leaver + 1), "--yes"])?;
        self.torc(stayer, &["cluster", "wait"])?;
        self.server.addresses.remove(leaver);
        self.end_event(Some("a leave"))
    }

    fn torc(&self, node: usize, words: &[&str]) -> anyhow::Result<()> {
        let mut command = Command::new(self.torc);
        command.args(words).env("TORC_ADDR", &self.server.http[node]);
        children::run_aside(&mut command, &self.folder.join("command.txt"), TIME_MAX)
    }

    fn primary(&self) -> anyhow::Result<usize> {
        let named = self
            .ask(&["SENTINEL", "get-master-addr-by-name", "mymaster"])?
            .replace('\n', ":");
        let primary = self.server.addresses.iter().position(|address| *address == named);
        primary.with_context(|| format!("Sentinel names {named:?}"))
    }

    fn ask(&self, words: &[&str]) -> anyhow::Result<String> {
        let url = format!("redis://{}", self.server.addresses[0]);
        children::ask("redis-cli", &[&["-u", &url], words].concat()).context("redis-cli has failed")
    }

    /// These subjects get no further number and end the one that they have. All others go on.
    fn hold(&self, is_held: impl Fn(&Subject) -> bool) -> anyhow::Result<()> {
        for subject in &self.subjects {
            subject.record().is_held = is_held(subject);
        }
        self.until_each("does not end its operation", |subject| {
            !is_held(subject) || subject.record().under_way.is_none()
        })
    }

    fn until_all_advance(&self) -> anyhow::Result<()> {
        std::thread::sleep(CALM_TIME);
        let since = Some(Instant::now());
        self.until_each("does not go on", |subject| subject.record().done_at > since)
    }

    fn until_each(&self, otherwise: &str, holds: impl Fn(&Subject) -> bool) -> anyhow::Result<()> {
        for subject in &self.subjects {
            if until(|| holds(subject)).is_err() {
                bail!(
                    "{} {otherwise}; its last error: {:?}",
                    subject.name,
                    subject.record().errors.last()
                );
            }
        }
        Ok(())
    }

    fn begin_event(&self) {
        for subject in &self.subjects {
            let mut record = subject.record();
            record.longest_pause = Duration::ZERO;
            record.done_at = Some(Instant::now());
            record.errors.clear();
        }
    }

    /// Ends an event. If `harmless` names it, the clients must have seen no error.
    fn end_event(&mut self, harmless: Option<&str>) -> anyhow::Result<()> {
        self.until_all_advance()?;
        for (subject, row) in self.subjects.iter().zip(&mut self.rows) {
            let record = subject.record();
            let errors = format!("({})", record.errors.len());
            row.push_str(&format!("{:6.1} {errors:5}", record.longest_pause.as_secs_f32()));
            if let Some((event, error)) = harmless.zip(record.errors.first()) {
                self.failures
                    .push(format!("{event} cost {} an error: {error}", subject.name));
            }
        }
        Ok(())
    }

    fn check_nothing_is_lost(&mut self) -> anyhow::Result<()> {
        self.hold(|_| true)?;
        for subject in &self.subjects {
            let kept: BTreeSet<u64> = match subject.work {
                Work::Set => self
                    .ask(&["SMEMBERS", subject.name])?
                    .lines()
                    .flat_map(str::parse)
                    .collect(),
                Work::Jobs => subject.record().done.clone(),
            };
            let lost = Vec::from_iter(subject.record().acknowledged.difference(&kept).copied());
            if !lost.is_empty() {
                self.failures.push(format!("{} has lost {lost:?}", subject.name));
            }
        }
        Ok(())
    }
}

/// Starts HAProxy, and returns it with its address.
fn start_proxy(server: &Server, folder: &Path) -> anyhow::Result<(Running, String)> {
    let block = PAGE
        .split("```haproxy\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    let address = format!("127.0.0.1:{}", server.spare_port());
    let mut text = block
        .context("docs/guide/connect.md has no configuration of HAProxy")?
        .replace("127.0.0.1:6379", &address);
    for (node, real) in (1..).zip(&server.addresses) {
        text = text.replace(&format!("10.0.0.{node}:7003"), real);
    }
    ensure!(
        !text.contains("10.0.0.") && text.contains(&address),
        "the addresses on the page have changed"
    );
    let file = folder.join("haproxy.cfg");
    std::fs::write(&file, text)?;
    let mut command = Command::new("haproxy");
    command
        .arg("-db")
        .arg("-f")
        .arg(file)
        .stderr(std::fs::File::create(folder.join("haproxy.txt"))?);
    Ok((Running(children::start(&mut command, "haproxy")?), address))
}

fn until(holds: impl Fn() -> bool) -> anyhow::Result<()> {
    let started = Instant::now();
    while !holds() {
        ensure!(
            started.elapsed() < TIME_MAX,
            "it took more than {} s",
            TIME_MAX.as_secs()
        );
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}
