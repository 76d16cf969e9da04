//! Clusters that earlier releases have filled and stopped, and their exports.

use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use super::questions::{Client, Expected};
use super::{read, root};
use crate::harness::{Cluster, Dev, Http, Resp, done, eventually, torc, usual_disk};

/// The releases that have one.
const FIXTURES: [&str; 4] = ["0.2.0", "0.3.0", "0.4.0", "0.5.0"];
/// The nodes of a fixture remember one another's addresses, which lie in this block of ports.
pub(super) const BASE_PORT: u16 = 25_800;

fn archive(release: &str, name: &str) -> PathBuf {
    root().join("releases").join(release).join(format!("{name}.tar.gz"))
}

fn tar(verb: &str, archive: &Path, dir: &Path, files: &[&str]) {
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", verb]).arg(archive).args(files);
    done(&tar.current_dir(dir).output().expect("tar is installed"));
}

/// Writes these files of `dir` into `releases/RELEASE/NAME.tar.gz`.
pub fn pack(dir: &Path, release: &str, name: &str, files: &[&str]) {
    assert!(!archive(release, name).exists(), "a fixture is never changed");
    tar("-czf", &archive(release, name), dir, files);
}

/// Extracts these files of `releases/RELEASE/NAME.tar.gz`, or all if none is named.
pub fn unpack_into(dir: &Path, release: &str, name: &str, files: &[&str]) {
    tar("-xzf", &archive(release, name), dir, files);
}

/// A directory with the files of `releases/RELEASE/NAME.tar.gz`.
pub(super) fn unpacked(release: &str, name: &str) -> TempDir {
    let dir = tempfile::tempdir_in(usual_disk()).expect("a directory");
    unpack_into(dir.path(), release, name, &[]);
    dir
}

fn unpack(release: &str) -> (TempDir, Expected) {
    let dir = unpacked(release, "cluster");
    let expected: Expected = serde_json::from_str(&read(&dir.path().join("expected.json"))).expect("questions");
    assert!(!expected.asks.is_empty());
    (dir, expected)
}

/// Claims the fixtures' block as a `PortBlock` claims one: by its last port.
pub(super) fn claim_ports() -> TcpListener {
    let mut claim = None;
    eventually("the ports of the fixtures are free", Duration::from_secs(400), || {
        claim = TcpListener::bind(("127.0.0.1", BASE_PORT + 99)).ok();
        claim.is_some() && (BASE_PORT..BASE_PORT + 99).all(|port| TcpStream::connect(("127.0.0.1", port)).is_err())
    });
    claim.expect("it is bound")
}

/// Starts the cluster of a fixture, and waits for its groups: nodes are ready before those have elected leaders.
pub(super) fn start_cluster(dir: &Path, flags: &[&str]) -> Dev {
    let dev = Dev::start(dir, BASE_PORT, flags);
    for node in 0..dev.nodes.len() {
        eventually("the groups have leaders", Duration::from_secs(60), || {
            let status = client_of(&dev, node).get("/v1/status").json();
            let groups = status["groups"].as_array().expect("groups");
            groups.iter().all(|group| group["state"] != "stopped")
        });
    }
    dev
}

pub(super) fn client_of(dev: &Dev, node: usize) -> Client {
    Client {
        http: dev.http(node),
        resp: Resp::connect(dev.text(node, "resp")).expect("the node takes Redis clients"),
    }
}

pub(super) fn assert_nothing_was_repaired(http: &mut Http) {
    let metrics = http.send("GET", "/metrics", &[], b"").expect("an answer");
    for what in ["damaged", "rebuilt", "lost"] {
        assert_eq!(metrics.metric(&format!("torc_{what}_records_total")), 0.0, "{what}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_cluster_of_the_previous_release_opens_whole_and_goes_on() {
    open_and_go_on(&FIXTURES[FIXTURES.len() - 1..]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_of_each_earlier_release_opens_whole_and_goes_on() {
    open_and_go_on(&FIXTURES[..FIXTURES.len() - 1]);
}

fn open_and_go_on(releases: &[&str]) {
    let _ports = claim_ports();
    for release in releases {
        let (dir, expected) = unpack(release);
        let dir = dir.path().join("cluster");
        let dev = start_cluster(&dir, &[]);
        expected.check_copies(&mut client_of(&dev, 0));
        for node in 0..dev.nodes.len() {
            let mut client = client_of(&dev, node);
            expected.asks.iter().for_each(|question| question.ask(&mut client));
            expected.check_buckets(&mut client, &[]);
            let mut databases = client.get("/v1/cluster").json()["databases"].take();
            // A number that had no bucket has its own now.
            let mapped = databases.as_object_mut().expect("a map");
            mapped
                .retain(|number, bucket| expected.databases.get(number).is_some() || *bucket != format!("db.{number}"));
            assert_eq!(databases, expected.databases);
            assert_nothing_was_repaired(&mut client.http);
        }
        let mut client = client_of(&dev, 1);
        expected.asks.iter().for_each(|question| question.write_on(&mut client));
        for bucket in ["redis", "strong"] {
            assert_eq!(
                client.redis(bucket, &[json!("APPEND"), json!("table:s"), json!("!")]),
                6
            );
        }
        assert_eq!(dev.end(Signal::INT), Some(0));
        let dev = Dev::start(&dir, BASE_PORT, &[]);
        for bucket in ["redis", "strong"] {
            assert_eq!(
                client_of(&dev, 2).redis(bucket, &[json!("GET"), json!("table:s")]),
                "hello!"
            );
        }
        assert_eq!(dev.end(Signal::INT), Some(0));
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_export_of_each_imports() {
    for release in FIXTURES {
        let (dir, expected) = unpack(release);
        let cluster = Cluster::of_one();
        let export = dir.path().join("export");
        done(&torc(&cluster, &["import", "--all", export.to_str().expect("UTF-8")]));
        let mut client = Client {
            http: cluster[0].http(),
            resp: cluster[0].resp(),
        };
        let kept = expected.asks.iter().filter(|question| question.in_export);
        kept.for_each(|question| question.ask(&mut client));
        // One node has one copy.
        expected.check_buckets(&mut client, &["n"]);
    }
}

/// Two releases printed the same version, and nothing told them apart.
#[test]
#[ignore = "needs git: cargo xtask ci tests"]
fn the_version_names_release_commit_format_and_protocol() {
    let cluster = Cluster::of_one();
    let mut git = Command::new("git");
    let head = git.args(["rev-parse", "HEAD"]).current_dir(root()).output();
    let head = String::from_utf8(head.expect("git is installed").stdout).expect("text");
    let release = env!("CARGO_PKG_VERSION");
    let commit = head.get(..7).unwrap_or("unknown");
    let format = torc_store::FORMAT;
    let protocol = torc_core::cluster::handshake::PROTOCOL;
    assert_eq!(
        done(&torc(&cluster, &["--version"])),
        format!("torc {release} (commit {commit}, format {format}, protocol {protocol})\n")
    );
}
