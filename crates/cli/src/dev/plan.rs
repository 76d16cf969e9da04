//! The layout of a development cluster: its directory, its nodes' names and ports, and their configuration files.

use std::fs::{self, File, TryLockError};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use toml::{Table, Value};
use torc_host::config::{
    ADMIN_SOCKET, HTTP_PORT, PEER_PORT, RESP_PORT, RedisMode, memory, migration_command, needs_migration, read_file,
};
use torc_host::data_dir::departure::Departure;

use super::data_centres::DataCentres;
use super::scale::{self, Scale};
use super::{DevArgs, STOP_TIME_MAX, by_hand, cluster_file, etcd, secure};

pub(super) const NODES_MAX: u16 = 64;
pub(super) const LOOPBACK: &str = "127.0.0.1";
pub(super) const EVERYWHERE: &str = "0.0.0.0";
/// For each data centre.
const NODES_DEFAULT: u16 = 3;
/// Ports from one node's base port to the next.
const PORTS_APART: u16 = 10;
/// The file that a running `torc dev` keeps locked. It holds the cluster's base port.
const LOCK: &str = "dev.lock";
const MIB: u64 = 1 << 20;

/// One node of the plan.
#[derive(Clone, Debug)]
pub(crate) struct NodePlan {
    number: u16,
    /// `n1`, `n2`, …
    pub name: String,
    /// Its base port.
    pub base_port: u16,
    /// Its data directory, with `torc.toml` and `log`.
    pub dir: PathBuf,
    is_secured: bool,
    /// Flags of `torc serve` that open the node to other machines. They are not written to `torc.toml`, so that a later
    /// run is not open unasked.
    pub flags: Vec<&'static str>,
}

/// The cluster that is to run.
#[derive(Debug)]
pub(crate) struct ClusterPlan {
    /// Where everything lives.
    pub dir: PathBuf,
    /// The directory is ours to remove at the end.
    pub temporary: bool,
    pub nodes: Vec<NodePlan>,
    /// Node i has the base port that is 10·i above this.
    pub base_port: u16,
    /// The file of the cluster's token, if the cluster is secured.
    pub token_file: Option<PathBuf>,
    flags: Vec<&'static str>,
    is_in_memory: bool,
    redis: Option<RedisMode>,
    allows_faults: bool,
    serves_etcd: bool,
    scale: Option<Scale>,
    data_centres: DataCentres,
    /// Held while the cluster runs, so that no second one uses the directory.
    _lock: File,
}

impl NodePlan {
    /// `127.0.0.1:port` of one of the node's ports.
    pub(crate) fn address(&self, port: u16) -> String {
        format!("{LOOPBACK}:{}", self.base_port + port)
    }

    /// The path of the node's admin socket; `None` unless the node is secured.
    pub(crate) fn admin_socket(&self) -> Option<PathBuf> {
        self.is_secured.then(|| self.dir.join(ADMIN_SOCKET))
    }

    /// True if its directory says that it is no member any more.
    pub(crate) fn has_departed(&self) -> bool {
        Departure::of(&self.dir).is_some()
    }

    /// Its configuration file.
    pub(crate) fn config(&self) -> PathBuf {
        self.dir.join("torc.toml")
    }

    /// Whether the DynamoDB port is open. The node's file decides; without a setting there, `--insecure` closes it.
    pub(crate) fn serves_dynamodb(&self) -> bool {
        let enabled = self.setting("dynamodb", "enabled").and_then(|value| value.as_bool());
        enabled.unwrap_or(!self.flags.contains(&"--insecure"))
    }

    pub(crate) fn serves_memcached(&self) -> bool {
        self.setting("memcached", "bucket")
            .is_some_and(|name| name.as_str() != Some(""))
    }

    pub(crate) fn serves_etcd(&self) -> bool {
        self.file().is_some_and(|file| etcd::is_configured(&file))
    }

    /// The data centre that its file names.
    pub(crate) fn dc(&self) -> Option<String> {
        self.file()?.get("dc")?.as_str().map(str::to_owned)
    }

