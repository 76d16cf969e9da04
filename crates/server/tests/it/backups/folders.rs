//! A folder as the target: what else it holds, when it goes, who shares it, and what failed backups leave in it.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use torc_backup::{Archive, Keys};

use super::*;
use crate::harness::{PortBlock, TORC};

fn files_of(target: &Target, id: &str) -> Vec<PathBuf> {
    let is_its = |file: &PathBuf| {
        file.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(id))
    };
    target.files("").into_iter().filter(is_its).collect()
}

/// Begins a slow backup, and gives its ID once one of its tasks has ended.
fn begin_slowly(cluster: &Cluster, target: &Target, flags: &str) -> String {
    let id = id_of(&run(cluster, &format!("backup now --rate 50KiB --no-wait{flags}")));
    eventually("a second task has written", SOON, || files_of(target, &id).len() > 4);
    id
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_files_of_a_cancelled_backup_go_at_once_and_what_is_left_goes_before_the_next_one() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    fill(&cluster[0], 0..2_000, 0);
    let good = back_up(&cluster);
    let kept = target.files("");
    for flags in ["", " --full"] {
        begin_slowly(&cluster, &target, flags);
        run(&cluster, "backup cancel");
        eventually("its files are gone", SOON, || target.files("").len() == kept.len());
    }
    let folder = kept[0].parent().expect("a folder");
    let left = ["20200101T000000Z-0-00ff.data", "20200101T000000Z-0-00ff.data#1"].map(|name| folder.join(name));
    left.iter().for_each(|file| fs::write(file, "left").expect("written"));
    back_up(&cluster);
    assert!(!left[0].exists() && !left[1].exists());
    assert_eq!(fs::read_dir(folder.join("..")).expect("a folder").count(), 1);

    // A backup restores without the manifests of those that it builds on, so their data must stay.
    for ending in ["manifest", "verified"] {
        fs::remove_file(folder.join(format!("{good}.{ending}"))).expect("our file");
    }
    back_up(&cluster);
    assert_eq!(listed(&cluster)[0]["content"]["base"], good);
    run(&cluster, "backup verify");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_failed_verification_is_listed_and_no_cancelled_backup_hides_it() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    fill(&cluster[0], 0..2_000, 0);
    back_up(&cluster);
    fs::write(&target.files(".data")[0], "damaged").expect("our file");
    refused(&cluster, "backup verify");
    assert_eq!(listed(&cluster)[0]["verified"], false);
    assert_has(
        &done(&torc(&cluster, "backup list")),
        "its last verification has failed",
    );
    let id = begin_slowly(&cluster, &target, " --full");
    run(&cluster, "backup cancel");
    eventually("its files are gone", SOON, || files_of(&target, &id).is_empty());
    eventually("the verification is a finding", SOON, || {
        let findings = cluster[0].json("/v1/status")["findings"].to_string();
        findings.contains("the last verification of a backup has failed")
    });
}

