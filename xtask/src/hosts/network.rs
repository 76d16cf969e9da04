//! Four hosts on one bridge. Each has its own network, mounts, processes and name, and no route to anywhere else. The
//! namespaces have no entry in the machine's, and vanish with their first process, which ends when this task does.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};

use crate::children;

/// Where each host has the folder that all share.
pub const SHARED: &str = "/run/shared";
pub const BRIDGE: &str = "bridge0";
pub const NAMESPACES: [&str; 7] = [
    "--net",
    "--mount",
    "--uts",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
];
const PATH: &str = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const COMMAND_SECONDS_MAX: &str = "300";

pub struct Network {
    /// [`SHARED`], as this task sees it.
    pub folder: PathBuf,
    pub nodes: [Host; 3],
    /// The host of the clients, which also has the bridge.
    pub clients: Host,
}

pub struct Host {
    pub name: String,
    pub ip: String,
    /// `unshare`, whose child is the host's first process.
    holder: Child,
}

impl Network {
    /// Creates the hosts. `folder` is emptied.
    pub fn new(folder: &Path, program: &Path) -> anyhow::Result<Self> {
        if folder.exists() {
            std::fs::remove_dir_all(folder)?;
        }
        std::fs::create_dir_all(folder)?;
        std::fs::write(folder.join("boot.sh"), include_str!("boot.sh"))?;
        std::fs::write(folder.join("systemctl.sh"), include_str!("systemctl.sh"))?;
        let boot = |number| Host::boot(number, folder, program);
        let clients = boot(4)?;
        let nodes = [boot(1)?, boot(2)?, boot(3)?];
        clients.run(&format!("ip link add name {BRIDGE} type bridge"))?;
        clients.bring_up(BRIDGE)?;
        for node in &nodes {
            let [here, there] = [&clients, node].map(|host| host.holder.id());
            // The ids are those of the machine's processes, so only the network is entered.
            let name = &node.name;
            let cable = format!("-t {here} --net ip link add name {name} type veth peer name eth0 netns {there}");
            children::said(Command::new("nsenter").env("PATH", PATH).args(cable.split(' ')))?;
            clients.run(&format!("ip link set {name} master {BRIDGE} up"))?;
            node.bring_up("eth0")?;
        }
        Ok(Self {
            folder: folder.to_owned(),
            nodes,
            clients,
        })
    }

    /// Writes a file into the shared folder, where commands run.
    pub fn share(&self, name: &str, text: &str) -> anyhow::Result<()> {
        Ok(std::fs::write(self.folder.join(name), text)?)
    }
}

impl Host {
    fn boot(number: u8, folder: &Path, program: &Path) -> anyhow::Result<Self> {
        let name = format!("host{number}");
        let mut command = Command::new("unshare");
        command.env_clear().env("PATH", PATH).args(NAMESPACES);
        command
            .arg("sh")
            .arg(folder.join("boot.sh"))
            .arg(&name)
            .args([folder, program]);
        let holder = children::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()), "unshare")?;
        // These addresses are reserved for documentation.
        let ip = format!("192.0.2.{number}");
        let mut host = Self { name, ip, holder };
        let mut line = String::new();
        BufReader::new(host.holder.stdout.take().context("it has a stdout")?).read_line(&mut line)?;
        ensure!(line.trim() == "booted", "{} does not boot", host.name);
        Ok(host)
    }

    fn bring_up(&self, device: &str) -> anyhow::Result<()> {
        self.run(&format!("ip address add {}/24 dev {device}", self.ip))?;
        self.run(&format!("ip link set {device} up")).map(drop)
    }

    /// A command of root at this host, in the shared folder. Spaces separate its words.
    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new("nsenter");
        let pid = self.holder.id();
        command.env_clear().env("PATH", PATH).stdin(Stdio::null());
        command.args(["-t", &pid.to_string(), "--net", "--mount", "--uts"]);
        command.arg(format!("--pid=/proc/{pid}/ns/pid_for_children"));
        command.args(["env", "--chdir", SHARED, "timeout", COMMAND_SECONDS_MAX]);
        command.args(words.split(' '));
        command
    }

    /// Runs a command that has to succeed, and returns what it printed.
    pub fn run(&self, words: &str) -> anyhow::Result<String> {
        children::said(&mut self.command(words)).with_context(|| format!("at {}", self.name))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // Waiting closes the input of the first process.
        let _ = self.holder.wait();
    }
}