    fn setting(&self, table: &str, name: &str) -> Option<Value> {
        self.file()?.get(table)?.get(name).cloned()
    }

    fn file(&self) -> Option<Table> {
        read_file(&self.config()).ok()?.parse().ok()
    }

    /// Its entry in `[[members]]`.
    fn as_member(&self) -> Value {
        let name = ("name".to_owned(), Value::String(self.name.clone()));
        let base_port = ("base_port".to_owned(), Value::Integer(self.base_port.into()));
        Value::Table(Table::from_iter([name, base_port]))
    }
}

impl ClusterPlan {
    /// Checks everything that could go wrong before a process starts, and writes the configuration files.
    pub(crate) fn make(args: &DevArgs) -> anyhow::Result<Self> {
        let (dir, temporary) = match &args.dir {
            Some(dir) => {
                fs::create_dir_all(dir).with_context(|| format!("cannot make the directory {}", dir.display()))?;
                (dir.canonicalize()?, false)
            }
            None => (tempfile::Builder::new().prefix("torc-dev-").tempdir()?.keep(), true),
        };
        match Self::make_in(args, &dir, temporary) {
            Ok(plan) => Ok(plan),
            Err(error) => {
                if temporary {
                    let _ = fs::remove_dir_all(&dir);
                }
                Err(error)
            }
        }
    }

    fn make_in(args: &DevArgs, dir: &Path, temporary: bool) -> anyhow::Result<Self> {
        check_formats(dir)?;
        let lock = lock(dir)?;
        fs::write(dir.join(LOCK), args.base_port.to_string())?;
        let mut numbers = held(dir);
        let configs = Vec::from_iter(numbers.iter().map(|&number| dir.join(name(number)).join("torc.toml")));
        let token_file = secure::token_file(dir, args.secure, &configs)?;
        let flags = serve_flags(args, token_file.is_some())?;
        let mut plan = Self {
            dir: dir.to_owned(),
            temporary,
            nodes: Vec::new(),
            base_port: args.base_port,
            token_file,
            flags,
            is_in_memory: args.memory,
            redis: args.redis,
            allows_faults: args.allow_faults || args.lab,
            serves_etcd: args.etcd,
            scale: args.scale,
            data_centres: DataCentres { count: 1 },
            _lock: lock,
        };
        if numbers.is_empty() {
            let dcs = args.dcs.unwrap_or(1);
            let usual = args.scale.map_or(NODES_DEFAULT * dcs, |scale| scale.min);
            let count = args.nodes.unwrap_or(usual);
            plan.data_centres = DataCentres::new(dcs, count)?;
            numbers.extend(1..=count);
        } else if args.nodes.is_some_and(|count| usize::from(count) != numbers.len()) {
            eprintln!(
                "torc dev: --nodes is ignored: {} holds a cluster of {}; `torc dev --add` and `torc cluster leave` \
                 change that",
                dir.display(),
                numbers.len()
            );
        }
        for number in numbers {
            plan.nodes.push(plan.node(number)?);
        }
        plan.keep_storage();
        plan.keep_redis();
        plan.serves_etcd |= plan.nodes.iter().any(NodePlan::serves_etcd);
        plan.keep_data_centres(args.dcs);
        plan.end_what_still_runs();
        Self::check_ports(&plan.nodes)?;
        plan.write_configs()?;
        Ok(plan)
    }

    /// Plans one more node. It may get the number of a node that has left, whose directory holds nothing of worth.
    pub(crate) fn add(&mut self) -> anyhow::Result<NodePlan> {
        let is_free = |number: &u16| {
            let dir = self.dir.join(name(*number));
            let is_planned = self.nodes.iter().any(|node| node.number == *number);
            !is_planned && (!dir.exists() || Departure::of(&dir) == Some(Departure::Left))
        };
        let highest = self.nodes.iter().map(|node| node.number).max().unwrap_or(0);
        let number = (highest + 1..=NODES_MAX).chain(1..highest).find(is_free);
        let node = self.node(number.with_context(|| format!("`torc dev` runs at most {NODES_MAX} nodes"))?)?;
        Self::check_ports(std::slice::from_ref(&node))?;
        if node.dir.exists() {
            fs::remove_dir_all(&node.dir).with_context(|| format!("cannot empty {}", node.dir.display()))?;
        }
        self.nodes.push(node.clone());
        self.write_configs().inspect_err(|_| drop(self.nodes.pop()))?;
        Ok(node)
    }

