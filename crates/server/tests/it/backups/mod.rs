//! Backups and restores on real processes.

mod bounds;
mod clocks;
mod contents;
mod faults;
mod files;
mod folders;
mod keys;
mod latest;
mod lost_files;
mod mock;
mod moments;
mod revisions;
mod s3;
mod s3_access;
mod s3_faults;
mod settings;
mod setup;
mod stored;
mod users;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use torc_backup::Binary;
use torc_core::model::bucket::{Bucket, Splitting};

use crate::harness::{Cluster, Node, Reply, Settings, command, done, err, eventually, torc_with};

const SOON: Duration = Duration::from_secs(60);

pub use moments::moment;

/// A folder for backups.
pub struct Target(TempDir);

impl Target {
    pub fn new() -> Self {
        Self(tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory"))
    }

    fn settings(&self, more: &str) -> String {
        let partitions = if more.contains("partitions") {
            ""
        } else {
            "partitions = 16"
        };
        format!("{partitions}\nbackup.to = {:?}\n{more}", self.0.path())
    }

    pub fn cluster(&self, nodes: u16, more: &str) -> Cluster {
        Cluster::of(nodes, &self.settings(more))
    }

    /// Gives the manifests the version that the previous release writes. The backups must hold nothing that is new.
    pub fn date_back(&self) {
        for path in self.files(".manifest") {
            let file = std::fs::read(&path).expect("readable");
            let (envelope, packed) = file.split_at(b"TORCBAK".len() + 2);
            let json = zstd::decode_all(packed).expect("not encrypted");
            let mut manifest: Value = serde_json::from_slice(&json).expect("JSON");
            manifest["version"] = 3.into();
            // That release knows names with slots only in split buckets.
            for saved in manifest["buckets"].as_array_mut().expect("a list") {
                let settings: Binary = serde_json::from_value(saved["settings"].take()).expect("base64");
                let (mut bucket, wanted) = Bucket::from_saved(&settings.0).expect("settings");
                if std::mem::take(&mut bucket.splitting) != Splitting::AsSet {
                    bucket.groups = bucket.groups.max(1);
                }
                saved["settings"] = json!(Binary(bucket.to_saved(&wanted)));
            }
            let packed = zstd::encode_all(manifest.to_string().as_bytes(), 1).expect("in memory");
            std::fs::write(path, [envelope, &packed].concat()).expect("writable");
        }
    }

    /// Those whose names end so, the largest first.
    fn files(&self, ending: &str) -> Vec<PathBuf> {
        let inside = |folder: &Path| {
            let entries = std::fs::read_dir(folder).into_iter().flatten();
            entries.map(|entry| entry.expect("an entry").path())
        };
        let all = inside(self.0.path())
            .flat_map(|cluster| inside(&cluster))
            .flat_map(|folder| inside(&folder));
        let mut files = Vec::from_iter(all.filter(|path| path.to_string_lossy().ends_with(ending)));
        files.sort_by_cached_key(|path| std::cmp::Reverse(path.metadata().map_or(0, |file| file.len())));
        files
    }
}

/// Runs `torc` at the first node that is up.
fn torc(cluster: &Cluster, line: &str) -> std::process::Output {
    let at = cluster.nodes.iter().position(Node::is_running).expect("a node runs");
    torc_with(cluster, at, &Vec::from_iter(line.split(' ')), b"")
}

#[track_caller]
pub fn run(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&done(&torc(cluster, &format!("--json {line}")))).expect("JSON")
}

/// The error of a command that must fail.
#[track_caller]
pub fn refused(cluster: &Cluster, line: &str) -> String {
    let output = torc(cluster, line);
    assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
    err(&output)
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no '{part}' in: {text}");
}

/// Makes one, and gives its ID.
#[track_caller]
pub fn back_up(cluster: &Cluster) -> String {
    id_of(&run(cluster, "backup now"))
}

fn id_of(job: &Value) -> String {
    job["backup"].as_str().expect("an ID").to_owned()
}

/// The newest first.
pub fn listed(cluster: &Cluster) -> Vec<Value> {
    serde_json::from_value(run(cluster, "backup list")["backups"].take()).expect("a list")
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(work)
}

