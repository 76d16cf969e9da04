//! The servers that tasks run: Redis, etcd or this tree's own Torc, on free ports with a folder of its own, ended when
//! dropped.

use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal};
use serde::Deserialize;
use torc_testkit::client::Client;
pub use torc_testkit::node::torc_config;
pub use torc_testkit::process::logged;
use torc_testkit::{dev, process, resp, wire};

use crate::children;

// How far each of a node's ports lies above its base port.
pub const PEER_PORT: u16 = 1;
pub const HTTP_PORT: u16 = 2;
pub const RESP_PORT: u16 = 3;
pub const DYNAMODB_PORT: u16 = 4;
pub const MEMCACHED_PORT: u16 = 5;
pub const ETCD_PORT: u16 = 6;

const BUILD_TIME_MAX: Duration = Duration::from_secs(60 * 60);
const READY_TIME_MAX: Duration = Duration::from_secs(120);
const STOP_TIME_MAX: Duration = Duration::from_secs(20);

/// Where free ports are looked for: below the range that the kernel hands out.
const FIRST_PORT: u16 = 12_000;
/// The process tests have the ports above.
const LAST_PORT: u16 = 21_000;
/// Eight nodes use ten ports each.
const PORTS: u16 = 80;

/// When a write counts as done, by its names on both sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// After its sync: Redis `appendfsync always`, Torc `synced`.
    Always,
    /// Before its sync: Redis `appendfsync everysec`, Torc `buffered`.
    EverySecond,
}

impl Durability {
    /// Redis's `appendfsync`.
    pub fn redis(self) -> &'static str {
        match self {
            Durability::Always => "always",
            Durability::EverySecond => "everysec",
        }
    }

    /// The bucket's `durability`.
    pub fn torc(self) -> &'static str {
        match self {
            Durability::Always => "synced",
            Durability::EverySecond => "buffered",
        }
    }
}

/// What runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Redis, or a server that takes arguments as it does: Valkey, Kvrocks.
    Redis,
    /// One node of Torc, with one thread for its clients, as Redis has.
    Torc,
    /// One node of Torc with this many MiB of `memory_max`.
    TorcWithin(u64),
    /// `torc dev` with three nodes and `--redis available`.
    TorcDev,
    /// Like `TorcDev`, and each node can be told to fail.
    TorcDevThatFails,
    /// Three nodes with the default databases, which are all consistent.
    TorcDevAsRedis,
    /// Like `TorcDevAsRedis`, with `redis_cluster` and `redis_cluster_redirects`.
    TorcDevAsRedisCluster,
    /// Like `TorcDevAsRedis`, with `redis_cluster` and `--secure`.
    TorcDevSecured,
    /// Like `TorcDev`, with etcd's port and memcached's.
    TorcDevWithAllPorts,
    /// A cluster of three nodes of etcd, with its default settings.
    ThreeEtcd,
}

impl Kind {
    /// Settings for which `torc dev` has no flag.
    fn variables(self) -> Vec<(&'static str, &'static str)> {
        match self {
            Self::TorcDevAsRedisCluster => {
                vec![("TORC_REDIS_CLUSTER", "true"), ("TORC_REDIS_CLUSTER_REDIRECTS", "true")]
            }
            Self::TorcDevSecured => vec![("TORC_REDIS_CLUSTER", "true")],
            Self::TorcDevWithAllPorts => vec![("TORC_MEMCACHED_BUCKET", "strong")],
            _ => Vec::new(),
        }
    }
}

/// A running server.
#[derive(Debug)]
pub struct Server {
    kind: Kind,
    program: PathBuf,
    folder: PathBuf,
    /// The arguments of a Redis, beside its address and folder.
    arguments: Vec<String>,
    base_port: u16,
    children: Vec<Child>,
    /// Where its nodes speak the Redis protocol; those of etcd: gRPC.
    pub addresses: Vec<String>,
    /// Where the nodes of `torc dev` speak HTTP.
    pub http: Vec<String>,
    /// Its processes.
    pub pids: Vec<u32>,
}

/// A node in `cluster.json` of `torc dev`.
#[derive(Debug, Deserialize)]
struct ClusterNode {
    pid: u32,
    resp: String,
    http: String,
}