    /// Takes a node out of the plan. Its directory stays.
    pub(crate) fn remove(&mut self, node: &NodePlan) -> anyhow::Result<()> {
        self.nodes.retain(|other| other.number != node.number);
        self.write_configs()
    }

    fn node(&self, number: u16) -> anyhow::Result<NodePlan> {
        let name = name(number);
        ensure!(
            self.base_port.checked_add(PORTS_APART * (number + 1)).is_some(),
            "--base-port is {}: the ports of {name} would end above 65535; choose a lower one",
            self.base_port
        );
        Ok(NodePlan {
            number,
            base_port: self.base_port + PORTS_APART * number,
            dir: self.dir.join(&name),
            name,
            is_secured: self.token_file.is_some(),
            flags: self.flags.clone(),
        })
    }

    /// The storage of a bucket can't change, so a directory keeps what its cluster was founded with.
    fn keep_storage(&mut self) {
        let Some(held) = self.held_configs().next() else { return };
        let says_memory = |storage: Option<&Value>| storage.and_then(Value::as_str) == Some("memory");
        // Torc 0.1.0 said it bucket by bucket.
        let mut buckets = held.get("buckets").and_then(Value::as_array).into_iter().flatten();
        let is_default = |bucket: &&Value| bucket.get("name").and_then(Value::as_str) == Some("default");
        let is_in_memory =
            says_memory(held.get("storage")) || says_memory(buckets.find(is_default).and_then(|it| it.get("storage")));
        let dir = self.dir.display();
        match (is_in_memory, self.is_in_memory) {
            (true, false) => eprintln!(
                "torc dev: {dir} was made with --memory, so `default` and `redis` stay in memory; name a new --dir to \
                 keep them on disk"
            ),
            (false, true) => {
                eprintln!(
                    "torc dev: --memory is ignored: {dir} holds a cluster on disk; name a new --dir for one in memory"
                );
            }
            (true, true) | (false, false) => {}
        }
        self.is_in_memory = is_in_memory;
    }

    /// A bucket's mode can't change, so a directory keeps the `--redis` that its cluster was founded with.
    fn keep_redis(&mut self) {
        let Some(mut held) = self.held_configs().next() else {
            return;
        };
        self.redis = held.remove("redis").and_then(|mode| mode.try_into().ok());
    }

    /// A member can't move to another data centre, so a directory keeps the `--dcs` that its cluster was founded with.
    fn keep_data_centres(&mut self, asked: Option<u16>) {
        if self.held_configs().next().is_none() {
            return;
        }
        // `cluster.json` still knows where a node stood whose directory was deleted.
        let listed = cluster_file::read(&self.dir).into_iter().filter_map(|node| node.dc);
        self.data_centres = DataCentres::held(self.nodes.iter().filter_map(NodePlan::dc).chain(listed));
        let held = self.data_centres.count;
        if asked.is_some_and(|count| count != held) {
            eprintln!(
                "torc dev: --dcs is ignored: {} holds a cluster with `--dcs {held}`; name a new --dir",
                self.dir.display()
            );
        }
    }

    /// The parsed `torc.toml` of each node that has one from an earlier run.
    fn held_configs(&self) -> impl Iterator<Item = Table> {
        self.nodes.iter().filter_map(NodePlan::file)
    }

    /// Stops this cluster's nodes that still run: left over from a killed `torc dev`, or started by hand.
    fn end_what_still_runs(&self) {
        for node in &self.nodes {
            if let Some(pid) = by_hand::holder(&node.dir) {
                eprintln!("torc dev: {} still runs (pid {pid}): stopping it first", node.name);
                by_hand::end(&node.dir, pid, STOP_TIME_MAX);
            }
        }
    }

