//! `torc doctor`: the machine, with the rights of the node's account, and its cluster.

use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use torc_frontends::findings::{Kind, table};

use super::{WAIT, restart_with, small};
use crate::harness::{Cluster, Node, TOKEN, TORC, eventually, write_secret};

const NOBODY: u32 = 65_534;

/// The doctor's report. `timedatectl` says what `synchronized` has, whatever this machine's time service does.
fn doctor_with(node: &Node, words: &[&str], synchronized: &str) -> Value {
    let tools = node.config.with_extension("tools");
    let tool = tools.join("timedatectl");
    std::fs::create_dir_all(&tools).expect("made");
    // A script that this process has written can't be run while another thread's child still has it open.
    let script = format!("printf '#!/bin/sh\\necho {synchronized}\\n' > \"$0\" && chmod +x \"$0\"");
    assert!(
        Command::new("sh")
            .args(["-c", &script])
            .arg(&tool)
            .status()
            .is_ok_and(|it| it.success())
    );
    let mut doctor = Command::new(TORC);
    doctor.env("PATH", format!("{}:/usr/bin:/bin", tools.display()));
    let output = doctor
        .args(["doctor", "--json"])
        .args(words)
        .output()
        .expect("torc starts");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let has_findings = report["findings"].as_array().is_some_and(|all| !all.is_empty());
    assert_eq!(output.status.code(), Some(has_findings.into()), "{report}");
    report
}

fn doctor(node: &Node) -> Value {
    doctor_with(node, &["--config", node.config.to_str().expect("text")], "yes")
}

/// The causes of the findings and notices of one kind.
#[track_caller]
fn causes(report: &Value, kind: &Kind) -> String {
    let all = ["findings", "notices"]
        .into_iter()
        .flat_map(|list| report[list].as_array().expect("a list"));
    let causes = all
        .filter(|it| it["name"] == kind.name)
        .map(|it| format!("{} {}", it["cause"], it["nodes"]));
    let causes = Vec::from_iter(causes).join("\n");
    assert!(!causes.is_empty(), "no {}: {report}", kind.name);
    causes
}

fn await_healthy(node: &Node) -> Value {
    let mut report = Value::Null;
    eventually("nothing is found", WAIT, || {
        report = doctor(node);
        println!("{report}");
        report["health"] == "healthy"
    });
    report
}

