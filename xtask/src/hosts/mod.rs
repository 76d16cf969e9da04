//! `cargo xtask hosts`: three empty hosts become a secured cluster with one `torc setup` each, and real clients use it
//! from a fourth. All that crosses the network meanwhile must be TLS, and hold none of the marked names and secrets.
//! The same search must find the marks in the traffic of an `insecure` cluster. With `--machines`, each host runs
//! three nodes instead, and one host is killed (`machines.rs`).
//!
//! The hosts are namespaces, without systemd: `systemctl.sh` runs the unit's command.

mod capture;
mod clients;
mod exceptions;
mod machines;
mod network;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use self::capture::{Capture, Traffic};
use self::clients::{CA, Clients, KEY_MARK, PROFILE, VALUE_MARK};
use self::network::{Host, NAMESPACES, Network};
use crate::base::not_run::NotRun;
use crate::base::retry::retry_for;
use crate::{children, packages, server};

const PEER_PORT: u16 = 7001;
const HTTP_PORT: u16 = 7002;
const RESP_PORT: u16 = 7003;
const PORTS: [u16; 3] = [PEER_PORT, HTTP_PORT, RESP_PORT];
const CLUSTER: &str = "marked-cluster-c81e04";
const ADMIN: &str = "marked-admin-77d2f0";
const USER: &str = "marked-user-3a6b95";
const WAIT_TIME_MAX: Duration = Duration::from_secs(120);

#[derive(clap::Args, Default)]
pub struct Options {
    /// The `torc` to run; by default this tree's, built as for the tests.
    #[arg(long)]
    torc: Option<PathBuf>,
    /// Run three nodes on each host, and kill one host under load.
    #[arg(long)]
    machines: bool,
}

/// The hosts' data, logs and captures stay in `target/hosts` until the next run.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    if let Some(why) = obstacle() {
        bail!(NotRun(why.to_owned()));
    }
    packages::ensure_all(&[("tcpdump", "tcpdump"), ("curl", "curl"), ("redis-cli", "redis-tools")])?;
    let program = options.torc.clone().map_or_else(|| server::build_quickly(root), Ok)?;
    let folder = root.join("target/hosts");
    println!("hosts: logs and captures in {}", folder.display());
    children::adopt_orphans()?;
    if options.machines {
        machines::run(&Network::new(&folder.join("machines"), &program)?)?;
    } else {
        secured(&Network::new(&folder.join("secured"), &program)?)?;
        insecure(&Network::new(&folder.join("insecure"), &program)?)?;
    }
    let survivors = children::survivors(Duration::from_secs(5));
    ensure!(survivors.is_empty(), "processes left behind: {survivors:?}");
    Ok(())
}

/// A step of `cargo xtask ci --all`.
pub fn step(root: &Path) -> anyhow::Result<String> {
    run(root, &Options::default()).map(|()| String::new())
}

/// The step of `cargo xtask ci --all` that runs with `--machines`.
pub fn machines_step(root: &Path) -> anyhow::Result<String> {
    let options = Options {
        torc: None,
        machines: true,
    };
    run(root, &options).map(|()| String::new())
}

fn obstacle() -> Option<&'static str> {
    let mut trial = Command::new("unshare");
    trial
        .args(NAMESPACES)
        .args("ip link add name trial type bridge".split(' '));
    if !rustix::process::geteuid().is_root() {
        Some("it needs root")
    } else if packages::ensure_all(&[("ip", "iproute2")]).is_err() {
        Some("it needs `ip`, of the package iproute2")
    } else if children::said(&mut trial).is_err() {
        Some("this machine or container allows no namespaces with a bridge")
    } else {
        None
    }
}

fn secured(network: &Network) -> anyhow::Result<()> {
    let [first, second, third] = &network.nodes;
    let capture = Capture::start(network, "secured")?;
    set_up(network, CLUSTER, "--new-token", "--token-file token", || {
        retry_for(WAIT_TIME_MAX, || first.run("cp /etc/torc/token token")).map(drop)
    })?;
    println!("hosts: three hosts are a cluster, after one `torc setup` each");
    first.run(&format!(
        "torc user create {ADMIN} --grant admin --save-profile {PROFILE}"
    ))?;
    let remote = |words: &str| network.clients.run(&format!("torc --profile {PROFILE} {words}"));
    let key = remote(&format!(
        "user create {USER} --grant write:default --grant write:strong"
    ))?;
    network.share(CA, &remote("tls ca")?)?;
    let clients = Clients {
        network,
        is_tls: true,
        key: Some(&key),
    };
    clients.write_all(second)?;
    clients.read_all(first)?;
    println!("hosts: curl, redis-cli and torc write and read over TLS");
    wipe(third)?;
    clients.read_all(third)?;
    println!("hosts: a node that has lost its disk has users and data again");
    let traffic = capture.finish(network)?;
    search(&traffic, &secrets(network, &key)?)?;
    println!(
        "hosts: all {} bytes on the bridge were TLS, without a mark or a secret",
        traffic.bytes()
    );
    exceptions::check(clients)
}