/// Each write made all folders that were missing, so a backup went on to the node's own disk.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_folder_that_goes_during_a_backup_is_not_made_again() {
    let target = Target::new();
    let away = Target::new();
    let cluster = target.cluster(1, "");
    let root = target.0.path();
    fill(&cluster[0], 0..2_000, 0);
    // An unmount leaves an empty folder, unless the target is below the mount point.
    for (name, leaves_mount_point) in [("a", true), ("b", false)] {
        begin_slowly(&cluster, &target, "");
        let empty = away.0.path().join(name);
        if leaves_mount_point {
            fs::create_dir(&empty).expect("a folder");
            let here = rustix::fs::CWD;
            let exchange = rustix::fs::RenameFlags::EXCHANGE;
            rustix::fs::renameat_with(here, root, here, &empty, exchange).expect("exchanged");
        } else {
            fs::rename(root, empty).expect("moved");
        }
        assert_has(&refused(&cluster, "backup status --wait"), "at every node");
        let entries = fs::read_dir(root).into_iter().flatten().flatten();
        assert_eq!(entries.filter(|entry| entry.path().is_dir()).count(), 0);
        assert_eq!(root.exists(), leaves_mount_point);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn foreign_files_and_links_disturb_neither_backups_nor_probes() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let root = target.0.path();
    let first = back_up(&cluster);
    let manifest = target.files(".manifest").remove(0);
    for folder in manifest.ancestors().skip(1).take(3) {
        symlink(".", folder.join("loop")).expect("a link");
        symlink("0123456789abcdef", folder.join("0123456789abcdef")).expect("a link");
        symlink("nowhere", folder.join("20200101T000000Z-0.manifest")).expect("a link");
        fs::write(folder.join("a\u{1}b.manifest"), "").expect("written");
    }
    back_up(&cluster);
    assert_eq!(listed(&cluster)[0]["content"]["base"], first);
    assert_eq!(listed(&cluster).len(), 2);

    let stale = root.join("probe-0123456789abcdef.tmp");
    let file = fs::File::create(&stale).expect("a file");
    file.set_modified(std::time::UNIX_EPOCH).expect("our file");
    let archive = Archive::open(&torc_backup::Target::Folder(root.into()), Keys::default(), SOON).expect("a folder");
    assert_eq!((block_on(archive.probe()), stale.exists()), (Ok(()), false));
}

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
#[ignore = "needs root, and an optimised build: cargo xtask ci optimised-tests"]
fn nodes_with_different_uids_share_a_folder_through_its_group_and_say_so_if_they_lack_one() {
    const GROUP: u32 = 60_000;
    if !rustix::process::geteuid().is_root() || Command::new("setpriv").arg("--version").output().is_err() {
        return crate::harness::not_run("it takes root and setpriv(1)");
    }
    // Other accounts may not reach the build's own folder.
    let port_block = PortBlock::take();
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let port = port_block.base_port();
    let make = |path: &Path, uid: u32, mode: u32| {
        fs::create_dir_all(path).expect("a folder");
        chown(path, Some(uid), Some(uid)).expect("we are root");
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("we are root");
    };
    let to = dir.join("to");
    let program = dir.join("torc");
    make(dir, 0, 0o755);
    make(&to, 0, 0o777);
    make(&to.join("lost+found"), 0, 0o700);
    make(&to.join("0123456789abcdef"), 0, 0o700);
    done(&Command::new("cp").arg(TORC).arg(&program).output().expect("cp starts"));
    let join = format!("127.0.0.1:{},127.0.0.1:{}", port + 1, port + 11);
    let _nodes = [0, 1].map(|at: u16| {
        let uid = GROUP + 1 + u32::from(at);
        let own = dir.join(format!("n{at}"));
        make(&own, uid, 0o700);
        let line = format!(
            "umask 077; exec setpriv --reuid {uid} --regid {uid} --groups {GROUP} \"$0\" serve --exit-with-parent \
             --name n{at} --dir . --base-port {} --join {join}",
            port + 10 * at
        );
        let mut node = Command::new("sh");
        node.args(["-c", &line]).arg(&program).current_dir(own).process_group(0);
        node.env("TORC_BACKUP_TO", &to).env("TORC_PARTITIONS", "16");
        Process(
            node.stdin(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .expect("sh starts"),
        )
    });
    let torc = |line: &str| {
        let mut torc = Command::new(TORC);
        torc.args(["--addr", &format!("127.0.0.1:{}", port + 2)])
            .args(line.split(' '));
        torc.output().expect("torc starts")
    };
    eventually("the cluster is ready", SOON, || torc("cluster wait").status.success());
    done(&torc("put default cart bread"));
    let refusal = err(&torc("backup now"));
    assert!(
        refusal.contains("account has uid 6000") && refusal.contains("a common group"),
        "{refusal}"
    );

    let chgrp = "chgrp $1 $0; chmod 770 $0; cd $0; rm -r $(ls | grep -v 'lost\\|0123456789abcdef')";
    done(
        &Command::new("sh")
            .args(["-c", chgrp])
            .arg(&to)
            .arg(GROUP.to_string())
            .output()
            .expect("sh starts"),
    );
    done(&torc("backup now"));
    let id = id_of(&serde_json::from_str(&done(&torc("--json backup now"))).expect("JSON"));
    // The folder that this new cluster can't read may be that of a lost one.
    let restore = |id: &str| torc(&format!("restore {id} --bucket default --as other --yes"));
    assert_has(
        &err(&restore("latest")),
        "0123456789abcdef may hold the backup that you mean",
    );
    done(&restore(&id));
    done(&torc("backup now"));
    done(&torc("restore latest --bucket default --as third --yes"));
    assert_has(&done(&torc("backup list")), "0123456789abcdef can't be listed");
    let mut folders = fs::read_dir(&to)
        .expect("a folder")
        .flatten()
        .flat_map(|entry| entry.metadata());
    let own = folders
        .find(|found| found.is_dir() && found.uid() != 0)
        .expect("the cluster's folder");
    assert_eq!((own.gid(), own.mode() & 0o777), (GROUP, 0o770));
}
