//! Several nodes on one machine. The first is set up as if it were alone, and the configuration of each further one is
//! derived from it. So a machine with one node can get more, and the command line finds the first node as ever.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use toml::Table;
use toml_edit::{DocumentMut, Item};
use torc_host::config::{
    ADMIN_SOCKET, ByteSize, Config, EtcdPort, join_host, memory, peer_address, shards_for, split_address,
};

use super::backups;
use super::layout::Layout;
use super::settings::{ConfigFile, HEADING, Settings, text};

/// The most nodes on one machine. At two or three cores a node, that is more than the largest machines have use for.
pub(crate) const NODES_MAX: u16 = 128;
/// A node uses the five ports above its base port.
const PORTS_APART: u16 = 10;
/// The smallest `memory_max`, and what the process takes on top.
const NODE_BYTES_MIN: u64 = 256 << 20;

/// The settings of all nodes but the first: of those that are there, and of as many new ones as make `wanted`. If there
/// are new ones, the others get no more than their share of the machine.
///
/// # Errors
/// The machine has more nodes already, or is too small, or a node's settings would not work.
pub(crate) fn further(
    first: &mut Settings,
    wanted: Option<u16>,
    layout: &Layout,
) -> anyhow::Result<Vec<(Layout, Settings)>> {
    let layouts = (2..=NODES_MAX).map(|number| layout.of_node(number));
    let (held, free): (Vec<_>, Vec<_>) = layouts.partition(|layout| layout.config().exists());
    let present = held.len() + 1;
    let count = wanted.map_or(present, usize::from);
    ensure!(
        count >= present,
        "this machine has {present} nodes, and --nodes only adds some; to remove one, run `torc cluster leave` for it, \
         disable its service and delete its configuration"
    );
    let is_shared_anew = count > present || (count > 1 && first.file == ConfigFile::New);
    let share = is_shared_anew.then(|| MachineShare::of(count)).transpose()?;
    if let Some(share) = share {
        first.rewrite(share.limit(first)?, layout)?;
    }
    let mut nodes = Vec::new();
    for layout in held {
        let settings = keep(first, share, &layout).with_context(|| format!("node {}", layout.number()))?;
        nodes.push((layout, settings));
    }
    for layout in free.into_iter().take(count - present) {
        let settings = derive(first, &layout).with_context(|| format!("node {}", layout.number()))?;
        nodes.push((layout, settings));
    }
    Ok(nodes)
}

/// The settings of a further node that is there already, with the first one's backups and its share of the machine.
fn keep(first: &Settings, share: Option<MachineShare>, layout: &Layout) -> anyhow::Result<Settings> {
    let path = layout.config();
    let held = std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut settings = Settings::further(held, ConfigFile::Kept, layout)?;
    if first.backups.is_some() {
        settings.rewrite(backups::copy_settings(&first.text, &settings.text)?, layout)?;
    }
    if let Some(share) = share {
        settings.rewrite(share.limit(&settings)?, layout)?;
    }
    Ok(settings)
}

/// A new node has all settings of the first one, also those that an operator has added, except where they must differ.
fn derive(first: &Settings, layout: &Layout) -> anyhow::Result<Settings> {
    let config = &first.config;
    let offset = (layout.number() - 1) * PORTS_APART;
    // The parser's errors show lines, which may hold a secret.
    let mut settings: Table = first
        .text
        .parse()
        .ok()
        .context("the first node's settings are no TOML")?;
    // The first node's entry in this list may hold its address and its place.
    if settings.remove("members").is_some() {
        for (name, value) in [("host", &config.host), ("dc", &config.dc), ("rack", &config.rack)] {
            settings.insert(name.into(), value.as_str().into());
        }
        settings.insert("capacity".into(), config.capacity.into());
    }
    settings.insert("name".into(), format!("{}{}", config.name, layout.suffix()).into());
    settings.insert("machine".into(), config.machine().into());
    settings.insert(
        "base_port".into(),
        (u32::from(config.base_port) + u32::from(offset)).into(),
    );
    for (name, address) in [
        ("advertise", &config.advertise),
        ("client_advertise", &config.client_advertise),
    ] {
        if let Some((host, port)) = split_address(address) {
            settings.insert(name.into(), join_host(host, port.saturating_add(offset)).into());
        }
    }
    if let Some(ports) = settings.get_mut("etcd").and_then(|etcd| etcd.get_mut("ports")) {
        let moved = |it: &EtcdPort| format!("{}={}", u32::from(it.port) + u32::from(offset), it.bucket);
        *ports = Vec::from_iter(config.etcd.ports.iter().map(moved)).into();
    }
    let mut join = config.join.clone();
    join.extend(peer_address(&config.hello(0).member).filter(|own| !config.join.contains(own)));
    settings.insert("join".into(), join.into());
    let dir = directory_beside(&config.dir, layout)?;
    settings.insert("dir".into(), text(&dir));
    if settings.remove("admin_socket").is_some() {
        settings.insert("admin_socket".into(), text(&layout.state().join(ADMIN_SOCKET)));
    }
    Settings::further(format!("{HEADING}{settings}"), ConfigFile::New, layout)
}

