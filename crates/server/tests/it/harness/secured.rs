//! Secured clusters: a token for each node, the admin socket, users, and clients that speak TLS.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use torc_testkit::http::{Answer, Http};

use super::cluster::{Cluster, Settings};
use super::node::Node;
use super::resp::{Reply, Resp};
use super::{eventually, wire};

/// The token of the tests' clusters.
pub const TOKEN: &str = "1d9c0b7e5f3a48266b0e4d7c9a1f35820c6e8d4b2a7f90135e7c1b3d5f9a0246";

/// Replaces a file at once, as one that only its owner can read.
pub fn write_secret(path: &Path, text: &str) {
    let new = path.with_extension("new");
    std::fs::write(&new, text).expect("written");
    std::fs::set_permissions(&new, PermissionsExt::from_mode(0o600)).expect("our own file");
    std::fs::rename(new, path).expect("renamed");
}

impl Cluster {
    /// Founds a secured cluster. Its nodes' own clients (`ask`, `http`, `resp`) have the key of the user `root`, who
    /// has the grant `admin`, and speak plain text on loopback.
    pub fn secured(settings: &Settings<'_>) -> Self {
        let mut cluster = Self::configure(settings);
        cluster.nodes.iter().for_each(|node| node.give_token(TOKEN));
        cluster.start_all();
        cluster.create_root();
        cluster.await_voters();
        for (name, bucket) in settings.buckets {
            cluster.make_bucket(name, bucket);
        }
        cluster
    }

    /// Creates the user `root`, whose key the nodes' own clients then have.
    pub fn create_root(&mut self) {
        let key = self.create_user("root", &["admin"]);
        self.nodes.iter_mut().for_each(|node| node.key = Some(key.clone()));
    }

    /// Creates a user at the first node's admin socket, and gives its key once every node accepts it.
    pub fn create_user(&self, name: &str, grants: &[&str]) -> String {
        let body = json!({ "name": name, "grants": grants });
        let created = self[0].at_socket("POST", "/v1/users", &body).expect(201).json();
        let key = created["key"].as_str().expect("a key").to_owned();
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            eventually("the key is known", Duration::from_secs(20), || {
                node.ask_as(&key, "GET", "/v1/buckets", b"").status == 200
            });
        }
        key
    }

    /// Runs `torc` against the first node, with a profile that has this key.
    pub fn torc_as(&self, key: &str, words: &[&str]) -> std::process::Output {
        let [profile, key_file] = ["user.toml", "user.key"].map(|name| self.dir.path().join(name));
        write_secret(&key_file, key);
        let address = self[0].http_address();
        let ca = self.ca_file();
        let text = format!("addr = [{address:?}]\nca_file = {ca:?}\nkey_file = {key_file:?}\n");
        write_secret(&profile, &text);
        let mut command = std::process::Command::new(super::node::TORC);
        command.arg("--profile").arg(profile).args(words);
        command.output().expect("torc starts")
    }

    /// The authorities that clients are to trust, in PEM.
    pub fn ca(&self) -> String {
        self[0].at_socket("GET", "/v1/tls/ca", &Value::Null).expect(200).text()
    }

    /// The same in a file.
    pub fn ca_file(&self) -> PathBuf {
        let path = self.dir.path().join("ca.pem");
        std::fs::write(&path, self.ca()).expect("written");
        path
    }
}

impl Node {
    /// Sets a line at the top of its configuration, in place of any that sets the same. An empty value removes it.
    pub fn set(&self, name: &str, value: &str) {
        let text = std::fs::read_to_string(&self.config).expect("its file");
        let others = text.lines().filter(|line| !line.starts_with(&format!("{name} =")));
        let line = (!value.is_empty()).then(|| format!("{name} = {value}"));
        let lines: Vec<&str> = line.as_deref().into_iter().chain(others).collect();
        std::fs::write(&self.config, lines.join("\n")).expect("written");
    }

    /// Writes a file of this node's own, and names it in a setting.
    pub fn give_file(&self, setting: &str, text: &str) {
        let path = self.config.with_extension(setting.replace('.', "-"));
        write_secret(&path, text);
        self.set(setting, &format!("{path:?}"));
    }

    /// Writes its token file.
    pub fn give_token(&self, lines: &str) {
        self.give_file("token_file", lines);
    }

    pub fn admin_socket(&self) -> PathBuf {
        self.dir.join("admin.sock")
    }

    /// One request at the admin socket; null stands for no body.
    pub fn at_socket(&self, method: &str, target: &str, body: &Value) -> Answer {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let answer = wire::unix(&self.admin_socket())
            .and_then(|wire| Http::over(wire).send(method, target, &[], body.as_bytes()));
        answer.unwrap_or_else(|error| panic!("{method} {target} at {}'s socket: {error}", self.name))
    }

    /// One request with this key; with none if it is empty.
    pub fn ask_as(&self, key: &str, method: &str, target: &str, body: &[u8]) -> Answer {
        let key = (!key.is_empty()).then(|| key.to_owned());
        let answer =
            Http::connect(&self.http_address()).and_then(|http| http.with(key).send(method, target, &[], body));
        answer.unwrap_or_else(|error| panic!("{method} {target} at {}: {error}", self.name))
    }

    /// A Redis client that has sent nothing yet.
    pub fn unauthenticated(&self) -> Resp {
        Resp::connect(&self.resp_address()).expect("the node takes Redis clients")
    }

    /// A Redis client that has shown this key.
    pub fn resp_as(&self, key: &str) -> Resp {
        self.unauthenticated().authenticated(key)
    }

    /// The same over TLS.
    pub fn tls_resp_as(&self, ca: &str, key: &str) -> Resp {
        Resp::over(wire::tls(&self.resp_address(), ca).expect("a handshake")).authenticated(key)
    }
}

impl Resp {
    fn authenticated(mut self, key: &str) -> Self {
        assert_eq!(self.try_call(&[b"AUTH", key.as_bytes()]).expect("a reply"), Reply::ok());
        self
    }
}
