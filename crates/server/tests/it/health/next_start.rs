//! What a running node does not feel, but would keep it from starting again.

use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::geteuid;
use torc_frontends::findings::table;
use torc_testkit::process::{self, Process};

use super::{WAIT, come, finding_of, small};
use crate::harness::{Cluster, Node, Settings, SmallDisk, TORC, done, eventually, not_run};

const NOBODY: u32 = 65_534;
const REFUSAL: &str = "could not start again";

fn shell(dir: &Path, script: &str) {
    let status = Command::new("sh").args(["-ec", script]).current_dir(dir).status();
    assert!(status.expect("it starts").success(), "{script}");
}

/// What `may-stop` says. A single node is refused in any case, but for its quorums only if nothing else is wrong.
fn may_stop(node: &Node) -> String {
    let mut answer = String::new();
    eventually("the files are checked", WAIT, || {
        answer = node.get("/v1/cluster/may_stop").text();
        !answer.contains("still checking")
    });
    answer
}

/// Sees the refusal come at once with the harm, and go at once with the cure.
fn is_blocked_between(node: &Node, harm: &str, told: &str, cure: &str) {
    shell(&node.dir, harm);
    let answer = may_stop(node);
    assert!(answer.contains(REFUSAL) && answer.contains(told), "{harm}: {answer}");
    let seen = come(node, &[&table::START_BLOCKED]);
    assert!(seen.cause(0).contains(told), "{harm}: {}", seen.cause(0));
    shell(&node.dir, cure);
    assert!(!may_stop(node).contains("must keep running"), "{cure}");
    seen.go(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_without_its_configuration_or_token_may_not_stop_but_one_with_a_later_releases_settings_may() {
    let cluster = Cluster::secured(&small(3));
    let node = &cluster[0];
    eventually("it may stop", WAIT, || node.get("/v1/cluster/may_stop").status == 200);
    for file in [node.config.clone(), node.config.with_extension("token_file")] {
        let file = file.display().to_string();
        is_blocked_between(node, &format!("mv {file} kept"), &file, &format!("mv kept {file}"));
    }
    node.set("of_the_next_release", "true");
    eventually("it may stop", WAIT, || node.get("/v1/cluster/may_stop").status == 200);
    assert_eq!(finding_of(node, &table::START_BLOCKED), None);
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn a_service_may_not_stop_while_it_is_denied_its_own_files_whatever_the_rights_to_foreign_ones() {
    if !geteuid().is_root() {
        return not_run("it needs root");
    }
    let mut cluster = Cluster::configure(&Settings {
        below: &std::env::temp_dir(),
        ..small(1)
    });
    cluster.start_all();
    cluster.stop_all();
    let top = cluster.dir.path();
    let node = &cluster[0];
    std::fs::set_permissions(top, PermissionsExt::from_mode(0o755)).expect("our own");
    chown(&node.config, Some(NOBODY), None).expect("root may");
    // The service may have no way to the build's folder.
    shell(top, &format!("cp {TORC} torc; chown -R {NOBODY} {}", node.name));
    let as_service = || {
        let mut command = Command::new(top.join("torc"));
        command.uid(NOBODY).gid(NOBODY);
        process::serve(command, &node.config).expect("a log file")
    };
    let _service = Process::start(&mut as_service()).expect("torc starts");
    eventually("it listens", WAIT, || {
        std::net::TcpStream::connect(node.http_address()).is_ok()
    });
    // The first run's log is flushed, and a merge follows. Either would meet the harm, or undo it.
    eventually("the store rests", WAIT, || {
        let has = |file: &str| node.dir.join("store").join(file).exists();
        let is_merging = has("tables/facts/v1") || has("tables/facts/tables/0") && has("tables/facts/tables/1");
        !has("log/00000001.log") && !is_merging
    });

    let cure = format!("chown -R {NOBODY} .; chmod -R u+rwX .");
    for (harm, told) in [
        ("chown -R root store", "sudo chown -R"),
        ("chmod -R a-w store", "chmod -R u+rwX"),
        ("chmod a-w store/log/*.log", ".log belongs to"),
        ("chmod 0 store/tables/facts/tables/*", "facts/tables/"),
        ("chown root lock; chmod 644 lock", "lock belongs to root"),
        ("chmod 0 identity", "identity belongs to"),
    ] {
        is_blocked_between(node, harm, told, &cure);
    }
    is_blocked_between(node, "chmod 700 ..", "a folder above it", "chmod 755 ..");

    shell(
        &node.dir,
        "umask 077; touch peers.new; cd store; chmod a-w . tables tables/facts/tables/*
         mkdir lost+found log/lost+found tables/records/tables/lost+found
         touch log/00000002.log.bak log/20240131.log tables/records/tables/1.bak tables/records/tables/999",
    );
    assert!(!may_stop(node).contains("must keep running"));
    assert!(!node.get("/v1/checkup").text().contains("directory_unusable"));
    let mut check = Command::new(top.join("torc"));
    check.args(["serve", "--check", "--config"]).arg(&node.config);
    done(&check.uid(NOBODY).gid(NOBODY).output().expect("torc starts"));
}

/// Takes a mount away, also if its test fails.
struct Unmount<'a>(&'a Path);

impl Drop for Unmount<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).status();
    }
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn a_node_may_not_stop_while_its_store_is_mounted_read_only() {
    let Some(disk) = SmallDisk::mount(512) else { return };
    let cluster = Cluster::start(&Settings {
        below: &disk.path,
        ..small(1)
    });
    let node = &cluster[0];
    let store = cluster[0].dir.join("store");
    shell(&node.dir, "mount --bind store store");
    let _unmount = Unmount(&store);
    let harm = "mount -o remount,bind,ro store";
    let cure = "mount -o remount,bind,rw store";
    is_blocked_between(node, harm, "read-only file system", cure);
    shell(&node.dir, harm);
    eventually("the doctor says so", WAIT, || {
        node.get("/v1/checkup").text().contains("directory_unusable")
    });
}