/// Waits until the job that runs has copied something.
fn await_copying(node: &Node) -> Value {
    let mut job = Value::Null;
    eventually("the job copies", SOON, || {
        job = node.json("/v1/backup")["jobs"][0].take();
        assert!(job["state"] != "done" && job["state"] != "failed", "{job}");
        job["state"] == "copying" && job["records"] != 0 && job["nodes"] != json!([])
    });
    job
}

/// Sets the keys `k…` in `redis` and `strong` to values of 200 bytes that don't compress well.
fn fill(node: &Node, numbers: impl IntoIterator<Item = u64>, salt: u64) {
    let value = |number: u64| {
        let mut random = torc_core::base::random::Random::new(number ^ (salt << 32));
        Vec::from_iter((0..25).flat_map(|_| random.next_u64().to_le_bytes()))
    };
    let pairs = Vec::from_iter(numbers.into_iter().map(|number| (format!("k{number}"), value(number))));
    for mut redis in [0, 1].map(|database| node.database(database)) {
        for batch in pairs.chunks(200) {
            let sets = batch
                .iter()
                .flat_map(|(key, value)| command(&[b"SET", key.as_bytes(), value]));
            redis.send_raw(&Vec::from_iter(sets)).expect("sent");
            let failed = Vec::from_iter(
                batch
                    .iter()
                    .filter(|_command| redis.reply().expect("a reply") != Reply::ok()),
            );
            failed
                .iter()
                .for_each(|(key, value)| redis.insist(&[b"SET", key.as_bytes(), value]));
        }
    }
}

fn dynamodb(node: &Node, operation: &str, request: &Value) -> Value {
    let answer = node.ask(
        "POST",
        &format!("/v1/dynamodb/{operation}"),
        &[],
        request.to_string().as_bytes(),
    );
    answer.expect(200).json()
}

/// The table `Orders`, with a global index and a stream.
fn create_orders(node: &Node) {
    let key = |name: &str| json!([{ "AttributeName": name, "KeyType": "HASH" }]);
    let table = json!({
        "TableName": "Orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": (["id", "shop"].map(|name| json!({ "AttributeName": name, "AttributeType": "S" }))),
        "KeySchema": key("id"),
        "GlobalSecondaryIndexes": [
            { "IndexName": "ByShop", "KeySchema": key("shop"), "Projection": { "ProjectionType": "ALL" } },
        ],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" },
    });
    dynamodb(node, "CreateTable", &table);
}

fn put_order(node: &Node, id: &str) {
    dynamodb(
        node,
        "PutItem",
        &json!({ "TableName": "Orders", "Item": { "id": { "S": id }, "shop": { "S": "tea" } } }),
    );
}

/// The ids in a table, as its index has them.
fn orders(node: &Node, table: &str) -> Vec<String> {
    let found = dynamodb(node, "Scan", &json!({ "TableName": table, "IndexName": "ByShop" }));
    let ids = found["Items"]
        .as_array()
        .expect("items")
        .iter()
        .map(|item| item["id"]["S"].as_str().expect("an id").into());
    BTreeSet::from_iter(ids).into_iter().collect()
}

/// The records that `torc export` shows, without their order.
fn exported(cluster: &Cluster, bucket: &str) -> BTreeSet<String> {
    let record = |line: &str| {
        let mut record: Value = serde_json::from_str(line).expect("JSON");
        record
            .as_object_mut()
            .expect("a record")
            .retain(|name, _| !["line", "check", "end"].contains(&&**name));
        // An expiry is kept by the group's time, and its date may differ by a millisecond.
        if record.get("key") == Some(&json!("lasting")) {
            record["record"].take();
        }
        (record != json!({})).then(|| record.to_string())
    };
    done(&torc(cluster, &format!("export {bucket}")))
        .lines()
        .filter_map(record)
        .collect()
}

#[track_caller]
fn assert_same(found: &BTreeSet<String>, expected: &BTreeSet<String>) {
    let extra = found.difference(expected).next();
    let lacking = expected.difference(found).next();
    assert_eq!(
        (extra, lacking),
        (None, None),
        "{} records for {}",
        found.len(),
        expected.len()
    );
}
