//! `torc dev`: two commands from nothing to a cluster, and nothing left behind.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use rustix::process::{Signal, kill_process};
use serde_json::Value;

use crate::harness::{Dev, Http, PortBlock, TORC, done, err, eventually, quick_disk, usual_disk};

fn folder() -> tempfile::TempDir {
    tempfile::Builder::new()
        .prefix("dev-")
        .tempdir_in(usual_disk())
        .expect("a directory")
}

fn fails(dir: &Path, base_port: u16) -> Output {
    let output = Command::new(TORC)
        .args(["dev", "--base-port", &base_port.to_string(), "--dir"])
        .arg(dir)
        .stdin(Stdio::null())
        .output()
        .expect("torc starts");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    output
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_in_a_directory_is_found_again_with_its_data() {
    let port_block = PortBlock::take();
    let parent = folder();
    let base = port_block.base_port();
    let dir: PathBuf = parent.path().join("cluster");
    let dev = Dev::start(&dir, base, &[]);
    assert_eq!(dev.nodes.len(), 3);
    let table = dev.lines.join("\n");
    for (at, node) in dev.nodes.iter().enumerate() {
        let base = base + 10 * (at as u16 + 1);
        assert_eq!(node["name"], format!("n{}", at + 1));
        assert_eq!(node["peer"], format!("127.0.0.1:{}", base + 1));
        assert_eq!(node["http"], format!("127.0.0.1:{}", base + 2));
        assert_eq!(node["resp"], format!("127.0.0.1:{}", base + 3));
        assert_eq!(node["dynamodb"], format!("127.0.0.1:{}", base + 4));
        assert!(table.contains(dev.text(at, "http")), "{table}");
        assert!(Path::new(dev.text(at, "dir")).join("torc.toml").exists());
    }
    assert!(table.contains("Redis databases 0-15: consistent"), "{table}");
    assert_eq!(dev.lines.iter().filter(|line| *line == "ready").count(), 1);
    let put = dev.http(0).send("PUT", "/v1/kv/default/k", &[], b"kept");
    put.expect("an answer").expect(204);
    let get = dev.http(2).send("GET", "/v1/kv/default/k", &[], b"");
    assert_eq!(get.expect("an answer").expect(200).text(), "kept");

    // A second one in the same directory, and one on the same ports, are refused and disturb nobody.
    let told = fails(&dir, base + 50);
    assert!(String::from_utf8_lossy(&told.stderr).contains("in use"), "{told:?}");
    let told = fails(&parent.path().join("other"), base);
    let text = String::from_utf8_lossy(&told.stderr).into_owned();
    assert!(text.contains(dev.text(0, "peer")), "the busy port is not named: {text}");

    assert_eq!(dev.end(Signal::INT), Some(0));
    let dev = Dev::start(&dir, base, &[]);
    assert_eq!(dev.nodes.len(), 3);
    let get = dev.http(1).send("GET", "/v1/kv/default/k", &[], b"");
    assert_eq!(get.expect("an answer").expect(200).text(), "kept");
    assert_eq!(dev.end(Signal::TERM), Some(0));
}

/// A directory kept its storage without a word, and so lost data that were thought to be on disk.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_directory_keeps_its_storage_and_says_so() {
    let port_block = PortBlock::take();
    let parent = folder();
    let told = |name: &str, flags: &[&str]| {
        let dir = parent.path().join(name);
        Dev::start(&dir, port_block.base_port(), &[&["--nodes", "1"], flags].concat()).end(Signal::TERM);
        std::fs::read_to_string(dir.with_extension("stderr")).expect("a file")
    };
    assert!(!told("m", &["--memory"]).contains("--memory"));
    assert!(!told("m", &["--memory"]).contains("--memory"));
    assert!(told("m", &[]).contains("was made with --memory"));
    assert!(!told("d", &[]).contains("--memory"));
    assert!(told("d", &["--memory"]).contains("--memory is ignored"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn it_prints_the_modes_that_the_redis_databases_have_whatever_the_flags_say() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dir = parent.path().join("cluster");
    let told = |flags: &[&str]| {
        let dev = Dev::start(&dir, port_block.base_port(), &[&["--nodes", "1"], flags].concat());
        let text = dev.lines.join("\n");
        dev.end(Signal::TERM);
        text
    };
    let text = told(&[]);
    assert!(text.contains("Redis databases 0-15: consistent"), "{text}");
    assert!(!text.contains("WRONGMODE") && !text.contains("SELECT"), "{text}");
    let text = told(&["--redis", "available", "--database", "1=default"]);
    let errors = std::fs::read_to_string(dir.with_extension("stderr")).expect("a file");
    assert!(errors.contains("--redis is ignored"), "{errors}");
    assert!(text.contains("Redis database 1: available"), "{text}");
    assert!(text.contains("Redis databases 0, 2-15: consistent"), "{text}");

    let dev = Dev::start(&dir, port_block.base_port(), &["--nodes", "1"]);
    let created = dev
        .http(0)
        .send("PUT", "/v1/buckets/votes", &[], br#"{"conflict":"merge"}"#);
    created.expect("an answer").expect(201);
    dev.end(Signal::TERM);
    let text = told(&["--database", "2=votes"]);
    assert!(text.contains("Redis database 2: available mode with merging"), "{text}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_directory_whose_files_name_no_mode_keeps_its_available_database_0_without_a_warning() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dir = parent.path().join("cluster");
    let warns = |flags: &[&str]| {
        let dev = Dev::start(&dir, port_block.base_port(), &[&["--nodes", "1"], flags].concat());
        let text = dev.lines.join("\n");
        assert!(text.contains("Redis database 0: available"), "{text}");
        dev.end(Signal::TERM);
        let said = [dir.with_extension("stderr"), dir.join("n1/log")];
        let said = said.map(|file| std::fs::read_to_string(file).expect("a file"));
        said.concat().contains("is ignored")
    };
    assert!(!warns(&["--redis", "available"]));
    // Releases up to 0.5.0 founded such a cluster by default, and wrote no setting.
    let file = dir.join("n1/torc.toml");
    let settings = std::fs::read_to_string(&file).expect("a file");
    let without = settings.replace("redis = \"available\"\n", "");
    assert_ne!(settings, without);
    std::fs::write(&file, without).expect("writable");
    assert!(!warns(&[]));
    assert!(!warns(&["--redis", "available"]));
    assert!(warns(&["--redis", "consistent"]));
}

/// The advice was to ask the cluster that had just stopped, and a node was said to have died.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_database_without_its_bucket_is_refused_with_the_commands_that_make_it() {
    let port_block = PortBlock::take();
    let mut command = Command::new(TORC);
    command.args(["dev", "--nodes", "1", "--database", "2=votes", "--base-port"]);
    let output = command
        .arg(port_block.base_port().to_string())
        .output()
        .expect("torc starts");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let text = err(&output);
    assert!(text.contains("'votes'; start without --database"), "{text}");
    assert!(!text.contains("died"), "{text}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn nodes_take_turns_among_the_data_centres_that_the_directory_was_founded_with() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dir = parent.path().join("c");
    let base = port_block.base_port();
    let run = |flags: &[&str]| {
        let mut command = Command::new(TORC);
        command.args(["dev", "--base-port", &base.to_string(), "--dir"]);
        command.arg(&dir).args(flags).output().expect("torc starts")
    };
    assert!(err(&run(&["--dcs", "3", "--nodes", "2"])).contains("each data centre needs a node"));
    let dev = Dev::start(&dir, base, &["--dcs", "2", "--nodes", "3"]);
    assert_eq!(dev.end(Signal::INT), Some(0));

    let dev = Dev::start(&dir, base, &["--dcs", "3"]);
    let told = std::fs::read_to_string(dir.with_extension("stderr")).expect("its errors");
    assert!(told.contains("--dcs is ignored"), "{told}");
    assert!(done(&run(&["--add"])).contains(" dc2"));
    let cluster = dev.http(0).send("GET", "/v1/cluster", &[], b"");
    let cluster = cluster.expect("an answer").json();
    for (name, dc) in [("n1", "dc1"), ("n2", "dc2"), ("n3", "dc1"), ("n4", "dc2")] {
        let mut members = cluster["nodes"].as_array().expect("a list").iter();
        assert!(members.any(|it| it["name"] == name && it["dc"] == dc), "{cluster}");
    }
    assert_eq!(dev.end(Signal::INT), Some(0));
}

/// It printed its table for people all the same.
#[test]
fn in_json_it_prints_its_nodes_and_then_ready() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dev = Dev::start(
        &parent.path().join("c"),
        port_block.base_port(),
        &["--nodes", "1", "--json"],
    );
    let nodes = serde_json::from_str::<Value>(&dev.lines[0]).expect("JSON")["nodes"].take();
    assert_eq!((nodes.as_array(), dev.lines.len()), (Some(&dev.nodes), 2));
}

/// Clients that write on and on, each as soon as it has its answer; ended when dropped.
struct Load(Child);

impl Load {
    fn on(dev: &Dev) -> Self {
        let mut bench = Command::new(TORC);
        // So many that at no time none is in flight.
        bench.args(["bench", "--mix", "set", "-c", "500", "--duration", "60", "--json"]);
        bench.args(["--resp", dev.text(0, "resp")]);
        let quiet = bench.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let load = Self(quiet.spawn().expect("torc starts"));
        eventually("there is load", Duration::from_secs(20), || {
            let metrics = dev.http(0).send("GET", "/metrics", &[], b"").expect("an answer");
            metrics.metric("torc_store_commits_total") > 1_000.0
        });
        load
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Nodes waited ten seconds for requests in flight to end, and read new ones meanwhile.
#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn nodes_do_not_outlive_a_killed_supervisor_whatever_clients_do() {
    let port_block = PortBlock::take();
    // The last syncs count for the time in which the nodes must be gone.
    let parent = tempfile::tempdir_in(quick_disk()).expect("a directory");
    let dev = Dev::start(
        &parent.path().join("cluster"),
        port_block.base_port(),
        &["--redis", "available"],
    );
    let _load = Load::on(&dev);
    // `end` waits two seconds at most for the nodes to be gone.
    assert_eq!(dev.end(Signal::KILL), None);
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_under_load_stops_cleanly() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dir = parent.path().join("cluster");
    let dev = Dev::start(&dir, port_block.base_port(), &["--redis", "available"]);
    let _load = Load::on(&dev);
    assert_eq!(dev.end(Signal::TERM), Some(0));
    for node in ["n1", "n2", "n3"] {
        let log = std::fs::read_to_string(dir.join(node).join("log")).expect("a log");
        assert!(log.contains("stopped cleanly"), "{node}: {log}");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_killed_node_stays_dead_is_started_by_hand_and_comes_back_by_itself_if_asked() {
    let port_block = PortBlock::take();
    let parent = folder();
    let base = port_block.base_port();
    let dir = parent.path().join("cluster");
    let dev = Dev::start(&dir, base, &[]);
    let put = dev.http(0).send("PUT", "/v1/kv/default/k?w=3", &[], b"v");
    put.expect("an answer").expect(204);
    kill_process(dev.pids()[1], Signal::KILL).expect("a node of ours");
    let errors = || std::fs::read_to_string(dir.with_extension("stderr")).unwrap_or_default();
    eventually("the death is reported", Duration::from_secs(10), || {
        errors().contains("n2") && errors().contains("torc serve --config")
    });
    let get = dev.http(0).send("GET", "/v1/kv/default/k", &[], b"");
    get.expect("an answer").expect(200);

    let mut by_hand = Command::new(TORC)
        .args(["serve", "--exit-with-parent", "--config"])
        .arg(dir.join("n2/torc.toml"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("torc starts");
    eventually("n2 serves again", Duration::from_secs(30), || {
        Http::connect(dev.text(1, "http"))
            .and_then(|mut http| http.send("GET", "/v1/kv/default/k", &[], b""))
            .is_ok_and(|answer| answer.status == 200)
    });
    let _ = by_hand.kill();
    let _ = by_hand.wait();
    dev.end(Signal::INT);

    let dev = Dev::start(&dir, base, &["--restart"]);
    let old = dev.pids()[1];
    kill_process(old, Signal::KILL).expect("a node of ours");
    eventually(
        "n2 comes back by itself, and cluster.json says so",
        Duration::from_secs(30),
        || {
            let file = std::fs::read_to_string(dir.join("cluster.json")).unwrap_or_default();
            let file: Value = serde_json::from_str(&file).unwrap_or_default();
            let pid = file["nodes"][1]["pid"].as_i64();
            pid.is_some_and(|pid| pid != i64::from(old.as_raw_nonzero().get()))
                && Http::connect(dev.text(1, "http"))
                    .and_then(|mut http| http.send("GET", "/readyz", &[], b""))
                    .is_ok_and(|answer| answer.status == 200)
        },
    );
    dev.end(Signal::INT);
}

fn names(dir: &Path) -> Vec<Value> {
    let file = std::fs::read(dir.join("cluster.json")).expect("cluster.json");
    let file: Value = serde_json::from_slice(&file).expect("JSON");
    let nodes = file["nodes"].as_array().expect("nodes");
    nodes.iter().map(|node| node["name"].clone()).collect()
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_grows_from_one_node_loses_one_and_is_found_again_at_other_ports() {
    let port_block = PortBlock::take();
    let parent = folder();
    let base = port_block.base_port();
    let dir = parent.path().join("cluster");
    let torc = |words: &[&str]| Command::new(TORC).args(words).output().expect("torc starts");
    let add = ["dev", "--add", "--dir", dir.to_str().expect("text")];
    assert!(err(&torc(&add)).contains("no `torc dev` runs"));
    std::fs::create_dir_all(dir.join("n1")).expect("a directory");
    std::fs::write(dir.join("n1/torc.toml"), "partitions = 8\n").expect("a file");
    let dev = Dev::start(&dir, base, &["--nodes", "1", "--restart"]);
    let put = dev.http(0).send("PUT", "/v1/kv/default/k", &[], b"kept");
    put.expect("an answer").expect(204);
    assert!(done(&torc(&add)).ends_with("ready\n"));
    done(&torc(&[
        "dev",
        "--add",
        "--nodes",
        "4",
        "--base-port",
        &base.to_string(),
    ]));
    assert_eq!(names(&dir), ["n1", "n2", "n3", "n4"]);

    done(&torc(&[
        "--addr",
        dev.text(0, "http"),
        "cluster",
        "leave",
        "n1",
        "--yes",
    ]));
    eventually("n1 is dropped", Duration::from_secs(30), || {
        names(&dir) == ["n2", "n3", "n4"]
    });
    assert_eq!(dev.end(Signal::INT), Some(0));

    // Each node gets the ports that the next one had.
    let dev = Dev::start(&dir, base + 10, &["--nodes", "1"]);
    assert_eq!(names(&dir), ["n2", "n3", "n4"]);
    assert_eq!(dev.end(Signal::INT), Some(0));
    // Nobody is at any address that the ring knows.
    let dev = Dev::start(&dir, base + 50, &[]);
    let get = dev.http(0).send("GET", "/v1/kv/default/k?r=3", &[], b"");
    assert_eq!(get.expect("an answer").expect(200).text(), "kept");

    // A dead node can't tell the supervisor that it was removed.
    assert_eq!(dev.end(Signal::INT), Some(0));
    let dev = Dev::start(&dir, base, &[]);
    let added = done(&torc(&[&add[..], &["--json"]].concat()));
    assert_eq!(
        serde_json::from_str::<Value>(&added).expect("JSON")["nodes"][0]["name"],
        "n5"
    );
    kill_process(dev.pids()[1], Signal::KILL).expect("a node of ours");
    eventually("n3 is removed and dropped", Duration::from_secs(60), || {
        torc(&["--addr", dev.text(0, "http"), "cluster", "remove", "n3", "--yes"]);
        names(&dir) == ["n2", "n4", "n5"]
    });
    assert_eq!(dev.end(Signal::INT), Some(0));
    assert_eq!(Dev::start(&dir, base, &[]).nodes.len(), 3);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_in_memory_forgets_everything_when_it_stops() {
    let port_block = PortBlock::take();
    let parent = folder();
    for _ in 0..2 {
        let dev = Dev::start(&parent.path().join("cluster"), port_block.base_port(), &["--memory"]);
        for (method, status) in [("GET", 404), ("PUT", 204), ("GET", 200)] {
            let answer = dev.http(0).send(method, "/v1/kv/default/k", &[], b"");
            answer.expect("an answer").expect(status);
        }
        assert_eq!(dev.end(Signal::INT), Some(0));
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_secured_cluster_prints_how_to_connect_and_stays_secured_with_the_same_key() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dir = parent.path().join("cluster");
    let with_profile = |words: &[&str]| {
        let mut command = Command::new(TORC);
        command
            .args(words)
            .env_clear()
            .env("TORC_PROFILE", dir.join("profile.toml"));
        done(&command.output().expect("torc starts"))
    };
    let dev = Dev::start(&dir, port_block.base_port(), &["--secure", "--nodes", "2"]);
    let key = std::fs::read_to_string(dir.join("key")).expect("a key");
    let told = dev.lines.join("\n");
    assert!(
        told.contains("export TORC_PROFILE=") && !told.contains(key.trim()),
        "{told}"
    );
    with_profile(&["put", "default", "cart", "bread"]);
    with_profile(&["dev", "--add", "--base-port", &port_block.base_port().to_string()]);
    with_profile(&["cluster", "wait"]);
    assert_eq!(dev.end(Signal::INT), Some(0));

    let dev = Dev::start(&dir, port_block.base_port(), &[]);
    assert_eq!(
        dev.http(2)
            .send("GET", "/v1/kv/default/cart", &[], b"")
            .expect("an answer")
            .status,
        401
    );
    assert_eq!(with_profile(&["get", "default", "cart"]), "bread");
    assert_eq!(std::fs::read_to_string(dir.join("key")).expect("a key"), key);

    assert_eq!(dev.end(Signal::INT), Some(0));
    std::fs::remove_file(dir.join("token")).expect("removed");
    assert!(err(&fails(&dir, port_block.base_port())).contains("is missing; put it back"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_cluster_is_opened_to_others_or_called_secured_by_mistake() {
    let port_block = PortBlock::take();
    let parent = folder();
    let dir = parent.path().join("cluster");
    let refusal = |flags: &[&str]| {
        let mut command = Command::new(TORC);
        command
            .args(["dev", "--base-port", &port_block.base_port().to_string(), "--dir"])
            .arg(&dir)
            .args(flags);
        err(&command.stdin(Stdio::null()).output().expect("torc starts"))
    };
    assert!(refusal(&["--host", "0.0.0.0"]).contains("add --secure, or --insecure"));
    // Neither a new cluster nor an old one is secured by a file that only has the token's name.
    std::fs::write(dir.join("token"), "5a".repeat(32)).expect("written");
    for _ in 0..2 {
        let dev = Dev::start(&dir, port_block.base_port(), &["--nodes", "1"]);
        dev.http(0)
            .send("GET", "/v1/buckets", &[], b"")
            .expect("an answer")
            .expect(200);
        assert_eq!(dev.end(Signal::INT), Some(0));
    }
    assert!(refusal(&["--secure"]).contains("was made without --secure"));
}