/// Shows that the search can fail.
fn insecure(network: &Network) -> anyhow::Result<()> {
    let capture = Capture::start(network, "insecure")?;
    set_up(network, CLUSTER, "--insecure", "--insecure", || Ok(()))?;
    let clients = Clients {
        network,
        is_tls: false,
        key: None,
    };
    clients.write_all(&network.nodes[1])?;
    clients.read_all(&network.nodes[0])?;
    let traffic = capture.finish(network)?;
    let data = PORTS
        .into_iter()
        .flat_map(|port| [(port, KEY_MARK), (port, VALUE_MARK)]);
    for (port, mark) in data.chain([(PEER_PORT, CLUSTER)]) {
        let is_found = traffic.holds_at(port, mark.as_bytes());
        ensure!(
            is_found,
            "the search misses {mark} at port {port} of an insecure cluster"
        );
    }
    ensure!(
        traffic.any_plain().is_some(),
        "an insecure cluster's traffic passes for TLS"
    );
    println!("hosts: the same search finds the marks at all three ports of an insecure cluster");
    Ok(())
}

/// One command at each host. The first one waits for the others, who begin after `meanwhile`.
fn set_up(
    network: &Network,
    cluster: &str,
    first_flags: &str,
    other_flags: &str,
    meanwhile: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    network.share("cluster-name", cluster)?;
    let all = network
        .nodes
        .each_ref()
        .map(|node| format!("{}:{PEER_PORT}", node.ip))
        .join(",");
    let set_up = |node: &Host, flags| node.run(&format!("torc setup --host {} --join {all} {flags}", node.ip));
    let [first, second, third] = &network.nodes;
    std::thread::scope(|scope| {
        let mut commands = vec![scope.spawn(|| set_up(first, first_flags))];
        let between = meanwhile();
        if between.is_ok() {
            commands.extend([second, third].map(|node| scope.spawn(|| set_up(node, other_flags))));
        }
        let mut ended = commands
            .into_iter()
            .map(|command| command.join().expect("no command panics"));
        ended.try_for_each(|said| said.map(drop)).and(between)
    })?;
    await_rest(first)
}

fn await_rest(node: &Host) -> anyhow::Result<()> {
    let seconds = WAIT_TIME_MAX.as_secs();
    // A node that has just been started has no socket yet, and an insecure one never has.
    let wait = format!("env TORC_CONFIG=/etc/torc/torc.toml torc cluster wait --timeout {seconds}");
    retry_for(WAIT_TIME_MAX, || node.run(&wait)).map(drop)
}

/// The node gets the cluster's state, with its secrets, and its replicas from the others.
fn wipe(node: &Host) -> anyhow::Result<()> {
    node.run("systemctl stop torc")?;
    node.run("find /var/lib/torc -mindepth 1 -delete")?;
    node.run("systemctl start torc")?;
    await_rest(node)
}

/// What the traffic must not hold, each with its name.
fn secrets(network: &Network, key: &str) -> anyhow::Result<Vec<(&'static str, Vec<u8>)>> {
    let token = std::fs::read_to_string(network.folder.join("token"))?;
    let pairs = token.trim().as_bytes().chunks(2).map(String::from_utf8_lossy);
    let token_bytes = pairs
        .map(|pair| u8::from_str_radix(&pair, 16))
        .collect::<Result<_, _>>()?;
    let profile: toml::Table = std::fs::read_to_string(network.folder.join(PROFILE))?.parse()?;
    let admin_key = profile
        .get("key")
        .and_then(|key| key.as_str())
        .context("a profile has a key")?;
    Ok(vec![
        ("a key's name", KEY_MARK.into()),
        ("a value", VALUE_MARK.into()),
        ("the cluster's name", CLUSTER.into()),
        ("the administrator's name", ADMIN.into()),
        ("the administrator's key", admin_key.into()),
        ("a user's name", USER.into()),
        ("a user's key", key.into()),
        ("the token", token.trim().into()),
        ("the token's bytes", token_bytes),
    ])
}

fn search(traffic: &Traffic, secrets: &[(&str, Vec<u8>)]) -> anyhow::Result<()> {
    ensure!(
        traffic.is_complete(),
        "tcpdump has missed packets: run it on a machine that is less busy"
    );
    for port in PORTS {
        ensure!(
            traffic.holds_at(port, &[23, 3, 3]),
            "the capture has no encrypted record at port {port}"
        );
        for (name, bytes) in secrets {
            ensure!(
                !traffic.holds_at(port, bytes),
                "{name} has crossed the network, at port {port}"
            );
        }
    }
    // This covers what no client can know and search for: the cluster's `secret`, and the key of its CA.
    traffic
        .any_plain()
        .map_or(Ok(()), |ends| bail!("something else than TLS was sent {ends}"))
}