fn set_mode(path: &Path, mode: u32) {
    std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).expect("our own file");
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn it_finds_what_would_keep_a_node_from_starting_or_from_lasting() {
    let cluster = Cluster::configure(&small(1));
    let node = &cluster[0];
    let file = cluster.dir.path().join("file");
    node.give_token(TOKEN);
    write_secret(&file, TOKEN);
    let valid = std::fs::read_to_string(&node.config).expect("its file");
    assert_eq!(doctor(node)["health"], "healthy");
    let found_with = |setting: &str, value: &str, kind: &Kind| {
        node.set(setting, value);
        let found = causes(&doctor(node), kind);
        std::fs::write(&node.config, &valid).expect("written");
        assert_eq!(doctor(node)["health"], "healthy");
        found
    };
    assert!(found_with("capacity", "\"much\"", &table::CONFIG_INVALID).contains("capacity"));
    found_with("dir", &format!("{:?}", file.join("below")), &table::DIRECTORY_UNUSABLE);
    found_with("dir", "\"/dev/shm/torc-doctor\"", &table::DISK_UNSUITABLE);
    found_with("memory_max", "\"900TiB\"", &table::MEMORY_TOO_HIGH);
    found_with("free_space_min", "\"900TiB\"", &table::DISK_FULL);
    found_with(
        "backup.to",
        &format!("{:?}", file.with_extension("absent")),
        &table::BACKUP_UNUSABLE,
    );
    set_mode(&file, 0o644);
    found_with("token_file", &format!("{file:?}"), &table::SECRET_EXPOSED);

    let taken = TcpListener::bind(node.dynamodb_address()).expect("a free port");
    assert!(causes(&doctor(node), &table::PORT_TAKEN).contains(&node.dynamodb_address()));
    drop(taken);
    let adrift = doctor_with(node, &["--config", node.config.to_str().expect("text")], "no");
    causes(&adrift, &table::CLOCK_UNSYNCHRONIZED);
    await_healthy(node);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn it_finds_settings_that_differ_and_what_each_node_finds_on_its_machine() {
    let mut cluster = Cluster::secured(&small(3));
    causes(&await_healthy(&cluster[0]), &table::NO_BACKUPS);

    let absent = format!("{:?}", cluster.dir.path().join("absent"));
    let odd = [
        ("backup.to", &*absent),
        ("secret", "\"a secret that only one node has\""),
        ("clock.offset_ms", "4000"),
    ];
    restart_with(&mut cluster[2], &odd);
    eventually("n3 is back", WAIT, || cluster[0].members("liveness") == ["alive"; 3]);
    let report = doctor(&cluster[0]);
    let differ = causes(&report, &table::SETTINGS_DIFFER);
    assert!(
        differ.contains("backup.to is \\\"\\\" at n1, n2; ") && differ.contains("secret is "),
        "{differ}"
    );
    assert!(!report.to_string().contains("only one node"), "{report}");
    assert!(
        causes(&report, &table::BACKUP_UNUSABLE).ends_with("[\"n3\"]"),
        "{report}"
    );
    assert!(
        causes(&report, &table::CLOCK_UNSYNCHRONIZED).ends_with("[\"n3\"]"),
        "{report}"
    );
    restart_with(&mut cluster[2], &odd.map(|(name, _)| (name, "")));
    await_healthy(&cluster[0]);

    let key = cluster.create_user("eyes", &["monitor"]);
    let profile = cluster.dir.path().join("profile");
    write_secret(&profile.with_extension("key"), &key);
    write_secret(
        &profile,
        &format!(
            "addr = [\"{}\"]\nkey_file = \"profile.key\"\n",
            cluster[0].http_address()
        ),
    );
    let report = doctor_with(&cluster[0], &["--profile", profile.to_str().expect("text")], "yes");
    assert!(causes(&report, &table::NOT_CHECKED).contains("admin"), "{report}");

    cluster[0].signal(rustix::process::Signal::STOP);
    let frozen = doctor(&cluster[0]);
    cluster[0].signal(rustix::process::Signal::CONT);
    assert!(causes(&frozen, &table::NODE_DOWN).contains("'n1' runs, and") && frozen["findings"][1].is_null());

    cluster[0].stop();
    assert!(causes(&doctor(&cluster[0]), &table::NODE_DOWN).contains("'n1' does not run"));
    cluster[0].start();
    await_healthy(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn it_names_the_settings_that_wait_for_a_restart_and_a_file_that_would_prevent_one() {
    let mut cluster = Cluster::configure(&small(1));
    let node = &mut cluster[0];
    node.start_with(&["--machine", "of-the-flag"]);
    node.await_ready();
    let from_afar = |node: &Node| doctor_with(node, &["--addr", &node.http_address()], "yes");
    node.set("machine", "\"overridden\"");
    node.set("partitions", "32");
    node.set("backup.keep_days", "30");
    node.set("secret", "\"a secret that nobody may see\"");
    let report = from_afar(node);
    let pending = causes(&report, &table::RESTART_PENDING);
    let names = Vec::from_iter(pending.lines().filter_map(|line| line.split('`').nth(1)));
    assert_eq!(names, ["backup.keep_days", "secret"]);
    assert!(!report.to_string().contains("nobody may see"), "{report}");

    node.set("slow_ms", "true");
    assert!(causes(&from_afar(node), &table::CONFIG_INVALID).contains("slow_ms"));
    restart_with(node, &[("slow_ms", "")]);
    assert!(!await_healthy(node).to_string().contains("restart_pending"));
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn it_names_backups_on_the_disk_of_the_data_also_behind_a_link() {
    let cluster = Cluster::configure(&crate::harness::Settings {
        below: Path::new("/var/tmp"),
        ..small(1)
    });
    let node = &cluster[0];
    let elsewhere = tempfile::tempdir_in("/dev/shm").expect("a folder");
    node.set("backup.to", &format!("{:?}", elsewhere.path()));
    assert_eq!(doctor(node)["notices"], serde_json::json!([]));

    let link = elsewhere.path().join("link");
    std::os::unix::fs::symlink(cluster.dir.path(), &link).expect("a link");
    node.set("backup.to", &format!("{link:?}"));
    causes(&doctor(node), &table::BACKUP_ON_DATA_DISK);
}

/// Root can read and write all, so its own rights show nothing.
#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn root_checks_with_the_rights_of_the_account_that_owns_the_data() {
    if !rustix::process::geteuid().is_root() {
        return crate::harness::not_run("only root can take another account's rights");
    }
    let cluster = Cluster::configure(&crate::harness::Settings {
        below: Path::new("/var/tmp"),
        ..small(1)
    });
    let node = &cluster[0];
    let target = cluster.dir.path().join("backups");
    set_mode(cluster.dir.path(), 0o755);
    node.give_token(TOKEN);
    node.set("backup.to", &format!("{target:?}"));
    [&node.dir, &target]
        .iter()
        .for_each(|dir| std::fs::create_dir(dir).expect("made"));
    assert_eq!(doctor(node)["health"], "healthy");

    chown(&node.dir, Some(NOBODY), Some(NOBODY)).expect("root may");
    let report = doctor(node);
    assert!(causes(&report, &table::SECURITY_FILE_BROKEN).contains("`token_file`"));
    causes(&report, &table::BACKUP_UNUSABLE);
    for path in [node.config.with_extension("token_file"), target.clone()] {
        chown(path, Some(NOBODY), Some(NOBODY)).expect("root may");
    }
    await_healthy(node);
    assert_eq!(
        std::fs::read_dir(target).expect("a folder").count(),
        0,
        "the probe is deleted"
    );
}
