//! The web console. The tests in `browser` need Chromium, and `cargo xtask ci console` runs them.

mod browser;
mod documents;
mod redis;
mod search;
mod serving;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::harness::{Answer, Cluster, Dev, Http, PortBlock, Settings, TORC, quick_disk, write_secret};

const WAIT: Duration = Duration::from_secs(40);

fn small(nodes: u16) -> Settings<'static> {
    Settings {
        nodes,
        top: "partitions = 64",
        ..Settings::default()
    }
}

/// The address of a gateway, as `torc console` or the lab prints it.
struct Url(String);

impl Url {
    fn address(&self) -> &str {
        self.0.split('/').nth(2).expect("a URL")
    }

    fn key(&self) -> &str {
        self.0.split_once("#key=").expect("a key").1
    }

    fn ask_as(&self, key: Option<&str>, method: &str, target: &str, headers: &[(&str, &str)]) -> Answer {
        let mut http = Http::connect(self.address())
            .expect("it listens")
            .with(key.map(String::from));
        http.send(method, target, headers, b"").expect("an answer")
    }

    fn ask(&self, method: &str, target: &str) -> Answer {
        self.ask_as(Some(self.key()), method, target, &[])
    }
}

/// A running `torc console`.
struct Gateway {
    process: Child,
    url: Url,
}

impl Gateway {
    fn start(flags: &[&str]) -> Self {
        let mut command = Command::new(TORC);
        let mut process = command
            .args(flags)
            .arg("console")
            .stdout(Stdio::piped())
            .spawn()
            .expect("torc starts");
        let mut lines = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let url = Url(lines.next().and_then(Result::ok).unwrap_or_default());
        Self { process, url }
    }

    /// With a profile that has this key, and all nodes by TLS.
    fn of_user(cluster: &Cluster, key: &str) -> Self {
        let profile = cluster.dir.path().join("profile.toml");
        let key_file = cluster.dir.path().join("key");
        write_secret(&key_file, key);
        let addresses = Vec::from_iter(cluster.nodes.iter().map(|node| node.http_address()));
        let text = format!(
            "addr = {addresses:?}\nca_file = {:?}\nkey_file = {key_file:?}\n",
            cluster.ca_file()
        );
        write_secret(&profile, &text);
        Self::start(&["--profile", profile.to_str().expect("a path in UTF-8")])
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A running `torc dev --lab`.
struct Lab {
    dev: Dev,
    url: Url,
    dir: tempfile::TempDir,
    _port_block: PortBlock,
}

impl Lab {
    fn start(flags: &[&str]) -> Self {
        let port_block = PortBlock::take();
        let dir = tempfile::tempdir_in(quick_disk());
        let dir = dir.expect("a directory");
        let dev = Dev::start(
            &dir.path().join("lab"),
            port_block.base_port(),
            &[&["--lab"], flags].concat(),
        );
        let url = dev.lines.iter().find_map(|line| line.strip_prefix("The lab: "));
        let url = Url(url.expect("the lab's address").to_owned());
        assert_eq!(url.address(), format!("127.0.0.1:{}", port_block.base_port() + 9));
        Self {
            dev,
            url,
            dir,
            _port_block: port_block,
        }
    }
}