    /// Every port of every node has to be free before the first one starts.
    fn check_ports(nodes: &[NodePlan]) -> anyhow::Result<()> {
        let mut busy = Vec::new();
        for node in nodes {
            for port in [PEER_PORT, HTTP_PORT, RESP_PORT] {
                if let Err(error) = TcpListener::bind(node.address(port)) {
                    busy.push(format!("{} of {} ({error})", node.address(port), node.name));
                }
            }
        }
        if !busy.is_empty() {
            bail!(
                "cannot bind {}; stop what uses it or choose another --base-port",
                busy.join(", ")
            );
        }
        Ok(())
    }

    /// The setting `secret`, with which nodes sign the contexts (version vectors) that they give to clients: that of an
    /// existing `torc.toml`, or a new one. A cluster of Torc 0.1.0 gets none: it would refuse the contexts that its
    /// clients hold.
    fn secret(&self) -> anyhow::Result<Option<Value>> {
        if let Some(held) = self.held_configs().find_map(|mut table| table.remove("secret")) {
            return Ok(Some(held));
        }
        if self.held_configs().any(|table| table.contains_key("members")) {
            return Ok(None);
        }
        let mut bytes = [0_u8; 16];
        getrandom::fill(&mut bytes).context("the system gives no random bytes for a secret")?;
        Ok(Some(Value::String(format!("{:032x}", u128::from_le_bytes(bytes)))))
    }

    fn write_configs(&self) -> anyhow::Result<()> {
        let secret = self.secret()?;
        self.nodes
            .iter()
            .try_for_each(|node| self.write_config(node, secret.as_ref()))
    }

    /// Writes a node's file; what somebody changed by hand in an existing one stays, addresses aside.
    fn write_config(&self, node: &NodePlan, secret: Option<&Value>) -> anyhow::Result<()> {
        fs::create_dir_all(&node.dir)?;
        let path = node.config();
        let mut table: Table = match read_file(&path) {
            Ok(text) => text
                .parse()
                .with_context(|| format!("{} can't be read as TOML", path.display()))?,
            Err(_) if !path.exists() => self.new_config(node),
            Err(error) => return Err(error.context(format!("cannot read {}", path.display()))),
        };
        let text = |text: &str| Value::String(text.to_owned());
        table.insert("name".into(), text(&node.name));
        table.insert("dir".into(), text(&node.dir.display().to_string()));
        table.insert("base_port".into(), Value::Integer(node.base_port.into()));
        table.insert("allow_faults".into(), Value::Boolean(self.allows_faults));
        if let Some(file) = &self.token_file {
            table.insert("token_file".into(), text(&file.display().to_string()));
        }
        if let Some(secret) = secret {
            table.entry("secret").or_insert_with(|| secret.clone());
        }
        // A file of Torc 0.1.0 keeps its form, so that 0.1.0 can still read it after `torc-migrate --back`.
        if table.contains_key("members") {
            table.remove("join");
            let members = self.nodes.iter().map(NodePlan::as_member);
            table.insert("members".into(), Value::Array(members.collect()));
        } else {
            let join = self.nodes.iter().map(|member| text(&member.address(PEER_PORT)));
            table.insert("join".into(), Value::Array(join.collect()));
            table.entry("dynamodb").or_insert_with(|| turned_on(&["lenient"]));
        }
        if self.serves_etcd {
            etcd::configure(&mut table, node.base_port)?;
        }
        scale::configure(&mut table, self.scale, self.base_port)?;
        // By rename: the node may be reading the file right now.
        let unfinished = path.with_extension("toml.new");
        let written = fs::write(&unfinished, toml::to_string(&table)?).and_then(|()| fs::rename(unfinished, &path));
        written.with_context(|| format!("cannot write {}", path.display()))
    }

