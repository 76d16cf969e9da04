//! Clusters of three nodes that were killed, with an etcd bucket, a merging bucket and trimmed collections. Their data
//! were written in three rounds, of which the backups and the export lack the last.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustix::process::Signal;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::fixtures::{BASE_PORT, assert_nothing_was_repaired, claim_ports, client_of, start_cluster, unpacked};
use super::questions::{Client, Question};
use super::read;
use crate::etcd::{Gateway, encoded, number};
use crate::harness::{Cluster, Settings, done, eventually, torc};

const RELEASES: [&str; 2] = ["0.4.0", "0.5.0"];
const ALL_ROUNDS: &[&str] = &["table", "log", "last"];
const SAVED_ROUNDS: &[&str] = &["table", "log"];

#[derive(Deserialize)]
struct Expected {
    backup: String,
    /// The etcd bucket's revision at that backup.
    saved_revision: i64,
    revision: i64,
    /// All changes of the keys that begin with a slash, as a watch gives them.
    events: Vec<Value>,
    leases: Vec<Lease>,
    asks: Vec<Ask>,
}

#[derive(Deserialize)]
struct Lease {
    round: String,
    id: String,
    lives: bool,
}

#[derive(Deserialize)]
struct Ask {
    round: String,
    #[serde(flatten)]
    question: Question,
}

impl Expected {
    fn check_redis(&self, client: &mut Client, rounds: &[&str]) {
        for ask in self.asks.iter().filter(|ask| rounds.contains(&&*ask.round)) {
            ask.question.ask(client);
        }
        let total = client.redis("votes", &[json!("GET"), json!("every-round")]);
        assert_eq!(total, (7 * rounds.len()).to_string());
        assert_eq!(client.get("/v1/buckets/votes").json()["conflict"], "merge");
        assert_eq!(client.get("/v1/buckets/wide").json()["pipeline_order"], "key");
    }

    fn kvs_at(&self, revision: i64) -> BTreeMap<String, &Value> {
        let mut kvs = BTreeMap::new();
        for event in self
            .events
            .iter()
            .take_while(|event| number(&event["kv"]["mod_revision"]) <= revision)
        {
            let key = event["kv"]["key"].to_string();
            if event["type"] == "DELETE" {
                kvs.remove(&key);
            } else {
                kvs.insert(key, &event["kv"]);
            }
        }
        kvs
    }

    /// The history is not checked: a bucket compacts by itself what is older than a day.
    fn check_etcd(&self, gateway: &mut Gateway, revision: i64, rounds: &[&str]) {
        let kvs = self.kvs_at(revision);
        let range = gateway.ask("kv/range", &json!({"key": encoded("/"), "range_end": encoded("0")}));
        let found = elements(&range["kvs"]).map(|kv| (kv["key"].to_string(), kv));
        assert_eq!(BTreeMap::from_iter(found), kvs);
        for lease in &self.leases {
            let shown = gateway.ask("lease/timetolive", &json!({"ID": lease.id, "keys": true}));
            let lives = lease.lives && rounds.contains(&&*lease.round);
            assert_eq!(number(&shown["TTL"]) > 0, lives, "{shown}");
            let attached = kvs.values().filter(|kv| kv["lease"] == lease.id);
            assert_eq!(
                BTreeSet::from_iter(elements(&shown["keys"]).map(Value::as_str)),
                attached.map(|kv| kv["key"].as_str()).collect()
            );
        }
    }

    fn write_on(&self, client: &mut Client, gateway: &mut Gateway, revision: i64) {
        assert!(gateway.put("new", "v") > revision);
        let lease = &self.leases[0].id;
        gateway.ask("lease/revoke", &json!({ "ID": lease }));
        assert!(gateway.kvs(0).iter().all(|kv| kv["lease"] != *lease));
        for (bucket, line, reply) in [
            ("votes", "INCR table:up", 43),
            ("votes", "HINCRBY log:hash m 3", 1),
            ("votes", "SREM log:set a b", 1),
            ("strong", "RPUSH table:list x", 201),
            ("wide", "ZREM log:zset m0099 m0100", 1),
        ] {
            let words = Vec::from_iter(line.split(' ').map(Value::from));
            assert_eq!(client.redis(bucket, &words), reply, "{line}");
        }
    }
}

