//! Buckets that serve etcd's API, through their JSON gateway. `cargo xtask etcd` runs other people's clients.

mod access;
mod data;
mod elections;
mod ports;

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::harness::{Cluster, Http, Node, Settings, eventually};

pub const ETCD: &str = r#"{"api":"etcd"}"#;

/// The buckets whose ports the nodes open, from six above their base port on. Only the first is created.
const BUCKETS: [&str; 2] = ["k8s", "copy"];

/// Sets `etcd.ports` for nodes that are not running.
pub fn give_ports(cluster: &Cluster) {
    for node in &cluster.nodes {
        let ports = (6..)
            .zip(BUCKETS)
            .map(|(offset, name)| format!("{}={name}", node.base_port + offset));
        node.set("etcd.ports", &format!("{:?}", Vec::from_iter(ports)));
    }
}

/// Starts the nodes of a cluster again with their ports, and creates the bucket `k8s`.
pub fn with_ports(mut cluster: Cluster) -> Cluster {
    cluster.stop_all();
    give_ports(&cluster);
    cluster.start_all();
    cluster.make_bucket("k8s", ETCD);
    cluster
}

pub fn of_nodes(nodes: u16) -> Cluster {
    let mut cluster = Cluster::configure(&Settings {
        nodes,
        top: "partitions = 8",
        ..Settings::default()
    });
    give_ports(&cluster);
    cluster.start_all();
    cluster.await_voters();
    cluster.make_bucket("k8s", ETCD);
    cluster
}

pub fn address(node: &Node, bucket: &str) -> String {
    let at = BUCKETS.iter().position(|name| *name == bucket).expect("it has a port");
    format!("127.0.0.1:{}", node.base_port + 6 + at as u16)
}

pub fn encoded(text: &str) -> String {
    STANDARD.encode(text)
}

/// The gateway writes numbers as strings, and leaves 0 out.
pub fn number(value: &Value) -> i64 {
    value.as_str().map_or(0, |text| text.parse().expect("a number"))
}

/// A key and its value as `key=value`.
fn pair(kv: &Value) -> String {
    let text = |field: &str| STANDARD.decode(kv[field].as_str().unwrap_or_default()).expect("base64");
    String::from_utf8([text("key"), text("value")].join(&b'=')).expect("text")
}

pub struct Gateway {
    http: Http,
    pub token: Option<String>,
}

/// The responses of a watch of all keys.
pub struct Watcher(Http);

impl Gateway {
    pub fn at(node: &Node, bucket: &str) -> Self {
        Self::connect(&address(node, bucket))
    }

    pub fn connect(address: &str) -> Self {
        let http = Http::connect(address).expect("the port is open");
        Self { http, token: None }
    }

    pub fn post(&mut self, path: &str, request: &Value) -> (u16, Value) {
        let headers = Vec::from_iter(self.token.as_deref().map(|token| ("authorization", token)));
        let path = format!("/v3/{path}");
        let body = request.to_string();
        let answer = self
            .http
            .send("POST", &path, &headers, body.as_bytes())
            .expect("an answer");
        (answer.status, answer.json())
    }

    /// Repeats a request while the bucket has no leader, and returns its response.
    #[track_caller]
    pub fn ask(&mut self, path: &str, request: &Value) -> Value {
        let mut last = (0, Value::Null);
        eventually("the bucket serves", Duration::from_secs(40), || {
            last = self.post(path, request);
            last.0 != 503
        });
        assert_eq!(last.0, 200, "{path}: {}", last.1);
        last.1
    }

    /// The message of a request that must fail.
    #[track_caller]
    pub fn refusal(&mut self, path: &str, request: &Value) -> String {
        let (status, answer) = self.post(path, request);
        assert_ne!(status, 200, "{path}: {answer}");
        answer["message"].as_str().expect("a message").to_owned()
    }

    /// Returns the revision.
    #[track_caller]
    pub fn put(&mut self, key: &str, value: &str) -> i64 {
        number(&self.ask("kv/put", &putting(key, value))["header"]["revision"])
    }

    /// All keys at a revision, or now for 0, with their revisions, versions and leases.
    #[track_caller]
    pub fn kvs(&mut self, revision: i64) -> Vec<Value> {
        let kvs = self.ask("kv/range", &all_at(revision))["kvs"].take();
        serde_json::from_value::<Option<_>>(kvs)
            .expect("a list")
            .unwrap_or_default()
    }

    /// All keys at a revision, as `key=value` with spaces between them.
    #[track_caller]
    pub fn pairs(&mut self, revision: i64) -> String {
        Vec::from_iter(self.kvs(revision).iter().map(pair)).join(" ")
    }

    /// Begins a snapshot, and takes its first response.
    pub fn snapshot(mut self) -> Watcher {
        let headers = Vec::from_iter(self.token.as_deref().map(|token| ("authorization", token)));
        let answer = self.http.send("POST", "/v3/maintenance/snapshot", &headers, b"{}");
        answer.expect("an answer").expect(200);
        let mut responses = Watcher(self.http);
        assert!(responses.next()["result"]["blob"].is_string());
        responses
    }

    /// Watches all keys from a revision on. The response that confirms the watch is taken.
    pub fn watch(mut self, start_revision: i64) -> Watcher {
        let create = json!({"key": encoded("\0"), "range_end": encoded("\0"), "start_revision": start_revision});
        let headers = Vec::from_iter(self.token.as_deref().map(|token| ("authorization", token)));
        let body = json!({ "create_request": create }).to_string();
        let answer = self.http.send("POST", "/v3/watch", &headers, body.as_bytes());
        answer.expect("an answer").expect(200);
        let mut watcher = Watcher(self.http);
        assert_eq!(watcher.next()["result"]["created"], true);
        watcher
    }
}

impl Watcher {
    pub fn next(&mut self) -> Value {
        serde_json::from_slice(&self.0.chunk().expect("a response")).expect("JSON")
    }

    /// The next events, as `key=value`; a deletion has no value.
    pub fn events(&mut self, count: usize) -> String {
        let mut pairs = Vec::new();
        while pairs.len() < count {
            let response = self.next();
            let events = response["result"]["events"].as_array();
            pairs.extend(
                events
                    .unwrap_or_else(|| panic!("{response}"))
                    .iter()
                    .map(|event| pair(&event["kv"])),
            );
        }
        pairs.join(" ")
    }
}

pub fn putting(key: &str, value: &str) -> Value {
    json!({"key": encoded(key), "value": encoded(value)})
}

pub fn all_at(revision: i64) -> Value {
    json!({"key": encoded("\0"), "range_end": encoded("\0"), "revision": revision})
}