    fn new_config(&self, node: &NodePlan) -> Table {
        let mut table = Table::new();
        if let Some(dc) = self.data_centres.of_node(node.number) {
            table.insert("dc".into(), Value::String(dc));
        }
        table.insert("log".into(), Value::String("file".into()));
        table.insert(
            "memory_max".into(),
            Value::String(format!("{}MiB", self.memory_share_mib())),
        );
        table.insert("dynamodb".into(), turned_on(&["enabled", "lenient"]));
        table.insert(
            "memcached".into(),
            Table::from_iter([("bucket".into(), "strong".into())]).into(),
        );
        if self.is_in_memory {
            table.insert("storage".into(), Value::String("memory".into()));
        }
        if let Some(mode) = self.redis {
            table.insert("redis".into(), Value::String(mode.name().into()));
        }
        table
    }

    /// A quarter of the memory of the machine or the cgroup, shared by all nodes, at most 1 GiB each.
    fn memory_share_mib(&self) -> u64 {
        let total_bytes = memory::cgroup_limit_bytes().or_else(memory::machine_bytes);
        let total_mib = total_bytes.map_or(1_024, |bytes| bytes / MIB);
        (total_mib / 4 / self.nodes.len() as u64).clamp(64, 1_024)
    }
}

fn name(number: u16) -> String {
    format!("n{number}")
}

/// A section in which these settings are true.
fn turned_on(names: &[&str]) -> Value {
    Value::Table(names.iter().map(|&name| (name.to_owned(), true.into())).collect())
}

fn serve_flags(args: &DevArgs, is_secured: bool) -> anyhow::Result<Vec<&'static str>> {
    ensure!(
        !(is_secured && args.insecure),
        "this cluster was made with --secure; leave out --insecure"
    );
    let mut flags = Vec::from_iter(args.insecure.then_some("--insecure"));
    if args.host == EVERYWHERE {
        ensure!(
            is_secured || args.insecure,
            "--host is {EVERYWHERE}: others can reach that; add --secure, or --insecure on a network that you trust"
        );
        flags.extend(["--host", EVERYWHERE, "--advertise", LOOPBACK]);
    }
    Ok(flags)
}

/// Refuses a cluster of Torc 0.1.0, before anything is written.
fn check_formats(dir: &Path) -> anyhow::Result<()> {
    let nodes = (1..=NODES_MAX).map(|number| dir.join(name(number)));
    // With --dir, because the file names the place where the directory was when it ran last.
    let commands: Vec<String> = nodes
        .filter(|node| needs_migration(node))
        .map(|node| migration_command(Some(&node.join("torc.toml")), Some(&node)))
        .collect();
    ensure!(
        commands.is_empty(),
        "{} holds a cluster of Torc 0.1.0, and was left as it is; stop it and convert it \
         (docs/operations/upgrades.md):\n  {}",
        dir.display(),
        commands.join("\n  ")
    );
    Ok(())
}

/// The numbers of the nodes that a directory holds. A node whose own directory was deleted is still one of them.
fn held(dir: &Path) -> Vec<u16> {
    let has_config = |number: u16| dir.join(name(number)).join("torc.toml").exists();
    if !(1..=NODES_MAX).any(has_config) {
        return Vec::new();
    }
    let listed = cluster_file::read(dir);
    let is_held = |&number: &u16| {
        let is_known = has_config(number) || listed.iter().any(|node| node.name == name(number));
        is_known && Departure::of(&dir.join(name(number))).is_none()
    };
    (1..=NODES_MAX).filter(is_held).collect()
}

/// The base port of the `torc dev` that runs in a directory.
///
/// # Errors
/// None runs there.
pub(crate) fn running_base_port(dir: &Path) -> anyhow::Result<u16> {
    let is_locked = |file: &File| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    let file = File::open(dir.join(LOCK)).ok().filter(is_locked);
    let base_port = file.and_then(|file| std::io::read_to_string(file).ok()?.parse().ok());
    base_port.with_context(|| format!("no `torc dev` runs in {}; start it first, without --add", dir.display()))
}

fn lock(dir: &Path) -> anyhow::Result<File> {
    let path = dir.join(LOCK);
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.with_context(|| format!("cannot write to {}", dir.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            bail!(
                "{} is in use by another `torc dev`; stop that one or name another --dir",
                dir.display()
            )
        }
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {}", path.display())),
    }
}
