//! `torc setup --nodes`, below root directories of the tests' own.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use toml::Table;

use crate::harness::{Node, PortBlock, TORC, done, err, eventually, usual_disk};

fn folder() -> tempfile::TempDir {
    tempfile::tempdir_in(usual_disk()).expect("a directory")
}

fn setup(root: &Path, flags: &str) -> Output {
    let mut command = Command::new(TORC);
    command.args(["setup", "--root"]).arg(root).args(flags.split(' '));
    command.env_clear().stdin(Stdio::null()).output().expect("torc starts")
}

fn read(root: &Path, path: &str) -> String {
    std::fs::read_to_string(root.join(path)).expect("a file")
}

fn settings(root: &Path, suffix: &str) -> Table {
    read(root, &format!("etc/torc/torc{suffix}.toml"))
        .parse()
        .expect("TOML")
}

fn memory_mib(root: &Path, suffix: &str) -> u64 {
    let settings = settings(root, suffix);
    let number = settings["memory_max"]
        .as_str()
        .and_then(|size| size.strip_suffix("MiB"));
    number.and_then(|number| number.parse().ok()).expect("a size")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_nodes_of_a_machine_form_a_cluster() {
    let port_block = PortBlock::take();
    let dir = folder();
    let root = dir.path();
    let port = port_block.base_port();
    done(&setup(
        root,
        &format!("--name big --nodes 3 --base-port {port} --insecure"),
    ));
    let template = read(root, "etc/systemd/system/torc@.service");
    let start = format!(" serve --config {}/etc/torc/torc-%i.toml\n", root.display());
    assert!(
        template.contains(&start) && template.contains("\nStateDirectory=torc-%i\n"),
        "{template}"
    );

    let mut nodes = [("", 0), ("-2", 10), ("-3", 20)].map(|(suffix, offset)| {
        let mut node = Node::new(&format!("big{suffix}"), port + offset, root);
        node.config = root.join(format!("etc/torc/torc{suffix}.toml"));
        assert!(root.join(format!("var/lib/torc{suffix}")).is_dir());
        node.start();
        node
    });
    nodes[0].await_ready();
    eventually("all have joined", Duration::from_secs(120), || {
        nodes[0].members("machine") == ["big"; 3]
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_larger_number_adds_nodes_with_the_settings_of_the_first() {
    let dir = folder();
    let root = dir.path();
    done(&setup(
        root,
        "--name big --advertise 127.0.0.1:8000 --dir /data/torc --backup-to /backups",
    ));
    let edited = format!("cluster = \"shop\" # ours\n{}", read(root, "etc/torc/torc.toml"));
    std::fs::write(root.join("etc/torc/torc.toml"), edited).expect("written");
    let alone_mib = memory_mib(root, "");

    let told: Value = serde_json::from_str(&done(&setup(root, "--nodes 2 --json"))).expect("JSON");
    assert_eq!(told["nodes"][0]["state"], "needs_restart");
    assert_eq!(told["nodes"][1]["service"], "torc@2");
    assert!(read(root, "etc/torc/torc.toml").starts_with("cluster = \"shop\" # ours\n"));
    done(&setup(root, "--nodes 3"));
    assert!(memory_mib(root, "") < alone_mib);
    assert_eq!(
        [memory_mib(root, "-2"), memory_mib(root, "-3")],
        [memory_mib(root, ""); 2]
    );
    let third = settings(root, "-3");
    let below = |path: &str| root.join(path).display().to_string();
    for (name, value) in [
        ("cluster", "shop"),
        ("name", "big-3"),
        ("machine", "big"),
        ("advertise", "127.0.0.1:8020"),
        ("dir", &below("data/torc-3")),
        ("admin_socket", &below("var/lib/torc-3/admin.sock")),
        ("token_file", &below("etc/torc/token")),
    ] {
        assert_eq!(third[name].as_str(), Some(value), "{name}");
    }
    assert_eq!(third["join"], vec!["127.0.0.1:8001"].into());
    assert!(read(root, "etc/systemd/system/torc@3.service.d/data-directory.conf").contains("/data/torc-3\n"));
    assert!(read(root, "etc/systemd/system/torc@3.service.d/backup-folder.conf").contains("/backups\n"));

    assert!(done(&setup(root, "--nodes 3")).contains("All files are there"));
    assert!(err(&setup(root, "--nodes 2")).contains("this machine has 3 nodes"));
    done(&setup(root, "--backup-keep-days 9"));
    assert_eq!(settings(root, "-2")["backup"]["keep_days"].as_integer(), Some(9));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_mistake_in_any_node_is_named_before_anything_is_made() {
    let dir = folder();
    for (flags, told) in [
        ("--nodes 0", "--nodes"),
        ("--nodes 2 --base-port 65525", "node 2"),
        ("--nodes 2 --machine a,b", "`machine` is \"a,b\""),
    ] {
        let output = setup(dir.path(), &format!("--name big {flags}"));
        assert!(!output.status.success() && err(&output).contains(told), "{output:?}");
        assert!(!dir.path().join("etc").exists(), "{flags}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn each_node_of_a_machine_gets_etcd_ports_of_its_own() {
    let dir = folder();
    let root = dir.path();
    let flags = "--name a --nodes 2 --etcd-ports 2379=k8s,2380=other";
    for _ in 0..2 {
        done(&setup(root, flags));
    }
    let ports = ["", "-2"].map(|suffix| settings(root, suffix)["etcd"]["ports"].to_string());
    assert_eq!(
        ports,
        [r#"["2379=k8s", "2380=other"]"#, r#"["2389=k8s", "2390=other"]"#]
    );
    let refusal = err(&setup(root, "--etcd-ports 2379=k8s"));
    assert!(
        refusal.contains(r#"does not say `etcd.ports = ["2379=k8s"]`"#),
        "{refusal}"
    );
}