/// # Errors
/// The new directory would lie on another disk than the first node's, most likely the system's small one.
fn directory_beside(first: &Path, layout: &Layout) -> anyhow::Result<PathBuf> {
    let mut name = first
        .file_name()
        .context("the first node's `dir` has no name")?
        .to_owned();
    name.push(layout.suffix());
    let dir = first.with_file_name(name);
    let device = |path: &Path| std::fs::metadata(path).ok().map(|found| found.dev());
    let is_mount_point = device(first).is_some_and(|own| Some(own) != first.parent().and_then(device));
    ensure!(
        !is_mount_point || dir.is_dir(),
        "{} is a file system of its own, and {} would lie outside of it; mount or link a directory there, or on a new \
         machine give a --dir inside of that file system",
        first.display(),
        dir.display()
    );
    Ok(dir)
}

/// What each node may take of the machine.
#[derive(Clone, Copy, Debug)]
struct MachineShare {
    /// `None` where the system does not tell its memory.
    memory: Option<ByteSize>,
    shards: u16,
}

impl MachineShare {
    fn of(nodes: usize) -> anyhow::Result<Self> {
        let bytes = memory::cgroup_limit_bytes().or_else(memory::machine_bytes);
        Self::of_machine(
            bytes,
            std::thread::available_parallelism().map_or(1, usize::from),
            nodes,
        )
    }

    /// The nodes get half of the memory, and the page cache the rest.
    fn of_machine(bytes: Option<u64>, processors: usize, nodes: usize) -> anyhow::Result<Self> {
        let fitting = bytes.map_or(u64::MAX, |bytes| bytes / NODE_BYTES_MIN);
        ensure!(
            nodes as u64 <= fitting,
            "this machine has memory for {fitting} nodes at most"
        );
        Ok(Self {
            memory: bytes.map(|bytes| ByteSize((bytes / 2 / nodes as u64) >> 20 << 20)),
            shards: shards_for(processors / nodes),
        })
    }

    /// The text of a configuration, with the settings lowered that are above this share. All else stays as it is.
    fn limit(self, settings: &Settings) -> anyhow::Result<String> {
        let lower = self.lower_than(&settings.config);
        if lower.is_empty() {
            return Ok(settings.text.clone());
        }
        let mut document: DocumentMut = settings.text.parse().ok().context("the settings are no TOML")?;
        for (name, mut new) in lower {
            if let Some(old) = document.get(name).and_then(Item::as_value) {
                *new.decor_mut() = old.decor().clone();
            }
            document[name] = Item::Value(new);
        }
        let edited = document.to_string();
        Ok(match settings.text.contains("\r\n") {
            true => edited.replace("\r\n", "\n").replace('\n', "\r\n"),
            false => edited,
        })
    }

    fn lower_than(self, config: &Config) -> Vec<(&'static str, toml_edit::Value)> {
        let mut lower = Vec::new();
        if let Some(ByteSize(bytes)) = self.memory.filter(|share| share.0 < config.memory_max.0) {
            lower.push(("memory_max", format!("{}MiB", bytes >> 20).into()));
        }
        if self.shards < config.shards() {
            lower.push(("shards", i64::from(self.shards).into()));
        }
        lower
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nodes_share_half_of_the_memory_and_keep_a_lower_setting() {
        let lowered = |memory_max: u64| {
            let mut config = Config::default();
            config.memory_max = ByteSize(memory_max);
            let share = MachineShare::of_machine(Some(64 << 30), 24, 3).expect("they fit");
            let lower = share
                .lower_than(&config)
                .into_iter()
                .find(|lower| lower.0 == "memory_max");
            lower.map(|lower| lower.1.to_string())
        };
        assert_eq!(lowered(32 << 30).as_deref(), Some("\"10922MiB\""));
        assert_eq!(lowered(1 << 30), None);
    }

    #[test]
    fn a_machine_takes_no_more_nodes_than_it_has_memory_for() {
        assert!(MachineShare::of_machine(Some(1 << 30), 8, 4).is_ok());
        let refusal = MachineShare::of_machine(Some(1 << 30), 8, 5).expect_err("too many");
        assert_eq!(refusal.to_string(), "this machine has memory for 4 nodes at most");
        assert_eq!(
            MachineShare::of_machine(None, 8, 5).expect("nothing is known").memory,
            None
        );
    }
}