/// Builds this tree's own `torc` for speed, and says where it is.
pub fn build(root: &Path) -> anyhow::Result<PathBuf> {
    build_with(root, "release").map(|()| root.join("target/release/torc"))
}

/// Builds `torc` as packages have it.
pub fn build_as_shipped(root: &Path) -> anyhow::Result<PathBuf> {
    build_with(root, "dist").map(|()| root.join("target/dist/torc"))
}

/// Builds `torc` as the long checks do: optimised a little, with checks kept on.
pub fn build_quickly(root: &Path) -> anyhow::Result<PathBuf> {
    build_with(root, "checked").map(|()| root.join("target/checked/torc"))
}

fn build_with(root: &Path, profile: &str) -> anyhow::Result<()> {
    let mut build = children::cargo(root);
    build.args(["build", "--profile", profile, "--locked", "--package", "torc"]);
    children::run(&mut build, BUILD_TIME_MAX)
}

impl Server {
    /// Starts a server on a folder and waits until it answers.
    pub fn start(kind: Kind, program: &Path, folder: &Path, durability: Durability) -> anyhow::Result<Server> {
        let server = Self::start_with(kind, program, folder, Vec::new())?;
        let is_one_torc = matches!(kind, Kind::Torc | Kind::TorcWithin(_));
        if is_one_torc && durability != Durability::Always {
            server.make_bucket_anew(&serde_json::json!({"conflict": "lww", "durability": durability.torc()}))?;
        }
        Ok(server)
    }

    /// Like `start`, for a Redis, whose arguments decide its durability.
    pub fn start_with(kind: Kind, program: &Path, folder: &Path, arguments: Vec<String>) -> anyhow::Result<Server> {
        let mut server = Server {
            kind,
            program: program.to_owned(),
            folder: folder.to_owned(),
            arguments,
            base_port: free_base_port()?,
            children: Vec::new(),
            addresses: Vec::new(),
            http: Vec::new(),
            pids: Vec::new(),
        };
        server.launch()?;
        Ok(server)
    }

    /// Replaces the bucket of database 0, as [`make_bucket_anew`] does, and waits until all nodes have the new one.
    pub fn make_bucket_anew(&self, settings: &serde_json::Value) -> anyhow::Result<()> {
        let Some(address) = self.http.first() else {
            return make_bucket_anew(&format!("127.0.0.1:{}", self.base_port + 2), settings);
        };
        make_bucket_anew(address, settings)?;
        self.order("cluster wait")
    }

    /// Replaces a bucket of `torc dev` with a split one, and waits for its groups.
    pub fn split(&self, bucket: &str, groups: u16) -> anyhow::Result<()> {
        let client = Client::new();
        let url = format!("http://{}/v1/buckets/{bucket}", self.http[0]);
        let settings = serde_json::json!({"mode": "consistent", "groups": groups});
        // The tables' bucket is split as it is.
        if bucket != "ddb." {
            client.json("DELETE", &url, None)?;
        }
        client.json("PUT", &url, Some(&settings))?;
        let mut wait = Command::new(&self.program);
        wait.args(["--addr", &self.http[0], "cluster", "wait"]);
        children::run(wait.stdout(Stdio::null()), READY_TIME_MAX)
    }

    /// Replaces a bucket of `torc dev` with an empty one that is whole, and has the same settings otherwise.
    pub fn make_whole(&self, bucket: &str) -> anyhow::Result<()> {
        let client = Client::new();
        let url = format!("http://{}/v1/buckets/{bucket}", self.http[0]);
        let mut settings = client.json("GET", &url, None)?;
        settings["groups"] = serde_json::Value::Null;
        client.json("DELETE", &url, None)?;
        client.json("PUT", &url, Some(&settings))?;
        self.order("cluster wait")
    }