/// The gateway leaves an empty list out.
fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn unpack(release: &str) -> (TempDir, Expected) {
    let dir = unpacked(release, "etcd_and_counters");
    let expected: Expected = serde_json::from_str(&read(&dir.path().join("expected.json"))).expect("questions");
    assert!(!expected.asks.is_empty());
    (dir, expected)
}

fn gateway_at(base_port: u16) -> Gateway {
    Gateway::connect(&format!("127.0.0.1:{}", base_port + 6))
}

/// An empty node that has the fixture's backups, and a port for its etcd bucket.
fn new_node(fixture: &TempDir) -> (Cluster, Client) {
    let mut cluster = Cluster::configure(&Settings {
        nodes: 1,
        top: &format!("partitions = 16\nbackup.to = {:?}", fixture.path().join("backups")),
        ..Settings::default()
    });
    cluster[0].set("etcd.ports", &format!("[\"{}=etcd\"]", cluster[0].base_port + 6));
    cluster.start_all();
    let client = Client {
        http: cluster[0].http(),
        resp: cluster[0].resp(),
    };
    (cluster, client)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_killed_cluster_opens_whole_and_goes_on() {
    let _ports = claim_ports();
    RELEASES.into_iter().for_each(open_and_write_on);
}

fn open_and_write_on(release: &str) {
    let (dir, expected) = unpack(release);
    let dev = start_cluster(&dir.path().join("cluster"), &["--etcd"]);
    let mut gateways = [10, 20, 30].map(|offset| gateway_at(BASE_PORT + offset));
    // A read would repair a replica that has lost its record.
    for round in ALL_ROUNDS {
        let shown = client_of(&dev, 0).get(&format!("/v1/inspect/votes/{round}:up")).json();
        let holders = elements(&shown["homes"]).filter(|replica| replica["state"] == "record");
        assert_eq!(holders.count(), 3, "{shown}");
    }
    for (node, gateway) in gateways.iter_mut().enumerate() {
        let mut client = client_of(&dev, node);
        expected.check_etcd(gateway, expected.revision, ALL_ROUNDS);
        expected.check_redis(&mut client, ALL_ROUNDS);
        assert_nothing_was_repaired(&mut client.http);
    }
    expected.write_on(&mut client_of(&dev, 0), &mut gateways[0], expected.revision);
    eventually("the lease of ten seconds ends", Duration::from_secs(60), || {
        gateways[0].ask("kv/range", &json!({ "key": encoded("brief") }))["kvs"].is_null()
    });
    assert_eq!(dev.end(Signal::INT), Some(0));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn its_incremental_backup_restores_into_a_new_cluster() {
    RELEASES.into_iter().for_each(restore);
}

fn restore(release: &str) {
    let (dir, expected) = unpack(release);
    let (cluster, mut client) = new_node(&dir);
    done(&torc(
        &cluster,
        &["restore", &expected.backup, "--all", "--replace", "--yes"],
    ));
    let mut gateway = gateway_at(cluster[0].base_port);
    expected.check_etcd(&mut gateway, expected.saved_revision, SAVED_ROUNDS);
    expected.check_redis(&mut client, SAVED_ROUNDS);
    expected.write_on(&mut client, &mut gateway, expected.saved_revision);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn its_export_imports() {
    RELEASES.into_iter().for_each(import);
}

fn import(release: &str) {
    let (dir, expected) = unpack(release);
    let (cluster, mut client) = new_node(&dir);
    let export = dir.path().join("export");
    done(&torc(&cluster, &["import", "--all", export.to_str().expect("UTF-8")]));
    expected.check_redis(&mut client, SAVED_ROUNDS);
}