    /// Runs `work`, and splits the bucket in place meanwhile: first after `pause`, and further after each pause, up to
    /// eight groups. A node may be down, so a request that fails is left to the next node.
    pub fn split_during<T>(&self, bucket: &str, pause: Duration, work: impl FnOnce() -> T) -> T {
        let (working, ended) = std::sync::mpsc::channel::<()>();
        let mut urls = (self.http.iter().cycle()).map(|address| format!("http://{address}/v1/buckets/{bucket}"));
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let mut groups = 2;
                while groups <= 8 && ended.recv_timeout(pause) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
                    let url = urls.next().expect("there are nodes");
                    if (Client::new().json("PUT", &url, Some(&serde_json::json!({ "groups": groups })))).is_ok() {
                        groups *= 2;
                    }
                }
            });
            let _working = working;
            work()
        })
    }

    /// Makes a merging bucket, and maps Redis database 15 to it.
    pub fn add_merging_database(&self) -> anyhow::Result<()> {
        self.order("bucket create merging --conflict merge")?;
        self.order("cluster set-database 15 merging")?;
        self.order("cluster wait")
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// A port that was free at its start, and that no node of `torc dev` takes.
    pub fn spare_port(&self) -> u16 {
        self.base_port + 9
    }

    /// Where the nodes of `torc dev` speak DynamoDB's protocol.
    pub fn dynamodb(&self) -> Vec<String> {
        self.at_offset(DYNAMODB_PORT)
    }

    /// The port of each node of `torc dev` that lies so far above its base port.
    pub fn at_offset(&self, offset: u16) -> Vec<String> {
        let nodes = (1..).take(self.http.len());
        nodes
            .map(|node| format!("127.0.0.1:{}", self.base_port + 10 * node + offset))
            .collect()
    }

    /// kill -9 of one node of `torc dev`.
    pub fn kill_node(&self, index: usize) -> anyhow::Result<()> {
        let pid = Pid::from_raw(self.pids[index].cast_signed()).context("a node has a process")?;
        rustix::process::kill_process(pid, Signal::KILL).context("cannot kill the node")
    }

    /// Starts a killed node again, as a person would.
    pub fn start_node(&mut self, index: usize) -> anyhow::Result<()> {
        let config = self.folder.join(format!("n{}/torc.toml", index + 1));
        let child = children::start(serve(&self.program, &config)?.envs(self.kind.variables()), "torc serve")?;
        self.pids[index] = child.id();
        self.children.push(child);
        Ok(())
    }

    /// Starts one more node beside those of `torc dev`, which joins them.
    pub fn add_node(&mut self) -> anyhow::Result<()> {
        let number = self.pids.len() + 1;
        let name = format!("n{number}");
        let base_port = self.base_port + 10 * number as u16;
        let folder = emptied(self.folder.join(&name))?;
        let mut config: toml::Table = std::fs::read_to_string(self.folder.join("n1/torc.toml"))?.parse()?;
        config.extend(torc_config(&folder, base_port, "").parse::<toml::Table>()?);
        std::fs::write(folder.join("torc.toml"), config.to_string())?;
        self.pids.push(0);
        self.http.push(format!("127.0.0.1:{}", base_port + 2));
        self.addresses.push(format!("127.0.0.1:{}", base_port + 3));
        self.start_node(number - 1)
    }

    /// Kills a node of `torc dev`, and starts it on an empty disk.
    pub fn wipe_node(&mut self, index: usize) -> anyhow::Result<()> {
        self.kill_node(index)?;
        while TcpStream::connect(&self.http[index]).is_ok() {
            std::thread::sleep(Duration::from_millis(50));
        }
        let folder = self.folder.join(format!("n{}", index + 1));
        let config = std::fs::read(folder.join("torc.toml"))?;
        // The other nodes share the disk, and for seconds their syncs would feel a deletion.
        std::fs::rename(&folder, self.folder.join(format!("lost-{}", index + 1)))?;
        std::fs::write(emptied(folder)?.join("torc.toml"), config)?;
        self.start_node(index)
    }

    /// Runs a command of `torc` at the first node of `torc dev`, in the cluster's folder.
    pub fn order(&self, words: &str) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        command.current_dir(&self.folder);
        children::said(command.args(["--addr", &self.http[0]]).args(words.split(' '))).map(drop)
    }

    fn launch(&mut self) -> anyhow::Result<()> {
        match self.kind {
            Kind::Redis => self.launch_redis(self.base_port, &self.folder.clone())?,
            Kind::ThreeEtcd => self.launch_etcd()?,
            Kind::Torc => self.launch_torc("shards = 1")?,
            Kind::TorcWithin(mib) => self.launch_torc(&format!("shards = 1\nmemory_max = \"{mib}MiB\""))?,
            Kind::TorcDev
            | Kind::TorcDevThatFails
            | Kind::TorcDevAsRedis
            | Kind::TorcDevAsRedisCluster
            | Kind::TorcDevWithAllPorts
            | Kind::TorcDevSecured => self.launch_torc_dev()?,
        }
        for index in 0..self.addresses.len() {
            self.wait_until_it_answers(index)?;
        }
        Ok(())
    }

    fn launch_redis(&mut self, port: u16, folder: &Path) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--dir"]);
        command.arg(folder).args(&self.arguments);
        self.add(logged(&mut command, &folder.join("server.log"))?, "the server", port)
    }

    fn launch_etcd(&mut self) -> anyhow::Result<()> {
        let folder = self.folder.clone();
        let ports = [10, 20, 30].map(|more| self.base_port + more);
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let members = ports.map(|port| format!("{port}={}", url(port + 1))).join(",");
        for port in ports {
            let name = port.to_string();
            let clients = url(port);
            let peers = url(port + 1);
            let mut command = Command::new(&self.program);
            command
                .current_dir(&folder)
                .args(["--name", &name, "--initial-cluster", &members])
                .args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients])
                .args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
            self.add(logged(&mut command, &folder.join("etcd.log"))?, "etcd", port)?;
        }
        Ok(())
    }

    fn launch_torc(&mut self, more: &str) -> anyhow::Result<()> {
        let config = self.folder.join("torc.toml");
        std::fs::write(&config, torc_config(&self.folder.join("n1"), self.base_port, more))?;
        self.add(&mut serve(&self.program, &config)?, "torc serve", self.base_port + 3)
    }

    fn add(&mut self, command: &mut Command, name: &str, port: u16) -> anyhow::Result<()> {
        let child = children::start(command, name)?;
        self.pids.push(child.id());
        self.children.push(child);
        self.addresses.push(format!("127.0.0.1:{port}"));
        Ok(())
    }

    fn launch_torc_dev(&mut self) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        logged(&mut command, &self.folder.join("dev.log"))?
            .args(["dev", "--nodes", "3", "--base-port", &self.base_port.to_string()])
            .arg("--dir")
            .arg(&self.folder)
            .args((self.kind == Kind::TorcDevThatFails).then_some("--allow-faults"))
            .args((self.kind == Kind::TorcDevSecured).then_some("--secure"))
            .args((self.kind == Kind::TorcDevWithAllPorts).then_some("--etcd"))
            .envs(self.kind.variables());
        // These clusters get a target for backups, but make them only on request.
        if matches!(self.kind, Kind::TorcDevThatFails | Kind::TorcDevAsRedis) {
            let backups = self.folder.join("backups");
            std::fs::create_dir_all(&backups)?;
            command.env("TORC_BACKUP_TO", std::path::absolute(backups)?);
        }
        if matches!(
            self.kind,
            Kind::TorcDev | Kind::TorcDevThatFails | Kind::TorcDevWithAllPorts
        ) {
            command.args(["--redis", "available"]);
        }
        let mut child = children::start(command.stdout(Stdio::piped()), "torc dev")?;
        let ready = dev::await_ready(&mut child, &self.folder);
        // The child is recorded in any case, so that a cluster that never gets ready is ended too.
        self.children.push(child);
        let ready = ready.with_context(|| format!("see {}/dev.log", self.folder.display()))?;
        let nodes: Vec<ClusterNode> = serde_json::from_value(ready.nodes.into())?;
        self.pids = nodes.iter().map(|node| node.pid).collect();
        self.http = nodes.iter().map(|node| node.http.clone()).collect();
        self.addresses = nodes.into_iter().map(|node| node.resp).collect();
        Ok(())
    }

    fn wait_until_it_answers(&mut self, index: usize) -> anyhow::Result<()> {
        let started = Instant::now();
        while started.elapsed() < READY_TIME_MAX {
            let address = &self.addresses[index];
            let is_ready = match self.kind {
                Kind::ThreeEtcd => Client::new()
                    .json("GET", &format!("http://{address}/health"), None)
                    .is_ok(),
                // It answers no PING without a key, and `torc dev` has waited for it.
                Kind::TorcDevSecured => true,
                _ => answers(address),
            };
            if is_ready {
                return Ok(());
            }
            for child in &mut self.children {
                if let Some(status) = child.try_wait()? {
                    bail!(
                        "the server ended at once ({status}); its log is in {}",
                        self.folder.display()
                    );
                }
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        bail!(
            "the server at {} does not answer; its log is in {}",
            self.addresses[index],
            self.folder.display()
        )
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        for child in &mut self.children {
            children::signal(child, Signal::TERM);
        }
        for child in &mut self.children {
            let _ = children::await_end(child, "the server", STOP_TIME_MAX);
        }
    }
}

/// `torc serve` that ends with this task. Its log is beside its configuration.
pub fn serve(program: &Path, config: &Path) -> anyhow::Result<Command> {
    Ok(process::serve(Command::new(program), config)?)
}

/// Replaces the bucket `redis` through a node's HTTP address. A bucket's `durability` and `conflict` can't change.
pub fn make_bucket_anew(address: &str, settings: &serde_json::Value) -> anyhow::Result<()> {
    let client = Client::new();
    let url = format!("http://{address}/v1/buckets/redis");
    client.json("DELETE", &url, None)?;
    client.json("PUT", &url, Some(settings)).map(drop)
}

/// Writes a new token, or password, into a new file.
pub fn new_token(program: &Path, file: &Path) -> anyhow::Result<()> {
    children::said(Command::new(program).args(["token", "new"]).arg(file)).map(drop)
}

/// Runs a command of `torc` at the admin socket of the node in `folder`, and gives back what it printed.
pub fn at_socket(program: &Path, folder: &Path, words: &str) -> anyhow::Result<String> {
    let mut command = Command::new(program);
    command.current_dir(folder).env_remove("TORC_PROFILE");
    children::said(command.args(["--addr", "unix:admin.sock"]).args(words.split(' ')))
}

/// Makes `folder` exist and be empty.
pub fn emptied(folder: PathBuf) -> anyhow::Result<PathBuf> {
    if folder.exists() {
        std::fs::remove_dir_all(&folder).with_context(|| format!("cannot empty {}", folder.display()))?;
    }
    std::fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Whether a server says PONG: one that still loads its data says something else.
fn answers(address: &str) -> bool {
    let stream = wire::socket(address, Duration::from_secs(2));
    let reply = stream.and_then(|stream| resp::Client::over(Box::new(stream)).ask(&["PING"]));
    reply.is_ok_and(|reply| reply.text() == "PONG")
}

/// A base port from which on enough ports for any task are free.
pub fn free_base_port() -> anyhow::Result<u16> {
    let places = (LAST_PORT - FIRST_PORT) / PORTS;
    // Each run begins at a place of its own, so that two on one machine rarely meet.
    let first = (std::process::id() % u32::from(places)) as u16;
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    (0..places)
        .map(|place| FIRST_PORT + (first + place) % places * PORTS)
        .find(|&base| (base..base + PORTS).all(is_free))
        .with_context(|| format!("no {PORTS} free ports in a row between {FIRST_PORT} and {LAST_PORT}"))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::path::Path;

    use super::{PORTS, free_base_port, torc_config};

    #[test]
    fn the_configuration_is_toml_whatever_the_folder_is_called() {
        let text = torc_config(Path::new("/a \"b\"\\c"), 20_000, "memory_max = \"64MiB\"");
        let parsed: toml::Table = toml::from_str(&text).expect("valid");
        assert_eq!(parsed["dir"].as_str(), Some("/a \"b\"\\c"));
        assert_eq!(parsed["memory_max"].as_str(), Some("64MiB"));
    }

    #[test]
    fn an_occupied_block_of_ports_is_passed_over() {
        let occupy = |_| {
            let base = free_base_port().expect("free ports");
            Some((base, TcpListener::bind(("127.0.0.1", base + PORTS - 1)).ok()?))
        };
        // Another test may take the port first, or fork while it is tried and so keep it open.
        let (base, _occupied) = (0..10).find_map(occupy).expect("it was free");
        assert_ne!(free_base_port().expect("free ports"), base);
    }
}
